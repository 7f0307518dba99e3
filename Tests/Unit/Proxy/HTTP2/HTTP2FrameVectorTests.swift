import Posix
import Testing

@testable import GatewayTestKit

/// Valid and invalid client frames, following the RFCs section by section, tested through a real worker.
@Suite struct HTTP2FrameVectorTests {
    typealias Frame = HTTP2TestPeer.Frame

    /// RFC 9113 section 7.
    enum ErrorCode: UInt32 {
        case noError, protocolError, internalError, flowControl, settingsTimeout, streamClosed, frameSize, refusedStream
        case cancel, compression, connectError, enhanceYourCalm
    }

    enum Outcome: Equatable {
        /// The gateway sends GOAWAY and closes the connection.
        case connectionError(ErrorCode)
        /// The gateway resets only the stream.
        case streamError(ErrorCode)
        case status(Int)
        /// A later request on the given stream succeeds.
        case served(on: UInt32)
    }

    struct Vector: CustomTestStringConvertible, Sendable {
        let section: String
        let summary: String
        let outcome: Outcome
        let frames: [Frame]

        init(_ section: String, _ summary: String, _ outcome: Outcome, _ frames: [Frame]) {
            (self.section, self.summary, self.outcome, self.frames) = (section, summary, outcome, frames)
        }

        var testDescription: String { "\(section): \(summary)" }
    }

    private static func head(
        _ fields: [(String, String)] = HTTP2TestPeer.get(), flags: UInt8 = 5, stream: UInt32 = 1
    ) -> Frame { Frame(.headers, flags: flags, stream: stream, HTTP2TestPeer.headerBlock(fields)) }

    private static func setting(_ id: UInt8, _ value: UInt32) -> Frame {
        Frame(.settings, [0, id] + Frame.number(value))
    }

    private static func malformed(_ fields: [(String, String)]) -> [Frame] { [head(fields)] }

    private static func block(_ bytes: [UInt8]) -> [Frame] {
        [Frame(.headers, flags: 5, stream: 1, HTTP2TestPeer.headerBlock(HTTP2TestPeer.get()) + bytes)]
    }

    static let frameVectors: [Vector] = [
        Vector("3.4", "the first frame is none of settings", .connectionError(.protocolError), []),
        Vector(
            "4.1", "a frame of an unknown type is ignored", .status(200), [Frame(type: 200, stream: 1, [1]), head()]),
        Vector(
            "4.1", "unknown flags are ignored", .status(200),
            [Frame(.ping, flags: 0xf6, [UInt8](repeating: 0, count: 8)), head()]),
        Vector("4.1", "the reserved bit is ignored", .status(200), [head(stream: 1 << 31 | 1)]),
        Vector(
            "4.2", "the longest frame", .status(200),
            [
                head(HTTP2TestPeer.post(), flags: 4),
                Frame(.data, flags: 1, stream: 1, [UInt8](repeating: 0, count: 16_384)),
            ]),
        Vector(
            "4.2", "a frame that is too long", .connectionError(.frameSize),
            [head(flags: 4), Frame(.data, stream: 1, [UInt8](repeating: 0, count: 16_385))]),
        Vector(
            "4.3", "a head that cannot be decompressed", .connectionError(.compression),
            [Frame(.headers, flags: 5, stream: 1, [0x80])]),
        Vector("5.1", "data on an idle stream", .connectionError(.protocolError), [Frame(.data, stream: 1, [1])]),
        Vector(
            "5.1", "a reset of an idle stream", .connectionError(.protocolError),
            [Frame(.reset, stream: 1, Frame.number(8))]
        ),
        Vector(
            "5.1", "a window of an idle stream", .connectionError(.protocolError),
            [Frame(.windowUpdate, stream: 1, Frame.number(8))]),
        Vector(
            "5.1", "data behind the end", .connectionError(.streamClosed),
            [head(stream: 3), Frame(.data, stream: 3, [1])]),
        Vector("5.1", "fields behind the end", .connectionError(.streamClosed), [head(stream: 3), head(stream: 3)]),
        Vector(
            "5.1", "data and trailers of a stream that is over are ignored", .served(on: 3),
            [
                head(HTTP2TestPeer.post(), flags: 4), Frame(.reset, stream: 1, Frame.number(8)),
                Frame(.data, stream: 1, [1]), head([("a", "b")]), head(stream: 3),
            ]),
        Vector(
            "5.1", "a second request on a stream that is over", .connectionError(.protocolError),
            [head(flags: 4), Frame(.reset, stream: 1, Frame.number(8)), head()]),
        Vector("5.1.1", "a stream with an even number", .connectionError(.protocolError), [head(stream: 2)]),
        Vector(
            "5.1.1", "a stream with a lower number", .connectionError(.protocolError),
            [head(stream: 5), head(stream: 3)]),
        Vector(
            "5.3.2", "a frame of the old priorities is ignored", .status(200),
            [Frame(.priority, stream: 3, Frame.number(1) + [9]), head()]),
        Vector(
            "5.5", "an unknown frame within a head", .connectionError(.protocolError),
            [head(flags: 1), Frame(type: 200, stream: 1)]),
        Vector("6.1", "data on stream 0", .connectionError(.protocolError), [Frame(.data, [1])]),
        Vector(
            "6.1", "more padding than data", .connectionError(.protocolError),
            [head(flags: 4), Frame(.data, flags: 8, stream: 1, [9, 1])]),
        Vector("6.2", "a head on stream 0", .connectionError(.protocolError), [head(stream: 0)]),
        Vector(
            "6.2", "another frame within a head", .connectionError(.protocolError),
            [head(flags: 1), Frame(.ping, [UInt8](repeating: 0, count: 8))]),
        Vector(
            "6.2", "more padding than head", .connectionError(.protocolError),
            [Frame(.headers, flags: 13, stream: 1, [9, 1])]),
        Vector(
            "6.2", "a head with padding and an old priority", .status(200),
            [
                Frame(
                    .headers, flags: 45, stream: 1,
                    [2, 0, 0, 0, 0, 9] + HTTP2TestPeer.headerBlock(HTTP2TestPeer.get()) + [0, 0])
            ]),
        Vector("6.3", "a priority of stream 0", .connectionError(.protocolError), [Frame(.priority, [0, 0, 0, 1, 9])]),
        Vector("6.3", "a priority that is too short", .connectionError(.frameSize), [Frame(.priority, stream: 1, [0])]),
        Vector("6.4", "a reset of stream 0", .connectionError(.protocolError), [Frame(.reset, Frame.number(8))]),
        Vector(
            "6.4", "a reset that is too short", .connectionError(.frameSize),
            [head(flags: 4), Frame(.reset, stream: 1, [0])]),
        Vector("6.5", "settings on a stream", .connectionError(.protocolError), [Frame(.settings, stream: 1)]),
        Vector(
            "6.5", "an acknowledgement with settings", .connectionError(.frameSize),
            [Frame(.settings, flags: 1, [0, 3, 0, 0, 0, 1])]),
        Vector("6.5", "settings that are cut off", .connectionError(.frameSize), [Frame(.settings, [0, 3, 0])]),
        Vector("6.5.2", "push is neither on nor off", .connectionError(.protocolError), [setting(2, 2)]),
        Vector("6.5.2", "a window that is too large", .connectionError(.flowControl), [setting(4, 1 << 31)]),
        Vector("6.5.2", "frames that are too short", .connectionError(.protocolError), [setting(5, 100)]),
        Vector("6.5.2", "an unknown setting is ignored", .status(200), [setting(99, 1), head()]),
        Vector(
            "6.6", "a client pushes", .connectionError(.protocolError),
            [Frame(.pushPromise, flags: 4, stream: 1, Frame.number(2))]),
        Vector(
            "6.7", "a ping on a stream", .connectionError(.protocolError),
            [Frame(.ping, stream: 1, [UInt8](repeating: 0, count: 8))]),
        Vector("6.7", "a ping that is too short", .connectionError(.frameSize), [Frame(.ping, [0])]),
        Vector(
            "6.8", "a farewell on a stream", .connectionError(.protocolError),
            [Frame(.goAway, stream: 1, Frame.number(0) + Frame.number(0))]),
        Vector(
            "6.9", "a window that opens by nothing", .connectionError(.protocolError),
            [Frame(.windowUpdate, Frame.number(0))]),
        Vector("6.9", "a window update that is too short", .connectionError(.frameSize), [Frame(.windowUpdate, [0])]),
        Vector(
            "6.9.1", "a window beyond all bounds", .connectionError(.flowControl),
            [Frame(.windowUpdate, Frame.number(0x7fff_ffff))]),
        Vector(
            "6.9.1", "a stream's window beyond all bounds", .streamError(.flowControl),
            [head(HTTP2TestPeer.post(), flags: 4), Frame(.windowUpdate, stream: 1, Frame.number(0x7fff_ffff))]),
        Vector(
            "6.9.2", "settings that take a window beyond all bounds", .connectionError(.flowControl),
            [
                head(HTTP2TestPeer.post(), flags: 4), Frame(.windowUpdate, stream: 1, Frame.number(0x7fff_0000)),
                setting(4, 65_536),
            ]),
        Vector(
            "6.10", "a continuation of nothing", .connectionError(.protocolError),
            [Frame(.continuation, flags: 4, stream: 1)]),
        Vector(
            "6.10", "a head in many pieces", .status(200),
            [
                head(flags: 1), Frame(.continuation, stream: 1),
                Frame(.continuation, flags: 4, stream: 1, HTTP2TestPeer.headerBlock([("a", "b")])),
            ]),
        Vector(
            "7", "a reset with an unknown reason", .served(on: 3),
            [head(flags: 4), Frame(.reset, stream: 1, Frame.number(999)), head(stream: 3)]),
    ]

    static let messageVectors: [Vector] = [
        Vector(
            "8.1", "a trailer that does not end the stream", .streamError(.protocolError),
            [head(flags: 4), head([("a", "b")], flags: 4)]),
        Vector(
            "8.1.1", "less than the stated length", .streamError(.protocolError),
            [
                head(HTTP2TestPeer.post("/", [("content-length", "4")]), flags: 4),
                Frame(.data, flags: 1, stream: 1, [1]),
            ]),
        Vector(
            "8.1.1", "more than the stated length", .streamError(.protocolError),
            [
                head(HTTP2TestPeer.post("/", [("content-length", "1")]), flags: 4),
                Frame(.data, flags: 1, stream: 1, [1, 2]),
            ]),
        Vector(
            "8.2.1", "an upper-case name", .streamError(.protocolError),
            malformed(HTTP2TestPeer.get("/", [("X-Own", "1")]))),
        Vector(
            "8.2.1", "a value with a line's end", .streamError(.protocolError),
            malformed(HTTP2TestPeer.get("/", [("x-own", "1\r\nhost: other")]))),
        Vector(
            "8.2.1", "a name with a colon", .streamError(.protocolError),
            malformed(HTTP2TestPeer.get("/", [("x:own", "1")]))),
        Vector(
            "8.2.2", "a field of the connection", .streamError(.protocolError),
            malformed(HTTP2TestPeer.get("/", [("connection", "close")]))),
        Vector(
            "8.2.2", "a transfer coding", .streamError(.protocolError),
            malformed(HTTP2TestPeer.post("/", [("transfer-encoding", "chunked")]))),
        Vector(
            "8.2.2", "more than trailers are taken", .streamError(.protocolError),
            malformed(HTTP2TestPeer.get("/", [("te", "gzip")]))),
        Vector(
            "8.3", "a pseudo field behind others", .streamError(.protocolError),
            malformed([("a", "b")] + HTTP2TestPeer.get())),
        Vector(
            "8.3", "an unknown pseudo field", .streamError(.protocolError),
            malformed([(":own", "1")] + HTTP2TestPeer.get())),
        Vector(
            "8.3", "a pseudo field of responses", .streamError(.protocolError),
            malformed([(":status", "200")] + HTTP2TestPeer.get())),
        Vector("8.3.1", "no method", .streamError(.protocolError), malformed(Array(HTTP2TestPeer.get().dropFirst()))),
        Vector("8.3.1", "two paths", .streamError(.protocolError), malformed(HTTP2TestPeer.get() + [(":path", "/")])),
        Vector("8.3.1", "an empty path", .streamError(.protocolError), malformed(HTTP2TestPeer.get(""))),
        Vector(
            "8.3.1", "a path with a space", .streamError(.protocolError), malformed(HTTP2TestPeer.get("/ HTTP/1.1"))),
        Vector(
            "8.3.1", "an absolute path", .streamError(.protocolError),
            malformed([(":method", "GET"), (":scheme", "ftp"), (":authority", "test"), (":path", "http://other/")])),
        Vector(
            "8.3.1", "two hosts", .streamError(.protocolError), malformed(HTTP2TestPeer.get("/", [("host", "other")]))),
        Vector("8.3.1", "the same host twice", .status(200), malformed(HTTP2TestPeer.get("/", [("host", "TEST")]))),
        Vector(
            "8.5", "a tunnel to anywhere", .status(501),
            malformed([(":method", "CONNECT"), (":authority", "other:443")])),
    ]

    /// RFC 7541.
    static let hpackVectors: [Vector] = [
        Vector("2.3.3", "an index of nothing", .connectionError(.compression), block([0x80])),
        Vector("2.3.3", "an index behind the table", .connectionError(.compression), block([0xff, 0x20])),
        Vector("4.2", "a change of size behind a field", .connectionError(.compression), block([0x20])),
        Vector(
            "5.1", "a number without an end", .connectionError(.compression), block([UInt8](repeating: 0xff, count: 12))
        ),
        Vector(
            "5.2", "Huffman's code with long padding", .connectionError(.compression),
            block([0x00, 0x01, 0x61, 0x82, 0x1f, 0xff])),
        Vector(
            "5.2", "Huffman's code with its end", .connectionError(.compression),
            block([0x00, 0x01, 0x61, 0x84, 0xff, 0xff, 0xff, 0xff])),
        Vector(
            "6.3", "a table that is too large", .connectionError(.compression),
            [Frame(.headers, flags: 5, stream: 1, [0x3f, 0xe2, 0x1f] + HTTP2TestPeer.headerBlock(HTTP2TestPeer.get()))]),
        Vector(
            "6.1", "fields of the table", .status(200),
            [Frame(.headers, flags: 5, stream: 1, [0x82, 0x84, 0x87, 0x41, 0x04] + Array("test".utf8))]),
    ]

    @Test(arguments: frameVectors + messageVectors + hpackVectors)
    func producesExpectedOutcome(_ vector: Vector) throws {
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address], acceptsHTTP2: true)
        let client = try HTTP2TestPeer(gateway, sendsPreface: !vector.frames.isEmpty)
        if vector.frames.isEmpty {
            try client.socket.send(HTTP2TestPeer.preface + Frame(.ping, [UInt8](repeating: 0, count: 8)).bytes)
        }
        try client.socket.send(vector.frames.flatMap(\.bytes))
        switch vector.outcome {
        case .connectionError(let code):
            #expect(try client.next(.goAway).number(at: 4) == code.rawValue)
            #expect(throws: HTTP2TestPeer.PeerError.self) { try client.next(.settings, on: 9) }
        case .streamError(let code):
            #expect(try client.readResponse(1).reset == code.rawValue)
            // Other streams are not affected.
            try client.sendRequest(5, HTTP2TestPeer.get())
            #expect(try client.readResponse(5).status == 200)
        case .status(let status): #expect(try client.readResponse(1).status == status)
        case .served(let stream): #expect(try client.readResponse(stream).status == 200)
        }
        // A malformed request must not reach a backend.
        if case .streamError = vector.outcome { #expect(backend.requests.count <= 2) }
        #expect(!backend.requests.contains { $0["host"] != "test" })
    }

    /// RFC 9113 section 3.4.
    @Test func invalidPrefaceClosesTheConnection() throws {
        let backend = try TestBackend(named: "one")
        let client = try HTTP2TestPeer(try TestGateway([backend.address], acceptsHTTP2: true), sendsPreface: false)
        try client.socket.send(HTTP2TestPeer.preface.dropLast() + [0] + Frame(.settings).bytes + Self.head().bytes)
        #expect(throws: HTTP2TestPeer.PeerError.self) { try client.readResponse(1) }
        #expect(backend.requests.isEmpty)
    }
}
