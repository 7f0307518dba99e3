import Model
import Posix
import Testing

@testable import GatewayTestKit

/// Frames that a backend sends in response to one request, following RFC 9113 section by section, tested through a real
/// worker.
@Suite struct HTTP2BackendFrameVectorTests {
    typealias Frame = HTTP2TestPeer.Frame

    struct Vector: CustomTestStringConvertible, Sendable {
        let section: String
        let summary: String
        /// Whether the client receives a complete response with status 200.
        let isServed: Bool
        let frames: [Frame]

        init(_ section: String, _ summary: String, isServed: Bool = false, _ frames: [Frame]) {
            (self.section, self.summary, self.isServed, self.frames) = (section, summary, isServed, frames)
        }

        var testDescription: String { "\(section): \(summary)" }
    }

    private static func head(
        _ fields: [(String, String)] = [], status: String? = "200", flags: UInt8 = 5, stream: UInt32 = 1
    ) -> Frame {
        let first = status.map { [(":status", $0)] } ?? []
        return Frame(.headers, flags: flags, stream: stream, HTTP2TestPeer.headerBlock(first + fields))
    }

    /// Returns a header block that is close to the maximum head size.
    private static func longHead(status: String, flags: UInt8) -> [Frame] {
        let line = [("link", String(repeating: "a", count: 12_000))]
        return [
            head(line, status: status, flags: flags),
            Frame(.continuation, flags: 4, stream: 1, HTTP2TestPeer.headerBlock(line)),
        ]
    }

    static let vectors: [Vector] = [
        Vector("4.1", "a frame of an unknown type", isServed: true, [Frame(type: 200, stream: 1, [1]), head()]),
        Vector("4.2", "a frame that is too long", [Frame(.ping, [UInt8](repeating: 0, count: 16_385)), head()]),
        Vector("4.3", "a head that cannot be decompressed", [Frame(.headers, flags: 5, stream: 1, [0x80])]),
        Vector("5.1", "an answer that nobody asked for", [head(stream: 3), head()]),
        Vector("5.1.1", "a stream of its own", [head(stream: 2), head()]),
        Vector("6.1", "data before the head", [Frame(.data, stream: 1, [1]), head()]),
        Vector(
            "6.1", "data with padding", isServed: true, [head(flags: 4), Frame(.data, flags: 9, stream: 1, [1, 7, 0])]),
        Vector("6.4", "a reset within the answer", [head(flags: 4), Frame(.reset, stream: 1, Frame.number(0))]),
        Vector("6.5.2", "it allows pushes", [Frame(.settings, [0, 2, 0, 0, 0, 1]), head()]),
        Vector(
            "6.8", "a farewell behind this request", isServed: true,
            [Frame(.goAway, Frame.number(1) + Frame.number(0)), head()]),
        Vector("6.9", "a window that opens by nothing", [Frame(.windowUpdate, Frame.number(0)), head()]),
        Vector("7", "a reset with an unknown reason", [Frame(.reset, stream: 1, Frame.number(999))]),
        Vector(
            "8.1", "long heads, an interim one and the final one", isServed: true,
            longHead(status: "103", flags: 0) + longHead(status: "200", flags: 1)),
        Vector("8.1", "an interim head that ends the stream", [head(status: "103")]),
        Vector(
            "8.1", "a trailer that does not end the stream",
            [head(flags: 4), head([("a", "b")], status: nil, flags: 4)]),
        Vector(
            "8.1.1", "less than the stated length",
            [head([("content-length", "2")], flags: 4), Frame(.data, flags: 1, stream: 1, [1])]),
        Vector(
            "8.1.1", "more than the stated length",
            [head([("content-length", "1")], flags: 4), Frame(.data, flags: 1, stream: 1, [1, 2])]),
        Vector("8.2.1", "a value with a line's end", [head([("x-own", "1\r\nset-cookie: a")])]),
        Vector("8.2.2", "a transfer coding", [head([("transfer-encoding", "chunked")])]),
        Vector("8.3.2", "no status", [head([("a", "b")], status: nil)]),
        Vector("8.3.2", "two statuses", [head([(":status", "200")])]),
        Vector("8.3.2", "a status that is no number", [head(status: "2x0")]),
        Vector("8.4", "a push", [Frame(.pushPromise, flags: 4, stream: 1, Frame.number(2)), head()]),
        Vector("8.6", "a switch of protocols", [head(status: "101", flags: 4), head()]),
    ]

    @Test(arguments: vectors) func producesExpectedOutcome(_ vector: Vector) throws {
        let backend = try TestBackend { socket, _ in
            let server = try HTTP2TestPeer(serving: socket)
            _ = try server.readRequest()
            try socket.send(vector.frames.flatMap(\.bytes))
            _ = try socket.readToEnd()
        }
        var configuration = TestGateway.configuration([backend.address], retries: 0)
        configuration.upstreams[0].version = .http2
        let client = try HTTP2TestPeer(try TestGateway(configuration, acceptsHTTP2: true))
        try client.sendRequest(1, HTTP2TestPeer.get())
        let response = try client.readResponse(1)
        if vector.isServed {
            #expect(response.status == 200 && response.reset == nil)
        } else {
            #expect(response.status == 502 || response.reset != nil)
        }
    }
}
