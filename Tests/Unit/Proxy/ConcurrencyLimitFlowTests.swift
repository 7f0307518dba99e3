import Model
import Posix
import Proxy
import Synchronization
import Testing

@testable import GatewayTestKit

/// Upstreams with a limit on concurrent requests.
@Suite struct ConcurrencyLimitFlowTests {
    private static let ok = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"

    private func gateway(_ backends: [TestBackend], _ limits: UpstreamConcurrencyLimits, workers: Int = 1) throws
        -> TestGateway
    {
        var configuration = TestGateway.configuration(backends.map(\.address))
        configuration.upstreams[0].limits = limits
        return try TestGateway(configuration, options: DataPlaneOptions(workers: workers, limits: TestGateway.limits))
    }

    /// A backend that responds once the test releases it.
    private func blockingBackend() throws -> TestBackend {
        try TestBackend { socket, backend in
            while true {
                backend.record(try socket.readMessage())
                guard backend.waitForRelease() else { return }
                try socket.send(Self.ok)
            }
        }
    }

    @Test(arguments: [
        UpstreamConcurrencyLimits(requests: 2, queue: 1), UpstreamConcurrencyLimits(requestsPerBackend: 2, queue: 1),
    ])
    func queuesAtTheLimitAndRejectsWhenQueueIsFull(limits: UpstreamConcurrencyLimits) throws {
        var limits = limits
        limits.queueTimeout = .seconds(60)
        let backend = try blockingBackend()
        let gateway = try gateway([backend], limits)
        let clients = try (0..<3).map { _ in try gateway.connect() }
        for client in clients { try client.send(TestSocket.get) }
        #expect(gateway.wait { backend.requests.count == 2 && gateway.stats.queued == 1 })
        let queue = gateway.registry.queue(of: Upstream(name: "main", backends: [], limits: limits))
        #expect(queue == UpstreamQueueStatus(upstream: "main", waiting: 1, isUpstreamFull: limits.requests != nil))
        let refused = try gateway.connect().get()
        #expect(refused.status == 503 && refused["retry-after"] == "1")
        #expect(refused.text.contains("too many requests wait already") && !refused.text.contains("main"))
        backend.release()
        for client in clients { #expect(try client.readMessage().text == "ok") }
        #expect(gateway.stats.refused == 1 && gateway.stats.queued == 0)
        #expect(gateway.wait { gateway.activeRequests(backend.address) == 0 })
    }

    @Test func queueTimeoutGets503() throws {
        let backend = try blockingBackend()
        let gateway = try gateway([backend], UpstreamConcurrencyLimits(requests: 1, queueTimeout: .milliseconds(50)))
        let first = try gateway.connect()
        try first.send(TestSocket.get)
        #expect(gateway.wait { backend.requests.count == 1 })
        let second = try gateway.connect()
        let response = try second.get()
        #expect(response.status == 503 && response["retry-after"] == "1")
        backend.release()
        #expect(try first.readMessage().text == "ok")
        #expect(try second.get().text == "ok", "there is room again")
        #expect(gateway.stats.queueTimeouts == 1)
    }

    @Test func disconnectFreesItsQueueEntry() throws {
        let backend = try blockingBackend()
        let gateway = try gateway(
            [backend], UpstreamConcurrencyLimits(requests: 1, queue: 1, queueTimeout: .seconds(60)))
        let first = try gateway.connect()
        try first.send(TestSocket.get)
        #expect(gateway.wait { backend.requests.count == 1 })
        do {
            let impatient = try gateway.connect()
            try impatient.send(TestSocket.get)
            #expect(gateway.wait { gateway.stats.queued == 1 })
            impatient.resetOnClose()
        }
        #expect(gateway.wait { gateway.stats.queued == 0 })
        let next = try gateway.connect()
        try next.send(TestSocket.get)
        #expect(gateway.wait { gateway.stats.queued == 1 })
        backend.release()
        #expect(try first.readMessage().text == "ok")
        #expect(try next.readMessage().text == "ok")
    }

    @Test func skipsFullBackendInsteadOfQueueing() throws {
        let full = try blockingBackend()
        let other = try TestBackend(named: "other")
        let gateway = try gateway([full, other], UpstreamConcurrencyLimits(requestsPerBackend: 1, queue: 0))
        let first = try gateway.connect()
        try first.send(TestSocket.get)
        #expect(gateway.wait { full.requests.count == 1 })
        let client = try gateway.connect()
        for _ in 0..<10 { #expect(try client.get().text == "other") }
        full.release()
        #expect(try first.readMessage().text == "ok")
    }

    @Test func neverExceedsTheLimitAndServesEveryRequest() throws {
        let meter = ConcurrencyMeter()
        let backends = try (0..<2).map { _ in
            try TestBackend { socket, _ in
                while true {
                    _ = try socket.readMessage()
                    meter.enter()
                    sleep(for: .microseconds(500))
                    meter.leave()
                    try socket.send(Self.ok)
                }
            }
        }
        let gateway = try gateway(
            backends, UpstreamConcurrencyLimits(requests: 3, requestsPerBackend: 2, queueTimeout: .seconds(60)),
            workers: 2)
        let threads = try (0..<12).map { _ in
            let client = try gateway.connect()
            return try Thread(name: "client") {
                for _ in 0..<50 where (try? client.get().text) == "ok" { meter.recordResponse() }
            }
        }
        for thread in threads { thread.join() }
        #expect(meter.responseCount == 600)
        #expect(meter.peak <= 3, "\(meter.peak) at a time")
        #expect(gateway.stats.queued == 0)
        #expect(gateway.wait { backends.allSatisfy { gateway.activeRequests($0.address) == 0 } })
    }
}

/// Tracks the peak number of concurrent requests at the backends.
final class ConcurrencyMeter: Sendable {
    private let state = Lock((now: 0, most: 0, answers: 0))

    func enter() {
        state.withLock { state in
            state.now += 1
            state.most = max(state.most, state.now)
        }
    }

    func leave() { state.withLock { $0.now -= 1 } }

    func recordResponse() { state.withLock { $0.answers += 1 } }

    var peak: Int { state.withLock { $0.most } }
    var responseCount: Int { state.withLock { $0.answers } }
}
