import Glibc
import Model
import Ports
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Listeners, routing table changes, limits and shutdown of a worker pool.
@Suite struct WorkerPoolTests {
    @Test func removedListenerRefusesAtOnceAndItsIdleConnectionsClose() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway(
            TestGateway.configuration([backend.address]),
            options: DataPlaneOptions(workers: 2, limits: TestGateway.limits),
            at: freeAddress())
        let client = try gateway.connect()
        #expect(try client.get().text == "one")
        gateway.pool.removeListener(gateway.listener)
        #expect(throws: SystemError.self) { try gateway.connect() }
        #expect(try client.readToEnd().isEmpty, "closed without a word")
        gateway.pool.removeListener(gateway.listener)
        let (_, second) = try gateway.pool.addListener(gateway.address)
        #expect(second == gateway.address)
        #expect(try gateway.connect().get().text == "one")
    }

    @Test func gracefullyRemovedListenerServesItsBacklog() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway(TestGateway.configuration([backend.address]), at: freeAddress())
        let clients = try (0..<20).map { _ in try gateway.connect() }
        gateway.pool.removeListener(gateway.listener, acceptsQueued: true)
        for client in clients { #expect(try client.get().text == "one") }
        #expect(gateway.wait { (try? gateway.connect()) == nil })
    }

    @Test func addressInUseIsAnError() throws {
        let backend = try TestBackend(named: "one")
        let gateway = try TestGateway([backend.address])
        #expect(throws: SystemError.self) { try gateway.pool.addListener(backend.address) }
    }

    @Test func roundRobinAlternatesStrictlyAcrossTwoWorkers() throws {
        let one = try TestBackend(named: "one")
        let two = try TestBackend(named: "two")
        let gateway = try TestGateway(
            [one.address, two.address], options: DataPlaneOptions(workers: 2, limits: TestGateway.limits))
        var names: [String] = []
        for _ in 0..<12 { names.append(try gateway.connect().get().text) }
        for (before, after) in zip(names, names.dropFirst()) { #expect(before != after) }
    }

    @Test func newTableRoutesNewRequestsAndOldTableIsReleased() throws {
        let one = try TestBackend(named: "one")
        let slow = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            guard backend.waitForRequests(2) else { return }
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nslow")
            _ = try socket.readToEnd()
        }
        let gateway = try TestGateway([slow.address])
        let waiting = try gateway.connect()
        try waiting.send(TestSocket.get)
        #expect(gateway.wait { slow.requests.count == 1 })
        gateway.publish(TestGateway.configuration([one.address]))
        let client = try gateway.connect()
        #expect(gateway.wait { (try? client.get().text) == "one" })
        // The in-flight request still uses the first table.
        #expect(gateway.pool.oldestAdoptedGeneration == 1)
        slow.record(TestSocket.Message(startLine: "", fields: [], body: [], rawBody: []))
        #expect(try waiting.readMessage().text == "slow")
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        // The connection to the slow backend is closed, because that backend is not in the new table.
        #expect(gateway.wait { gateway.pool.statistics.backendConnections == 1 })
        #expect(try waiting.get().text == "one")
    }

    @Test func idleConnectionsOfRemovedBackendsAreClosed() throws {
        let one = try TestBackend(named: "one")
        let two = try TestBackend(named: "two")
        let gateway = try TestGateway([one.address])
        let client = try gateway.connect()
        #expect(try client.get().text == "one")
        gateway.publish(TestGateway.configuration([two.address]))
        #expect(gateway.wait { gateway.pool.statistics.backendConnections == 0 })
        #expect(try client.get().text == "two")
    }

    @Test func drainClosesIdleClientsAndFinishesRequests() throws {
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            guard backend.waitForRequests(2) else { return }
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nlast")
        }
        let gateway = try TestGateway([backend.address])
        let idle = try gateway.connect()
        let busy = try gateway.connect()
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 2 })
        try busy.send(TestSocket.get)
        #expect(gateway.wait { backend.requests.count == 1 })
        let pool = gateway.pool
        let stopper = try Thread(name: "stopper") { pool.stop(drainingUntil: .now() + .seconds(10)) }
        #expect(try idle.readToEnd().isEmpty)
        #expect(throws: SystemError.self) { try gateway.connect() }
        backend.record(TestSocket.Message(startLine: "", fields: [], body: [], rawBody: []))
        let response = try busy.readMessage()
        #expect(response.text == "last")
        #expect(response["Connection"] == "close")
        #expect(try busy.readToEnd().isEmpty)
        stopper.join()
        #expect(pool.statistics.clientConnections == 0)
    }

    @Test func drainEndsAtItsDeadline() throws {
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            _ = try socket.readToEnd()
        }
        let gateway = try TestGateway([backend.address])
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        #expect(gateway.wait { backend.requests.count == 1 })
        gateway.pool.stop(drainingUntil: .now() + .milliseconds(50))
        #expect(try client.readToEnd().isEmpty)
    }

    @Test func connectionsBeyondTheLimitAreReset() throws {
        let backend = try TestBackend(named: "one")
        let limits = ConnectionLimits(clients: 3, backendConnections: 8, idlePerBackend: 8)
        let gateway = try TestGateway([backend.address], options: DataPlaneOptions(limits: limits))
        let clients = try (0..<3).map { _ in try gateway.connect() }
        for client in clients { #expect(try client.get().text == "one") }
        #expect(throws: (any Error).self) { try gateway.connect().get() }
        #expect(gateway.wait { gateway.pool.statistics.connectionsRefused == 1 })
        for client in clients { #expect(try client.get().text == "one") }
    }

    @Test func connectionsOfOneAddressBeyondTheLimitAreReset() throws {
        let backend = try TestBackend(named: "one")
        let policy = ClientPolicy(limits: ClientLimits(connectionsPerAddress: 3))
        let gateway = try TestGateway(
            [backend.address], clients: policy, options: DataPlaneOptions(workers: 2, limits: TestGateway.limits))
        do {
            let clients = try (0..<3).map { _ in try gateway.connect() }
            for client in clients { #expect(try client.get().text == "one") }
            #expect(throws: (any Error).self) { try gateway.connect().get() }
            #expect(gateway.pool.statistics.connectionsRefused == 1)
            // Use the clients again, because an optimised build may close a connection right after its last use.
            for client in clients { #expect(try client.get().text == "one") }
        }
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 })
        #expect(try gateway.connect().get().text == "one")
    }

    @Test func bodyBelowMinimumRateGets408() throws {
        let backend = try TestBackend { socket, _ in _ = try socket.readToEnd() }
        let timeouts = ClientTimeouts(requestBody: .milliseconds(200), minimumRate: 10_000)
        let gateway = try TestGateway([backend.address], clients: ClientPolicy(timeouts: timeouts))
        let client = try gateway.connect()
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 100000\r\n\r\n")
        #expect(gateway.wait { gateway.pool.statistics.requests == 1 })
        try client.send("a few")
        #expect(try client.readMessage().status == 408)
    }

    /// Returns a keep-alive connection, because only there the head timeout waits for the first byte.
    private func connectWithShortHeadTimeout(to backend: TestBackend) throws -> (TestGateway, TestSocket) {
        var configuration = TestGateway.configuration([backend.address])
        let gateway = try TestGateway(configuration)
        let client = try gateway.connect()
        #expect(try client.get().status == 200)
        configuration.clients.timeouts.requestHead = .milliseconds(100)
        gateway.publish(configuration)
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        return (gateway, client)
    }

    @Test func incompleteHeadGets408() throws {
        let backend = try TestBackend(named: "one")
        let (gateway, client) = try connectWithShortHeadTimeout(to: backend)
        try client.send("GET / HTTP/1.1\r\nHo")
        #expect(try client.readMessage().status == 408)
        let silent = try gateway.connect()
        #expect(try silent.readToEnd().isEmpty)
    }

    /// The timeout covers the whole head and does not restart with each byte.
    @Test func tricklingHeadGets408() throws {
        let backend = try TestBackend(named: "one")
        let (gateway, client) = try connectWithShortHeadTimeout(to: backend)
        try client.send("GET / HTTP/1.1\r\nHost: test\r\nX: ")
        var drips = 0
        // Stop before the head reaches 32 KB, which would get a 431 instead.
        while drips < 32_000, !client.hasInput(withinMilliseconds: 1) {
            try client.send("x")
            drips += 1
        }
        #expect(try client.readMessage().status == 408)
        #expect(backend.requests.count == 1)
        withExtendedLifetime(gateway) {}
    }

    @Test func stalledBodyGets408() throws {
        let backend = try TestBackend { socket, _ in _ = try socket.readToEnd() }
        let timeouts = ClientTimeouts(requestBody: .milliseconds(100))
        let gateway = try TestGateway([backend.address], clients: ClientPolicy(timeouts: timeouts))
        let client = try gateway.connect()
        try client.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 5\r\n\r\nhel")
        #expect(try client.readMessage().status == 408)
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    @Test func idleConnectionIsClosedSilently() throws {
        let backend = try TestBackend(named: "one")
        let timeouts = ClientTimeouts(keepAlive: .milliseconds(100))
        let gateway = try TestGateway([backend.address], clients: ClientPolicy(timeouts: timeouts))
        let client = try gateway.connect()
        #expect(try client.get().text == "one")
        #expect(try client.readToEnd().isEmpty)
    }

    @Test func clientThatDoesNotReadIsDisconnected() throws {
        let backend = try TestBackend { socket, _ in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 67108864\r\n\r\n")
            try socket.send(repeating: 120, count: 64 << 20)
        }
        let timeouts = ClientTimeouts(write: .milliseconds(100))
        let gateway = try TestGateway([backend.address], clients: ClientPolicy(timeouts: timeouts))
        let client = try gateway.connect(receiveBuffer: 16 << 10)
        try client.send(TestSocket.get)
        #expect(gateway.wait { gateway.pool.statistics.bytesSent > 0 })
        #expect(gateway.wait { gateway.pool.statistics.clientConnections == 0 })
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }
}
