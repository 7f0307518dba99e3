import HTTP
import Model
import Posix
import Testing

@testable import GatewayTestKit

/// HTTP/2 framing, flow control and the order in which frames are sent.
@Suite struct HTTP2FrameFlowTests {
    private typealias Frame = HTTP2TestPeer.Frame

    private static func open(
        _ respond: @escaping @Sendable (TestSocket.Message) -> String
    ) throws -> (backend: TestBackend, client: HTTP2TestPeer) {
        let backend = try TestBackend(responding: respond)
        return (backend, try HTTP2TestPeer(try TestGateway([backend.address], acceptsHTTP2: true)))
    }

    private static func response(_ text: String, _ fields: String = "") -> String {
        "HTTP/1.1 200 OK\r\nContent-Length: \(text.utf8.count)\r\n\(fields)\r\n\(text)"
    }

    @Test func parsesFramesSentByteByByte() throws {
        let (backend, client) = try Self.open { Self.response($0.text) }
        let block = HTTP2TestPeer.headerBlock(HTTP2TestPeer.post("/", [("content-length", "3")]))
        let padded = Frame(.data, flags: 9, stream: 1, [2] + Array("abc".utf8) + [0, 0])
        let frames = [
            Frame(.headers, flags: 4, stream: 1, block), Frame(.ping, [UInt8](repeating: 7, count: 8)), padded,
        ]
        for byte in frames.flatMap(\.bytes) { try client.socket.send([byte]) }
        #expect(try client.readResponse(1).text == "abc")
        #expect(try client.next(.ping).payload == [UInt8](repeating: 7, count: 8))
        #expect(backend.requests.first?.text == "abc")
    }

    /// The frame boundary falls in the middle of a field.
    @Test func longHeadsUseContinuationFrames() throws {
        let long = String(repeating: "long ", count: 5000) + "."
        let (backend, client) = try Self.open { _ in Self.response("", "X-Long: \(long)\r\n") }
        let block = HTTP2TestPeer.headerBlock(HTTP2TestPeer.get("/", [("x-long", long)]))
        try client.send(
            Frame(.headers, flags: 1, stream: 1, Array(block[..<15_000])),
            Frame(.continuation, flags: 4, stream: 1, Array(block[15_000...])))
        #expect(try client.readResponse(1)["x-long"] == long)
        #expect(backend.requests.first?["x-long"] == long)
        try client.sendRequest(3, HTTP2TestPeer.get())
        #expect(try client.readResponse(3)["x-long"] == long)
    }

    @Test func longHeadsReachBackends() throws {
        let long = String(repeating: "long ", count: 5000) + "."
        let backend = try TestBackend { socket, _ in
            let server = try HTTP2TestPeer(serving: socket)
            for _ in 0..<2 {
                let request = try server.readRequest()
                #expect(request["x-long"] == long)
                try server.respond(request, "ok")
            }
            _ = try server.next(.goAway)
        }
        var configuration = TestGateway.configuration([backend.address])
        configuration.upstreams[0].version = .http2
        let gateway = try TestGateway(configuration, acceptsHTTP2: true)
        let client = try gateway.connect()
        for _ in 0..<2 {
            try client.send("GET / HTTP/1.1\r\nHost: test\r\nX-Long: \(long)\r\n\r\n")
            #expect(try client.readMessage().text == "ok")
        }
    }

    /// RFC 9113 section 6.9.1. The request waits for a forward-auth response that never comes, so its window is not
    /// replenished.
    @Test func dataBeyondTheWindowResetsItsStream() throws {
        let silent = try TestBackend { socket, _ in _ = try socket.readToEnd() }
        var configuration = TestGateway.configuration([silent.address])
        configuration.routes[0].behavior = RouteBehavior(auth: [.provider("sso")])
        configuration.authProviders = [
            AuthProvider(name: "sso", .forward(ForwardAuthSettings(upstream: "main", path: "/")))
        ]
        let client = try HTTP2TestPeer(try TestGateway(configuration, acceptsHTTP2: true))
        try client.sendRequest(1, HTTP2TestPeer.post(), ends: false)
        for _ in 0..<16 { try client.send(Frame(.data, stream: 1, [UInt8](repeating: 0, count: 16_384))) }
        #expect(try client.readResponse(1).reset == HTTP2FrameVectorTests.ErrorCode.flowControl.rawValue)
    }

    /// RFC 9113 section 6.9.2.
    @Test func settingsChangeTheWindowsOfOpenStreams() throws {
        let (_, client) = try Self.open { _ in Self.response(String(repeating: "a", count: 20_000)) }
        client.sendsWindowUpdates = false
        func setWindows(_ size: UInt32) -> Frame { Frame(.settings, [0, 4] + Frame.number(size)) }
        func expectData(_ expected: Int) throws {
            var count = 0
            while count < expected { count += try client.next(.data, on: 1).payload.count }
            #expect(count == expected)
        }
        try client.send(setWindows(5000))
        try client.sendRequest(1, HTTP2TestPeer.get())
        try expectData(5000)
        // Between these two frames the window is -3,000.
        try client.send(setWindows(2000), Frame(.windowUpdate, stream: 1, Frame.number(4000)))
        try expectData(1000)
        try client.send(setWindows(9000))
        try expectData(7000)
    }

    /// RFC 7541 section 4.2.
    @Test func aSmallerTableIsAcknowledgedInTheNextHead() throws {
        let (_, client) = try Self.open { _ in Self.response("ok", "X-Own: again\r\n") }
        try client.sendRequest(1, HTTP2TestPeer.get())
        #expect(try client.readResponse(1)["x-own"] == "again")
        try client.send(Frame(.settings, [0, 1] + Frame.number(0)))
        try client.sendRequest(3, HTTP2TestPeer.get())
        let head = try client.next(.headers, on: 3)
        #expect(head.payload.first == 0x20)
        #expect(try client.inflate(head).contains { $0 == ("x-own", "again") })
    }

    @Test func aSharedWindowOpensWhileMostOfItIsHeld() {
        var window = ReceiveWindow(1000)
        _ = window.receive(100)
        var opened = [window.consume(100, isShared: true)]
        // These bytes are never consumed.
        _ = window.receive(900)
        opened.append(window.consume(0, isShared: true))
        _ = window.receive(100)
        opened.append(window.consume(100, isShared: true))
        #expect(opened == [0, 100, 100])
    }

    /// The connection's window covers the windows of 100 streams, and the growth of two to 1 MB.
    @Test func oneUploadCannotExhaustTheConnectionWindow() throws {
        let client = try HTTP2TestPeer(try TestGateway([], acceptsHTTP2: true))
        #expect(try client.next(.windowUpdate, on: 0).number(at: 0) == 99 * 65_535 + 2 << 20)
    }

    /// RFC 9218: when the window reopens, the most urgent stream is served first.
    @Test func sendsUrgentResponsesFirst() throws {
        let (_, client) = try Self.open { _ in Self.response(String(repeating: "a", count: 70_000)) }
        client.sendsWindowUpdates = false
        try client.sendRequest(1, HTTP2TestPeer.get())
        var count = 0
        while count < 65_535 { count += try client.next(.data, on: 1).payload.count }
        // Only the first Priority field counts.
        for (stream, priority) in [(UInt32(3), "u=5"), (5, "u=1"), (7, "u=6")] {
            try client.sendRequest(stream, HTTP2TestPeer.get("/", [("priority", priority), ("priority", "u=0")]))
            _ = try client.next(.headers, on: stream)
        }
        // A PRIORITY_UPDATE frame makes stream 7 the most urgent.
        try client.send(Frame(type: 16, Frame.number(7) + Array("u=0".utf8)))
        for _ in 0..<3 {
            try client.send(Frame(.windowUpdate, Frame.number(1000)))
            let data = try client.next(.data)
            #expect(data.stream == 7 && data.payload.count == 1000)
        }
    }
}
