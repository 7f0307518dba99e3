import Glibc
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Hedged requests through a real worker. Round robin starts with the first backend.
@Suite struct HedgeFlowTests {
    /// A backend that sends `response` once the test releases it, or closes the connection if `response` is nil.
    private func blockingBackend(_ response: String?) throws -> TestBackend {
        try TestBackend { socket, backend in
            while true {
                backend.record(try socket.readMessage())
                guard backend.waitForRelease(), let response else { return }
                try socket.send(response)
            }
        }
    }

    private static func ok(_ text: String) -> String {
        "HTTP/1.1 200 OK\r\nContent-Length: \(text.utf8.count)\r\n\r\n\(text)"
    }

    private func gateway(
        _ backends: [TestBackend], budget: RetryBudgetSettings = RetryBudgetSettings(),
        limits: UpstreamConcurrencyLimits = .standard,
        algorithm: BalancingAlgorithm = .roundRobin
    ) throws -> TestGateway {
        var configuration = TestGateway.configuration(backends.map(\.address))
        configuration.upstreams[0].retry = RetryPolicy(budget: budget, hedgeDelay: .milliseconds(20))
        configuration.upstreams[0].limits = limits
        configuration.upstreams[0].algorithm = algorithm
        return try TestGateway(configuration)
    }

    private func becomesIdle(_ gateway: TestGateway, _ backends: [TestBackend]) -> Bool {
        gateway.wait { backends.allSatisfy { gateway.activeRequests($0.address) == 0 } }
    }

    @Test(arguments: [BalancingAlgorithm.roundRobin, .peakEWMA])
    func hedgeWinsAgainstSlowBackend(algorithm: BalancingAlgorithm) throws {
        let slow = try blockingBackend(Self.ok("slow"))
        let healthy = try TestBackend(named: "well")
        let gateway = try gateway([slow, healthy], algorithm: algorithm)
        let client = try gateway.connect()
        #expect(
            gateway.wait { (try? client.get().text) == "well" && gateway.stats.hedgesWon > 0 },
            "with peak EWMA the first choice is random")
        #expect(gateway.stats.hedgesWon == 1)
        #expect(gateway.stats.retries == 0)
        #expect(becomesIdle(gateway, [slow, healthy]))
        let request = try #require(healthy.requests.last)
        #expect(gateway.wait { slow.requests.contains(request) }, "both got the same request")
        for _ in 0..<3 { #expect(try client.get().text == "well") }
        slow.release()
    }

    @Test func originalAttemptCanStillWin() throws {
        let (one, two) = (try blockingBackend(Self.ok("one")), try blockingBackend(Self.ok("two")))
        let gateway = try gateway([one, two])
        let client = try gateway.connect()
        try client.send("HEAD / HTTP/1.1\r\nHost: test\r\n\r\n")
        #expect(gateway.wait { two.requests.count == 1 })
        try client.send(TestSocket.get)
        one.release()
        #expect(try client.readMessage(hasBody: false)["Content-Length"] == "3")
        two.release()
        #expect(["one", "two"].contains(try client.readMessage().text))
        #expect(gateway.stats.hedges >= 1)
        #expect(becomesIdle(gateway, [one, two]))
    }

    @Test func doesNotHedgePostOrRequestWithBody() throws {
        let slow = try blockingBackend(Self.ok("late"))
        let healthy = try TestBackend(named: "well")
        let gateway = try gateway([slow, healthy])
        let poster = try gateway.connect()
        try poster.send("POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 0\r\n\r\n")
        #expect(gateway.wait { slow.requests.count == 1 })
        let withBody = try gateway.connect()
        try withBody.send("GET /body HTTP/1.1\r\nHost: test\r\nContent-Length: 2\r\n\r\nok")
        #expect(try withBody.readMessage().text == "well")
        let client = try gateway.connect()
        #expect(try client.get().text == "well")
        #expect(gateway.stats.hedges == 1, "the GET alone")
        #expect(healthy.requests.allSatisfy { $0.startLine.hasPrefix("GET ") })
        slow.release()
        #expect(try poster.readMessage().text == "late")
        #expect(becomesIdle(gateway, [slow, healthy]))
    }

    @Test func doesNotHedgeWithoutRetryBudget() throws {
        let slow = try blockingBackend(Self.ok("late"))
        let healthy = try TestBackend(named: "well")
        let gateway = try gateway([slow, healthy], budget: RetryBudgetSettings(percent: 0, minimumPerSecond: 0))
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        #expect(gateway.wait { gateway.stats.retriesRefused == 1 })
        slow.release()
        #expect(try client.readMessage().text == "late")
        #expect(gateway.stats.hedges == 0 && healthy.requests.isEmpty)
    }

    @Test func limitsCountBothAttempts() throws {
        let slow = try blockingBackend(Self.ok("late"))
        let healthy = try TestBackend(named: "well")
        let limited = try gateway([slow, healthy], limits: UpstreamConcurrencyLimits(requests: 2, queue: 1))
        let (first, second) = (try limited.connect(), try limited.connect())
        try first.send(TestSocket.get)
        #expect(try first.readMessage().text == "well")
        for client in [first, second] { #expect(try client.get().text == "well") }
        #expect(becomesIdle(limited, [slow, healthy]))
        #expect(limited.stats.queued == 0)
    }

    @Test func doesNotHedgeWhenUpstreamIsAtItsLimit() throws {
        let (slow, other) = (try blockingBackend(Self.ok("late")), try blockingBackend(Self.ok("other")))
        let healthy = try TestBackend(named: "well")
        var configuration = TestGateway.configuration([slow.address, healthy.address])
        configuration.upstreams[0].retry = RetryPolicy(hedgeDelay: .milliseconds(20))
        var unlimited = configuration.upstreams[0]
        configuration.upstreams[0].limits = UpstreamConcurrencyLimits(requests: 1)
        unlimited.name = "free"
        unlimited.backends = [other, healthy].map { Backend(address: $0.address) }
        configuration.upstreams.append(unlimited)
        configuration.routes.append(Route(path: "/free", upstream: "free"))
        let gateway = try TestGateway(configuration)
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        #expect(gateway.wait { slow.requests.count == 1 })
        #expect(try gateway.connect().get("/free").text == "well", "whose delay began later")
        slow.release()
        #expect(try client.readMessage().text == "late")
        #expect(gateway.stats.hedges == 0)
        other.release()
    }

    @Test func hedgeReplacesFailedOriginalAttempt() throws {
        let dying = try blockingBackend(nil)
        let healthy = try blockingBackend(Self.ok("well"))
        let gateway = try gateway([dying, healthy])
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        #expect(gateway.wait { healthy.requests.count == 1 })
        dying.release()
        #expect(gateway.wait { gateway.failures(dying.address) == 1 })
        healthy.release()
        #expect(try client.readMessage().text == "well")
        #expect(healthy.requests.count == 1 && gateway.stats.retries == 0)
        #expect(becomesIdle(gateway, [dying, healthy]))
    }

    @Test func discardsErrorResponseOfHedge() throws {
        let responses = [
            "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n",
            "HTTP/1.1 500 Internal Server Error\r\nContent-Length: 0\r\n\r\n", "nonsense\r\n\r\n",
        ]
        for response in responses {
            let slow = try blockingBackend(Self.ok("late"))
            let failing = try TestBackend { _ in response }
            let gateway = try gateway([slow, failing])
            let client = try gateway.connect()
            try client.send(TestSocket.get)
            #expect(gateway.wait { gateway.failures(failing.address) == 1 })
            slow.release()
            #expect(try client.readMessage().text == "late")
            #expect(gateway.stats.hedges == 1 && gateway.stats.hedgesWon == 0)
            #expect(becomesIdle(gateway, [slow, failing]))
        }
    }

    @Test func unreachableHedgeBackendDoesNotAffectTheRequest() throws {
        let slow = try blockingBackend(Self.ok("late"))
        let stopped = try TestBackend { _, _ in }
        stopped.stop()
        let gateway = try gateway([slow, stopped])
        let client = try gateway.connect()
        try client.send(TestSocket.get)
        #expect(gateway.wait { gateway.failures(stopped.address) == 1 })
        slow.release()
        #expect(try client.readMessage().text == "late")
        #expect(becomesIdle(gateway, [slow, stopped]))
    }

    @Test func clientDisconnectCancelsBothAttempts() throws {
        let (one, two) = (try blockingBackend(Self.ok("one")), try blockingBackend(Self.ok("two")))
        let gateway = try gateway([one, two])
        var client: TestSocket? = try gateway.connect()
        try client?.send(TestSocket.get)
        #expect(gateway.wait { two.requests.count == 1 })
        client?.resetOnClose()
        client = nil
        #expect(becomesIdle(gateway, [one, two]))
        #expect(gateway.wait { gateway.pool.statistics.backendConnections == 0 })
        one.release()
        two.release()
    }
}
