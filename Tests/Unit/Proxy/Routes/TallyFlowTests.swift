import HTTP
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// What workers count for health, metrics and the live data.
@Suite struct TallyFlowTests {
    /// Sends one more request on the same connection first, which shows that all earlier ones have been counted.
    private func tallies(_ harness: RouteHarness) throws -> RequestTallies {
        #expect(try harness.request("/nowhere").status == 404)
        return harness.gateway.registry.resolve(harness.gateway.pool.drainTallies())
    }

    @Test func refusalsAreNotRequestsOfTheUpstream() throws {
        let harness = try RouteHarness(
            file: "{ name: 'api', path: '/api', upstream: 'main', deny: ['10.0.0.9'] }", status: 404)
        for client in [9, 9, 1] { _ = try harness.request("/api", fields: ["X-Forwarded-For: 10.0.0.\(client)"]) }
        let tallies = try tallies(harness)
        #expect(tallies.failures.isEmpty && tallies.routeErrors.count == 2)
        #expect(tallies.routeErrors[.init(route: "api", status: 403, reason: .addressRefused)] == 2)
        #expect(tallies.routeErrors[.init(route: "api", status: 404, reason: nil)] == 1)
        #expect(harness.gateway.stats.responses[3] == 1 && harness.gateway.stats.localResponses[3] == 2)
        #expect(harness.gateway.registry.served(route: "api")?.count == 1)
        let statistics = harness.gateway.pool.statistics
        #expect(statistics.statusCodes == [403: 2, 404: 2])
        #expect(statistics.failureReasons[RequestFailureReason.addressRefused.rawValue] == 2)
    }

    @Test func failuresNameRouteUpstreamAndClientEvenWithManyClients() throws {
        let harness = try RouteHarness(file: "{ name: 'api', path: '/api', upstream: 'main' }", status: 500)
        for client in 0..<520 {
            _ = try harness.request("/api", fields: ["X-Forwarded-For: 10.0.\(client / 200).\(client % 200)"])
        }
        let failures = try tallies(harness).failures
        #expect(failures.allSatisfy { $0.route == "api" && $0.upstream == "main" && $0.cause == .status(500) })
        #expect(failures.count == 513 && failures.filter { $0.client == nil }.map(\.count) == [8])
        #expect(harness.gateway.registry.served(upstream: "main")?.count == 0)
        #expect(try tallies(harness).failures.isEmpty)
    }

    @Test func remembersTheLastTwoServedClients() throws {
        let harness = try RouteHarness(file: "{ path: '/api', upstream: 'main' }")
        for client in [1, 2, 3, 3] { _ = try harness.request("/api", fields: ["X-Forwarded-For: 10.0.0.\(client)"]) }
        _ = try tallies(harness)
        let served = harness.gateway.registry.served(upstream: "main") ?? ServedRequests()
        let expected = [3, 2].map { ClientFingerprint(IPAddress("10.0.0.\($0)")!, consumerHash: nil) }
        #expect(served.count == 4 && served.lastClients.map(\.client) == expected)
    }

    @Test func countsByConsumer() throws {
        let harness = try RouteHarness(file: "{ path: '/api', upstream: 'main' }")
        var configuration = TestGateway.configuration([harness.backend.address])
        configuration.routes = try RouteFile.read("{ path: '/api', upstream: '127.0.0.1:1', auth: ['key'] }", "").routes
        configuration.routes[0].action = .upstream("main")
        let key = PlaintextAPIKey.random()
        let consumers = APIConsumers.after([("shop", .put(groups: [])), ("shop", .add(key))])
        harness.gateway.publish(configuration, consumers: APIConsumerDirectory(consumers))
        try harness.gateway.poll { try harness.request("/api").status == 401 }
        for _ in 0..<3 { #expect(try harness.request("/api", fields: ["apikey: \(key.text)"]).status == 200) }
        let counted = try tallies(harness).consumers
        #expect(counted.map { "\($0.name) \($0.isStored) \($0.statusClass) \($0.count)" } == ["shop true 2 3"])
    }
}
