import Glibc
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// The behaviour that clients see when backends fail.
@Suite struct FailoverTests {
    private static let ok = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"

    @Test func retriesOnAnotherBackendAfterRefusedConnect() throws {
        let dead = try TestBackend(named: "dead")
        dead.stop()
        let alive = try TestBackend(named: "alive")
        let gateway = try TestGateway([dead.address, alive.address])
        let client = try gateway.connect()
        for _ in 0..<10 { #expect(try client.get().text == "alive") }
        // The first refused connect ejects the backend, so later requests do not try it.
        #expect(gateway.pool.statistics.retries == 1)
        #expect(gateway.avoidance(dead.address) == .suspected(.connectRefused))
        #expect(gateway.wait { gateway.activeRequests(dead.address) == 0 })
        #expect(gateway.wait { gateway.activeRequests(alive.address) == 0 })
    }

    @Test func retriesIdempotentRequestWithoutResponse() throws {
        let closing = try TestBackend { socket, backend in backend.record(try socket.readMessage()) }
        let alive = try TestBackend(named: "alive")
        let gateway = try TestGateway([closing.address, alive.address])
        #expect(try gateway.connect().get().text == "alive")
        #expect(closing.requests.count == 1)
        #expect(gateway.wait { gateway.activeRequests(closing.address) == 0 })
    }

    @Test func doesNotRetryPostThatReachedABackend() throws {
        let closing = try TestBackend { socket, backend in backend.record(try socket.readMessage()) }
        let alive = try TestBackend(named: "alive")
        let gateway = try TestGateway([closing.address, alive.address])
        let client = try gateway.connect()
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 5\r\n\r\nhello")
        let response = try client.readMessage()
        #expect(response.status == 502)
        #expect(response.text.contains("without a response") && !response.text.contains("main"))
        #expect(alive.requests.isEmpty)
        // The client's connection remains usable.
        #expect(try client.get().text == "alive")
    }

    @Test func retryReplaysTheRequestBody() throws {
        let closing = try TestBackend { socket, backend in backend.record(try socket.readMessage()) }
        let alive = try TestBackend(named: "alive")
        let gateway = try TestGateway([closing.address, alive.address])
        let client = try gateway.connect()
        try client.send("PUT / HTTP/1.1\r\nHost: test\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n")
        #expect(try client.readMessage().text == "alive")
        #expect(closing.requests.map(\.text) == ["hello"])
        #expect(alive.requests.map(\.text) == ["hello"])
    }

    @Test func stalePooledConnectionDoesNotFailTheRequest() throws {
        let backend = try TestBackend { socket, backend in
            // The backend serves one request per connection and closes without announcing it.
            backend.record(try socket.readMessage())
            try socket.send(FailoverTests.ok)
        }
        let gateway = try TestGateway([backend.address], retries: 0)
        let client = try gateway.connect()
        for _ in 0..<20 {
            try client.send("PUT / HTTP/1.1\r\nHost: test\r\nContent-Length: 1\r\n\r\nx")
            #expect(try client.readMessage().text == "ok")
        }
        #expect(backend.requests.count == 20)
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    @Test func noUsableBackendGets503WithReason() throws {
        let one = try TestBackend(named: "one")
        let two = try TestBackend(named: "two")
        let gateway = try TestGateway(
            TestGateway.configuration([one.address, two.address]), isUsable: { _ in false })
        let client = try gateway.connect()
        let response = try client.get()
        #expect(response.status == 503)
        #expect(response.text.contains("no backend is available") && !response.text.contains("main"))
        #expect(try client.get().status == 503)
    }

    @Test func everyBackendRefusingIs502() throws {
        let dead = try TestBackend(named: "dead")
        dead.stop()
        let gateway = try TestGateway([dead.address])
        let client = try gateway.connect()
        for _ in 0..<3 { #expect(try client.get().status == 502) }
        #expect(gateway.wait { gateway.activeRequests(dead.address) == 0 })
        #expect(gateway.wait { gateway.pool.statistics.backendConnections == 0 })
    }

    @Test func truncatedResponseClosesClientConnection() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nonly this")
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        #expect(throws: TestSocket.TransferError.closed("only this")) { try client.get() }
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    @Test func truncatedLongResponseClosesClientConnection() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 9000000\r\n\r\n")
            try socket.send([UInt8](repeating: 120, count: 3_000_000))
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        let received = try client.readToEnd()
        #expect(received.count > 3_000_000 && received.count < 3_001_000)
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    @Test func clientDisconnectAbortsLongResponse() throws {
        let backend = try TestBackend { socket, backend in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 90000000\r\n\r\n")
            defer { backend.record(TestSocket.Message(startLine: "lost", fields: [], body: [], rawBody: [])) }
            try socket.send(repeating: 120, count: 90_000_000)
        }
        let gateway = try TestGateway([backend.address])
        do {
            let client = try gateway.connect()
            try client.send(TestSocket.get)
            _ = try client.readBytes(count: 1_000_000)
        }
        #expect(gateway.wait { backend.requests.count == 1 })
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 })
    }

    @Test func truncatedChunkedResponseHasNoLastChunk() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nonly\r\n")
            socket.resetOnClose()
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        #expect(throws: TestSocket.TransferError.self) { try client.get() }
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    @Test func responseTimeoutGets504() throws {
        let backend = try TestBackend { socket, _ in _ = try socket.readToEnd() }
        let gateway = try TestGateway(
            [backend.address],
            timeouts: UpstreamTimeouts(connect: .seconds(20), response: .milliseconds(50), idle: .seconds(1)))
        let client = try gateway.connect()
        #expect(try client.get().status == 504)
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    @Test func connectTimeoutGets504() throws {
        // A listener with a full backlog leaves further TCP handshakes hanging.
        let listener = try Socket.listen(on: SocketAddress("127.0.0.1:0")!, backlog: 0)
        let address = Socket.localAddress(of: listener.raw)!
        let fillers = try (0..<4).map { _ in try Socket.startConnecting(to: address).take() }
        defer { for filler in fillers { close(filler) } }
        let gateway = try TestGateway(
            [address],
            timeouts: UpstreamTimeouts(connect: .milliseconds(50), response: .seconds(1), idle: .seconds(1)))
        let client = try gateway.connect()
        #expect(try client.get().status == 504)
        #expect(gateway.wait { gateway.activeRequests(address) == 0 })
    }

    @Test(arguments: [
        "nonsense\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nx",
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\nConnection: upgrade\r\n\r\n",
    ])
    func invalidResponseIs502(response: String) throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send(response)
            _ = try socket.readToEnd()
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        #expect(try client.get().status == 502)
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    @Test func clientResetAbortsItsRequest() throws {
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            _ = try socket.readToEnd()
        }
        let gateway = try TestGateway([backend.address])
        do {
            let client = try gateway.connect()
            try client.send(TestSocket.get)
            #expect(gateway.wait { backend.requests.count == 1 })
            #expect(gateway.activeRequests(backend.address) == 1)
            client.resetOnClose()
        }
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 })
        #expect(gateway.wait { gateway.pool.statistics.backendConnections == 0 })
    }

    @Test func idleBackendConnectionsAreClosedWhenTheBackendCloses() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send(FailoverTests.ok)
        }
        let gateway = try TestGateway([backend.address])
        #expect(try gateway.connect().get().text == "ok")
        #expect(gateway.wait { gateway.pool.statistics.backendConnections == 0 })
    }

    @Test func surplusBackendBytesReachNoClient() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send(FailoverTests.ok + "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nevil")
            _ = try socket.readToEnd()
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        for _ in 0..<3 { #expect(try client.get().text == "ok") }
        #expect(backend.connectionCount == 3)
    }
}
