import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Clients that disconnect before they receive their response, tested through a real worker on each engine.
@Suite struct ClientDisconnectTests {
    private static func options(_ engine: IOEngineKind) -> DataPlaneOptions {
        DataPlaneOptions(limits: TestGateway.limits, engine: engine)
    }

    /// A backend that sends only `first`, waits for the gateway to close the connection, and then unblocks the test.
    private static func silentBackend(first: String = "") throws -> TestBackend {
        try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            try socket.send(first)
            _ = try? socket.readToEnd()
            backend.release()
        }
    }

    /// The data that a client sends before it disconnects.
    enum ClientInput: String, CaseIterable {
        case plain, secondBehindIt, manyBehindIt, withLongBody

        var bytes: [UInt8] {
            switch self {
            case .plain: Array(TestSocket.get.utf8)
            case .secondBehindIt: Array((TestSocket.get + TestSocket.get).utf8)
            case .manyBehindIt: Array(String(repeating: TestSocket.get, count: 2000).utf8)
            case .withLongBody:
                Array("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 600000\r\n\r\n".utf8)
                    + [UInt8](repeating: 0x78, count: 600_000)
            }
        }
    }

    @Test(arguments: EngineHarness.engines, ClientInput.allCases)
    func closesBackendConnectionWhenClientDisconnects(engine: IOEngineKind, request: ClientInput) throws {
        let options = Self.options(engine)
        let backend = try Self.silentBackend()
        let gateway = try TestGateway([backend.address], options: options)
        let client = try gateway.connect()
        try client.send(request.bytes)
        #expect(gateway.wait { backend.requests.count == 1 })
        client.shutdownWrite()
        #expect(backend.waitForRelease())
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
        #expect(gateway.wait { gateway.stats.abandoned == 1 })
        #expect(throws: TestSocket.TransferError.reset) { try client.readMessage() }
    }

    @Test(arguments: EngineHarness.engines) func abortsStalledResponseWhenClientDisconnects(engine: IOEngineKind) throws
    {
        let options = Self.options(engine)
        let backend = try Self.silentBackend(
            first: "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n")
        let gateway = try TestGateway([backend.address], options: options)
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        _ = try client.readBytes(through: "hello\r\n")
        client.shutdownWrite()
        #expect(backend.waitForRelease())
    }

    @Test func disconnectFreesCapacityAndLogs499() throws {
        let log = try TestLog(.json)
        let backend = try TestBackend { socket, backend in
            while true {
                let request = try socket.readMessage()
                backend.record(request)
                if request.startLine.contains("/wait") { _ = try socket.readToEnd() }
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
            }
        }
        var configuration = TestGateway.configuration([backend.address])
        configuration.upstreams[0].limits = UpstreamConcurrencyLimits(
            requests: 1, queue: 10, queueTimeout: .seconds(20))
        let gateway = try TestGateway(configuration, options: log.options)
        let (first, second, third) = (try gateway.connect(), try gateway.connect(), try gateway.connect())
        try first.send("GET /wait HTTP/1.1\r\nHost: test\r\n\r\n")
        #expect(gateway.wait { backend.requests.count == 1 })
        try second.send("GET /queued HTTP/1.1\r\nHost: test\r\n\r\n")
        #expect(gateway.wait { gateway.stats.queued == 1 })
        second.shutdownWrite()
        #expect(gateway.wait { gateway.stats.queued == 0 })
        try third.send("GET /served HTTP/1.1\r\nHost: test\r\n\r\n")
        #expect(gateway.wait { gateway.stats.queued == 1 })
        first.shutdownWrite()
        #expect(try third.readMessage().text == "ok")
        let lines = try log.lines(3, gateway)
        for path in ["/wait", "/queued"] {
            let line = lines.first { $0.contains("GET \(path) ") }
            #expect(line?.contains("\"status\":499,\"bytes\":0,\"complete\":false") == true, "\(path)")
        }
        #expect(backend.requests.count == 2)
    }

    @Test(arguments: EngineHarness.engines) func respondsToHalfClosedClientWhenAllowed(engine: IOEngineKind) throws {
        let options = Self.options(engine)
        let backend = try TestBackend { socket, backend in
            while true {
                backend.record(try socket.readMessage())
                guard backend.waitForRelease() else { return }
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
            }
        }
        let gateway = try TestGateway([backend.address], clients: ClientPolicy(halfClose: .allow), options: options)
        let client = try gateway.connect()
        try client.send(TestSocket.get + TestSocket.get)
        client.shutdownWrite()
        #expect(gateway.wait { backend.requests.count == 1 })
        backend.release()
        for _ in 0..<2 { #expect(try client.readMessage().text == "ok") }
        #expect(try client.readToEnd().isEmpty)
    }
}
