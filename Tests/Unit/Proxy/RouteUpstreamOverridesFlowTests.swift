import Glibc
import Model
import Posix
import Testing

@testable import GatewayTestKit

/// Routes that override settings of their upstream, and the state that they still share with it.
@Suite struct RouteUpstreamOverridesFlowTests {
    /// The route `/` uses the upstream's settings, and `/own` overrides them with `policy`.
    private func configuration(_ backends: [TestBackend], _ policy: RouteUpstreamOverrides) -> GatewayConfiguration {
        var configuration = TestGateway.configuration(backends.map(\.address))
        configuration.upstreams[0].ejection = EjectionPolicy(consecutiveFailures: 0)
        configuration.routes.append(Route(path: "/own", upstream: "main", policy: policy))
        return configuration
    }

    /// A backend that responds once the test releases it.
    private func blockingBackend() throws -> TestBackend {
        try TestBackend { socket, backend in
            while true {
                backend.record(try socket.readMessage())
                guard backend.waitForRelease() else { return }
                try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nlate")
            }
        }
    }

    @Test(arguments: [
        (RouteUpstreamOverrides.Timeouts(total: .milliseconds(100)), "longer than it may in all"),
        (RouteUpstreamOverrides.Timeouts(response: .milliseconds(100)), "did not respond in time"),
    ])
    func routeOverridesTotalAndResponseTimeouts(timeouts: RouteUpstreamOverrides.Timeouts, reason: String) throws {
        let slow = try blockingBackend()
        let gateway = try TestGateway(configuration([slow], RouteUpstreamOverrides(timeouts: timeouts)))
        let defaultRouteClient = try gateway.connect()
        try defaultRouteClient.send(TestSocket.get)
        #expect(gateway.wait { slow.requests.count == 1 })
        let response = try gateway.connect().get("/own")
        #expect(response.status == 504 && response.text.contains(reason) && !response.text.contains("main"))
        slow.release()
        #expect(try defaultRouteClient.readMessage().text == "late")
    }

    @Test func routeOverridesIdleTimeout() throws {
        let stalling = try TestBackend { socket, backend in
            _ = try socket.readMessage()
            try socket.send("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nla")
            guard backend.waitForRelease() else { return }
            try socket.send("te")
        }
        let gateway = try TestGateway(
            configuration([stalling], RouteUpstreamOverrides(timeouts: .init(idle: .milliseconds(50)))))
        let defaultRouteClient = try gateway.connect()
        try defaultRouteClient.send(TestSocket.get)
        #expect(throws: TestSocket.TransferError.self) { try gateway.connect().get("/own") }
        stalling.release()
        #expect(try defaultRouteClient.readMessage().text == "late")
    }

    @Test func routeOverridesRetries() throws {
        let failing = try TestBackend { _ in "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 4\r\n\r\nsick" }
        let healthy = try TestBackend(named: "well")
        for policy in [RouteUpstreamOverrides(retries: 0), RouteUpstreamOverrides(retry: .init(statuses: [502]))] {
            let gateway = try TestGateway(configuration([failing, healthy], policy))
            let client = try gateway.connect()
            for _ in 0..<4 { #expect(try client.get().text == "well") }
            #expect(Set(try (0..<2).map { _ in try client.get("/own").status }) == [200, 503])
        }
    }

    @Test func routeOverridesTryTimeout() throws {
        let slow = try blockingBackend()
        let healthy = try TestBackend(named: "well")
        let gateway = try TestGateway(
            configuration([slow, healthy], RouteUpstreamOverrides(retry: .init(tryTimeout: .milliseconds(50)))))
        let client = try gateway.connect()
        for _ in 0..<2 { #expect(try client.get("/own").text == "well") }
        #expect(gateway.wait { slow.requests.count == 2 }, "each retry is a step of round robin")
        #expect(gateway.stats.retries == 2, "counted for the upstream")
        slow.release()
    }

    @Test func routeSharesTheUpstreamsConcurrencyLimits() throws {
        let slow = try blockingBackend()
        var configuration = configuration([slow], RouteUpstreamOverrides(retries: 1))
        configuration.upstreams[0].limits = UpstreamConcurrencyLimits(requests: 1, queue: 0)
        let gateway = try TestGateway(configuration)
        let first = try gateway.connect()
        try first.send(TestSocket.get)
        #expect(gateway.wait { slow.requests.count == 1 })
        #expect(try gateway.connect().get("/own").status == 503)
        slow.release()
        #expect(try first.readMessage().text == "late")
        #expect(gateway.wait { gateway.stats.responseCount == 2 })
    }
}
