import Model
import Ports
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// The behaviour that clients see when no backend of an upstream is reachable, tested through a real worker.
@Suite struct OutageFlowTests {
    /// Requests wait for a backend for longer than the test can run.
    private func configuration(
        _ backends: [SocketAddress], retries: Int = 2, limits: UpstreamConcurrencyLimits = .standard
    ) -> GatewayConfiguration {
        var configuration = TestGateway.configuration(backends, retries: retries)
        configuration.upstreams[0].retry.waitForBackend = .seconds(60)
        configuration.upstreams[0].limits = limits
        return configuration
    }

    fileprivate static let post = "POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 5\r\n\r\nhello"

    @Test(arguments: [0, 1]) func requestWaitsForThePrimaryOrItsSuccessor(next: Int) throws {
        let backends = try (0..<2).map { try TestBackend(named: "\($0)") }
        var configuration = configuration(backends.map(\.address))
        configuration.upstreams[0].algorithm = .failover
        let gateway = try TestGateway(configuration)
        gateway.publish(configuration) { _ in false }
        try gateway.poll { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration }
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        try gateway.poll { gateway.stats.queued == 1 }
        gateway.publish(configuration) { $0.address.socketAddress == backends[next].address }
        #expect(try client.readMessage().text == "\(next)")
        #expect(backends[1 - next].requests.isEmpty)
    }

    @Test(arguments: [
        (TestSocket.get, 2, 1), (TestSocket.get, 0, 1), (OutageFlowTests.post, 0, 1), (OutageFlowTests.post, 2, 3),
    ])
    func requestWaitsUntilItsBackendRecovers(request: String, retries: Int, backends: Int) throws {
        let addresses = (0..<backends).map { _ in freeAddress() }
        let configuration = configuration(addresses, retries: retries)
        let gateway = try TestGateway(configuration)
        let clients = try (0..<20).map { _ in try gateway.connect() }
        for client in clients { try client.send(request) }
        // The first request may be attempting a connect at this moment.
        #expect(gateway.wait { gateway.stats.queued >= clients.count - 1 })
        let queue = gateway.registry.queue(of: configuration.upstreams[0])
        #expect(queue?.upstream == "main" && queue?.isUpstreamFull == false)
        let backend = try TestBackend(named: "back", at: addresses[0])
        for client in clients { #expect(try client.readMessage().text == "back") }
        #expect(backend.requests.count == clients.count)
        #expect(gateway.stats.queued == 0)
        #expect(try gateway.connect().get().text == "back")
        #expect(gateway.wait { gateway.activeRequests(addresses[0]) == 0 })
    }

    @Test func retriesDroppedRequestOnTheSameBackend() throws {
        let backend = try TestBackend { socket, backend in
            backend.record(try socket.readMessage())
            if backend.connectionCount > 1 { try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok") }
        }
        let gateway = try TestGateway(configuration([backend.address]))
        #expect(try gateway.connect().get().text == "ok")
        #expect(backend.requests.count == 2)
    }

    @Test func doesNotRetryPostThatTheBackendMayHaveReceived() throws {
        let backend = try TestBackend { socket, backend in backend.record(try socket.readMessage()) }
        let gateway = try TestGateway(configuration([backend.address]))
        let client = try gateway.connect()
        try client.send(Self.post)
        #expect(try client.readMessage().status == 502)
        #expect(backend.requests.count == 1)
        #expect(try client.get().status == 502)
        #expect(backend.requests.count == 4, "a GET is sent once and repeated twice")
    }

    @Test func failsFastDuringALongOutage() throws {
        let address = freeAddress()
        let gateway = try TestGateway(configuration([address]))
        let key = BackendKey(upstream: "main", address: address)
        gateway.registry.runtime(key)?.counters.pointee.recordUnreachable(at: .now() - UpstreamOutageProber.waitWindow)
        let client = try gateway.connect()
        for _ in 0..<5 { #expect([502, 503].contains(try client.get().status)) }
        #expect(gateway.stats.queueTimeouts == 0)
        let backend = try TestBackend(named: "back", at: address)
        #expect(gateway.wait { (try? client.get().text) == "back" }, "one in a hundred milliseconds tries")
        for _ in 0..<5 { #expect(try client.get().text == "back") }
        #expect(backend.requests.count == 6)
    }

    /// No backend is known to be down yet, so a single request tries all of them.
    @Test func requestSurvivesMoreDeadBackendsThanItCanTrack() throws {
        let addresses = (0..<40).map { _ in freeAddress() }
        let gateway = try TestGateway(configuration(addresses))
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        #expect(gateway.wait { gateway.stats.queued == 1 })
        let backend = try TestBackend(named: "back", at: addresses[30])
        #expect(try client.readMessage().text == "back")
        #expect(backend.requests.count == 1)
    }

    @Test func queueIsBounded() throws {
        let address = freeAddress()
        let gateway = try TestGateway(configuration([address], limits: UpstreamConcurrencyLimits(queue: 1)))
        let waiting = try gateway.connect()
        try waiting.send(TestSocket.get)
        #expect(gateway.wait { gateway.stats.queued == 1 })
        let refused = try (0..<8).map { _ in try gateway.connect() }
        for client in refused { try client.send(TestSocket.get) }
        #expect(gateway.wait { gateway.stats.refused >= 7 }, "one may come while the first one tries")
        let backend = try TestBackend(named: "back", at: address)
        #expect(try waiting.readMessage().text == "back")
        #expect(refused.count { (try? $0.readMessage().status) == 503 } >= 7)
        #expect(backend.requests.count <= 2)
    }

    @Test(arguments: [UpstreamConcurrencyLimits(requests: 1), UpstreamConcurrencyLimits(requestsPerBackend: 1)])
    func concurrencyLimitsApplyWhenABackendRecovers(limits: UpstreamConcurrencyLimits) throws {
        var limits = limits
        limits.queueTimeout = .seconds(60)
        let address = freeAddress()
        let gateway = try TestGateway(configuration([address], limits: limits))
        let clients = try (0..<10).map { _ in try gateway.connect() }
        for client in clients { try client.send(TestSocket.get) }
        #expect(gateway.wait { gateway.stats.queued >= clients.count - 1 })
        let meter = ConcurrencyMeter()
        let backend = try TestBackend(at: address) { _ in
            meter.enter()
            sleep(for: .microseconds(500))
            meter.leave()
            return "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nback"
        }
        for client in clients { #expect(try client.readMessage().text == "back") }
        #expect(meter.peak == 1 && backend.requests.count == clients.count)
    }

    @Test func queuedRequestUsesTheCurrentRoutingTable() throws {
        let (old, new) = (freeAddress(), try TestBackend(named: "new"))
        let gateway = try TestGateway(configuration([old]))
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        #expect(gateway.wait { gateway.stats.queued == 1 })
        gateway.publish(configuration([new.address]))
        #expect(try client.readMessage().text == "new")
    }

    /// This happens when the only self-registered backend leaves before its successor registers.
    @Test func requestWaitsForReplacementOfTheLastBackend() throws {
        let (old, new) = (try TestBackend(named: "old"), try TestBackend(named: "new"))
        let gateway = try TestGateway(configuration([old.address]))
        let client = try gateway.connect()
        #expect(try client.get().text == "old")
        gateway.publish(configuration([]))
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        try client.send(TestSocket.get)
        #expect(gateway.wait { gateway.stats.queued == 1 })
        gateway.publish(configuration([new.address]))
        #expect(try client.readMessage().text == "new")

        let neverHadAny = try TestGateway(configuration([]))
        #expect(try neverHadAny.connect().get().status == 503)
        #expect(neverHadAny.stats.queueTimeouts == 0)
    }

    @Test func queuedRequestSkipsDisabledBackend() throws {
        let address = freeAddress()
        let gateway = try TestGateway(configuration([address]))
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        #expect(gateway.wait { gateway.stats.queued == 1 })
        gateway.publish(configuration([address])) { _ in false }
        #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
        let backend = try TestBackend(named: "disabled", at: address)
        #expect(try client.readMessage().status == 502)
        #expect(backend.connectionCount == 0)
    }

    @Test func expiredWaitForBackendGets502() throws {
        let address = freeAddress()
        var configuration = configuration([address])
        configuration.upstreams[0].retry.waitForBackend = .milliseconds(50)
        let gateway = try TestGateway(configuration)
        let client = try gateway.connect()
        for _ in 0..<3 { #expect(try client.get().status == 502) }
        #expect(gateway.stats.queued == 0)
        #expect(gateway.wait { gateway.pool.statistics.backendConnections == 0 })
    }
}
