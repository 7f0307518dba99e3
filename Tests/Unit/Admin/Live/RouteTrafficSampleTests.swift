import Admin
import Model
import Posix
import Raft
import Testing

@testable import GatewayTestKit

@Suite struct RouteTrafficSampleTests {
    private static func routeStats(_ requests: UInt64, errors: UInt64 = 0) -> RouteTotals {
        var totals = RouteTotals()
        (totals.responses, totals.serverErrors, totals.duration) = (requests, errors, .milliseconds(3 * requests))
        return totals
    }

    private static func statistics(requests: UInt64, active: Int = 0) -> ProxyStatistics {
        var statistics = ProxyStatistics()
        statistics.requests = requests
        statistics.activeRequests = active
        return statistics
    }

    @Test func sortsByTrafficAndOmitsIdleRoutes() {
        var sampler = RouteTrafficIntervalMeter()
        let before = [("a", Self.routeStats(5)), ("b", Self.routeStats(7)), ("idle", Self.routeStats(9))]
        let first = sampler.sample(Self.statistics(requests: 21), { before }, at: .zero + .seconds(1))
        #expect(first == RouteTrafficInterval())
        // Route "b" was removed and added again, so its counters restarted.
        let after = [("a", Self.routeStats(25, errors: 2)), ("b", Self.routeStats(6)), ("idle", Self.routeStats(9))]
        let traffic = sampler.sample(Self.statistics(requests: 50), { after }, at: .zero + .seconds(3))
        #expect(
            traffic
                == RouteTrafficInterval(
                    span: .seconds(2),
                    routes: [
                        .init(label: "a", requests: 20, errors: 2, duration: .milliseconds(60)),
                        .init(label: "b", requests: 6, errors: 0, duration: .milliseconds(18)),
                    ]))
    }

    @Test func readsCountersOnlyAfterTraffic() {
        var sampler = RouteTrafficIntervalMeter()
        var reads = 0
        func sample(_ requests: UInt64, active: Int, at second: UInt64) -> RouteTrafficInterval? {
            sampler.sample(
                Self.statistics(requests: requests, active: active),
                {
                    reads += 1
                    return [("a", Self.routeStats(requests))]
                }, at: .zero + .seconds(second))
        }
        _ = sample(4, active: 1, at: 1)
        // The last active request finishes, although no new one has started.
        _ = sample(4, active: 0, at: 2)
        #expect(reads == 2)
        #expect(sample(4, active: 0, at: 3) == RouteTrafficInterval())
        #expect(reads == 2)
        #expect(sample(5, active: 0, at: 4)?.routes.map(\.requests) == [1])
    }

    @Test func samplesLessOftenWithManyRoutes() {
        var sampler = RouteTrafficIntervalMeter()
        let routes = (0..<5000).map { ("\($0)", Self.routeStats(1)) }
        let samples = [0, 4, 5].map { second in
            sampler.sample(Self.statistics(requests: second), { routes }, at: .zero + .seconds(second))
        }
        #expect(samples.map { $0 != nil } == [true, false, true])
    }

    @Test func documentAggregatesAllNodes() throws {
        var sources = Sample.sources()
        sources.localVitals.routes = RouteTrafficInterval(
            span: .seconds(2), routes: [.init(label: "a", requests: 20, errors: 4, duration: .milliseconds(40))])
        var other = NodeVitals(pid: 101)
        other.routes = RouteTrafficInterval(
            routes: [
                .init(label: "b", requests: 50, errors: 0, duration: .milliseconds(50)),
                .init(label: "a", requests: 30, errors: 0, duration: .milliseconds(180)),
            ])
        #expect(try NodeVitals(decoding: other.encoded()) == other)
        sources.lastReports[NodeID(1)]?.vitals = other
        let routes = sources.liveDocument(at: .now()).routes
        #expect(routes.map(\.name) == ["b", "a"])
        #expect(routes.map(\.requestsPerSecond) == [50, 40])
        #expect(routes.map(\.errorsPerSecond) == [0, 2])
        #expect(routes.map(\.meanMilliseconds) == [1, 5])
    }

    @Test func keepsTheBusiestRoutesWhenTheirOrderChanges() {
        var sampler = RouteTrafficIntervalMeter()
        let before = (UInt64(0)..<100).map { ("\($0)", Self.routeStats(1000 - $0)) }
        let after = (UInt64(0)..<100).map { ("\($0 * 37 % 100)", Self.routeStats(1000)) }
        _ = sampler.sample(Self.statistics(requests: 1), { before }, at: .zero + .seconds(1))
        let traffic = sampler.sample(Self.statistics(requests: 2), { after }, at: .zero + .seconds(2))
        let expected: [String] = (76..<100).reversed().map { "\($0)" }
        #expect(traffic?.routes.map(\.label) == expected)
    }
}
