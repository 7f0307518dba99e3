import HTTP
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Request and response heads that are larger than the default limit.
@Suite struct LongHeadFlowTests {
    private static let ticket = String(repeating: "x", count: 64_000)

    private static func clients(bytes: Int = 1 << 20, fields: Int = 1000) -> ClientPolicy {
        let limits = HeadLimits(bytes: bytes, fields: fields)
        return ClientPolicy(limits: ClientLimits(head: limits, responseHead: limits))
    }

    /// Echoes the request's `X-` fields and its body.
    private static func echoBackend() throws -> TestBackend {
        try TestBackend(responding: { request in
            let fields = request.fields.filter { $0.hasPrefix("X-") && !$0.hasPrefix("X-Forwarded") }
            return "HTTP/1.1 200 OK\r\n" + fields.map { $0 + "\r\n" }.joined()
                + "Content-Length: \(request.body.count)\r\n\r\n\(request.text)"
        })
    }

    @Test(arguments: EngineHarness.engines, [false, true])
    func forwardsLargeFieldInBothDirections(engine: IOEngineKind, usesTLS: Bool) throws {
        let backend = try Self.echoBackend()
        let gateway = try TestGateway(
            TestGateway.configuration([backend.address], clients: Self.clients()),
            options: DataPlaneOptions(limits: TestGateway.limits, engine: engine), pki: usesTLS ? TestPKI() : nil)
        let client = try gateway.connect()
        for _ in 0..<3 {
            let response = try client.get(fields: "X-Ticket: \(Self.ticket)\r\n")
            #expect(response.status == 200)
            #expect(response["X-Ticket"] == Self.ticket)
            #expect(try client.get().status == 200)
        }
        #expect(backend.connectionCount == 1)
    }

    /// After an interim response, one receive can deliver a head that is longer than the buffer's headroom.
    @Test(arguments: EngineHarness.engines, [20_000, 30_000, 60_000, 200_000])
    func forwardsLongResponseHeadThatArrivesAtOnce(engine: IOEngineKind, length: Int) throws {
        let (ticket, body) = (String(repeating: "x", count: length), String(repeating: "b", count: 50_000))
        let backend = try TestBackend { socket, backend in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 103 Early Hints\r\n\r\n")
            guard backend.waitForRelease() else { return }
            try socket.send("HTTP/1.1 200 OK\r\nX-Ticket: \(ticket)\r\nContent-Length: 50000\r\n\r\n\(body)")
        }
        let gateway = try TestGateway(
            TestGateway.configuration([backend.address], clients: Self.clients()),
            options: DataPlaneOptions(limits: TestGateway.limits, engine: engine))
        let client = try gateway.connect()
        #expect(try client.get().status == 103)
        backend.release()
        let response = try client.readMessage()
        #expect(response["X-Ticket"] == ticket)
        #expect(response.text == body)
    }

    /// TLS delivers whole records. The first two records fit in the engine's buffer, and the third completes the head.
    @Test func parsesLongHeadCompletedByTheRecordThatOverflowsTheBuffer() throws {
        let backend = try Self.echoBackend()
        let gateway = try TestGateway(
            TestGateway.configuration([backend.address], clients: Self.clients()), pki: TestPKI())
        let client = try gateway.connect()
        let piece = String(repeating: "x", count: 16_000)
        try client.send("GET / HTTP/1.1\r\nHost: test\r\nX-Ticket: \(piece)")
        try client.send(piece)
        try client.send("\(piece)\r\n\r\n")
        let response = try client.readMessage()
        #expect(response.status == 200)
        #expect(response["X-Ticket"]?.count == 3 * piece.count)
    }

    @Test func maximumHeadMayBeFollowedByBodyAndPipelinedRequest() throws {
        let backend = try Self.echoBackend()
        let gateway = try TestGateway([backend.address], clients: Self.clients())
        let client = try gateway.connect()
        let value = String(repeating: "y", count: 1000)
        let fields = (0..<990).map { "X-\($0): \(value)\r\n" }.joined()
        let body = String(repeating: "b", count: 50_000)
        try client.send(
            "POST / HTTP/1.1\r\nHost: test\r\n\(fields)Content-Length: 50000\r\n\r\n\(body)\(TestSocket.get)")
        let response = try client.readMessage()
        #expect(response.text == body)
        #expect(response["X-989"] == value)
        #expect(try client.readMessage().status == 200)
    }

    @Test func headTerminatorMayArriveByteByByte() throws {
        let backend = try Self.echoBackend()
        let gateway = try TestGateway([backend.address], clients: Self.clients())
        let client = try gateway.connect()
        try client.send("GET / HTTP/1.1\r\nHost: test\r\nX-Ticket: \(Self.ticket)")
        for byte in "\r\n\r\n".utf8 { try client.send([byte]) }
        #expect(try client.readMessage()["X-Ticket"] == Self.ticket)
    }

    @Test func rejectsHeadsOverTheLimit() throws {
        let backend = try TestBackend(responding: { request in
            let count = request.startLine.contains("/long") ? 100_000 : 70_000
            return "HTTP/1.1 200 OK\r\nX-Long: \(String(repeating: "z", count: count))\r\nContent-Length: 0\r\n\r\n"
        })
        let gateway = try TestGateway([backend.address], clients: Self.clients(bytes: 80_000, fields: 200))
        #expect(try gateway.connect().get("/").status == 200)
        #expect(try gateway.connect().get("/long").status == 502)
        let tooLong = try gateway.connect()
        try? tooLong.send("GET / HTTP/1.1\r\nHost: test\r\nX-Ticket: \(Self.ticket)\(Self.ticket)\r\n\r\n")
        #expect(try tooLong.readMessage().status == 431)
        let tooMany = String(repeating: "X-A: b\r\n", count: 201)
        #expect(try gateway.connect().get(fields: tooMany).status == 431)
        let standard = try TestGateway([backend.address])
        #expect(try standard.connect().get("/").status == 502)
        let refused = try standard.connect()
        try? refused.send("GET / HTTP/1.1\r\nHost: test\r\nX-Ticket: \(Self.ticket)\r\n\r\n")
        #expect(try refused.readMessage().status == 431)
    }
}
