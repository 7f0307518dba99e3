import Admin
import FoundationEssentials
import HTTP
import Model
import Posix
import Raft
import State
import Testing

@testable import GatewayTestKit

@Suite struct TrafficBreakdownTests {
    private static let backend = BackendKey(upstream: "app", address: SocketAddress("10.0.0.1:80")!)

    private static func consumer(_ name: String, isStored: Bool = true, statusClass: Int = 2, count: Int = 1)
        -> RequestTallies.ConsumerRequests
    {
        .init(name: name, isStored: isStored, statusClass: statusClass, isRefused: statusClass == 4, count: count)
    }

    /// Two seconds with 20 responses of 200 and 60 of 429.
    private static func breakdown(consumers: [RequestTallies.ConsumerRequests], backends: [BackendKey] = [backend])
        -> TrafficBreakdown
    {
        var (meter, proxy, tallies) = (TrafficBreakdownMeter(), ProxyStatistics(), RequestTallies())
        _ = meter.sample(.init(proxy), tallies, failing: [], at: .zero + .seconds(1))
        (proxy.statusCodes, proxy.responses, proxy.cacheHits) = ([200: 20, 429: 60], [0, 20, 0, 60, 0], 4)
        proxy.failureReasons[RequestFailureReason.rateLimited.rawValue] = 60
        tallies.routeErrors[.init(route: "api", status: 429, reason: .rateLimited)] = 50
        tallies.routeErrors[.init(route: "shop", status: 429, reason: .rateLimited)] = 10
        tallies.consumers = consumers
        var reading = TrafficBreakdownMeter.Reading(proxy)
        for backend in backends { reading.backends[backend] = (16, 2) }
        return meter.sample(reading, tallies, failing: [], at: .zero + .seconds(3))
    }

    private static func sample(requests: UInt64, errors: UInt64 = 0) -> NodeTrafficInterval {
        NodeTrafficInterval(
            span: .seconds(1), requests: requests, errors: errors, bytesReceived: 0, bytesSent: 0, activeRequests: 0,
            clientConnections: 0, upstreams: [])
    }

    private static func sources(local: NodeTrafficInterval, leader: NodeTrafficInterval) -> ClusterStatusInputs {
        var sources = Sample.sources()
        let now = sources.now
        sources.localSample = local
        sources.lastReports[NodeID(1)]?.sample = leader
        sources.lastReports[NodeID(1)]?.sampledAt = now
        return sources
    }

    @Test func sumsTheNodes() throws {
        var sources = Self.sources(local: Self.sample(requests: 40), leader: Self.sample(requests: 40))
        var report = NodeVitals(pid: 101)
        report.traffic = Self.breakdown(consumers: [
            Self.consumer("shop", count: 20), Self.consumer("shop", statusClass: 4, count: 60),
        ])
        sources.localVitals.traffic = report.traffic
        sources.lastReports[NodeID(1)]?.vitals = try NodeVitals(decoding: report.encoded())
        let live = sources.liveDocument(at: .now())
        #expect(live.total.refusedPerSecond == 60 && live.total.responsesPerSecond == 80)
        #expect(live.statuses?.map(\.status) == [429, 200])
        let reason = try #require(live.reasons?.first)
        #expect([reason.reason, reason.kind, reason.route] == ["rate-limited", "refused", "api"])
        #expect(live.consumers?.map(\.requestsPerSecond) == [80] && live.consumers?.map(\.refusedPerSecond) == [60])
        #expect(live.backends?.map(\.requests) == [32] && live.backends?.map(\.failuresPerSecond) == [2])
        #expect(live.cache?.hitsPerSecond == 4)
    }

    @Test func errorsNeverExceedResponses() {
        let sources = Self.sources(local: Self.sample(requests: 1, errors: 100), leader: Self.sample(requests: 0))
        #expect(sources.liveDocument(at: .now()).total.responsesPerSecond == 100)
    }

    @Test func totalBridgesAFailover() {
        var sources = Self.sources(local: Self.sample(requests: 0), leader: Self.sample(requests: 500))
        sources.connected = []
        #expect(sources.liveDocument(at: .now()).total.requestsPerSecond == 500)
        sources.localSample = Self.sample(requests: 510)
        #expect(sources.liveDocument(at: .now()).total.requestsPerSecond == 510)
        (sources.localSample, sources.now) = (Self.sample(requests: 0), sources.now + .seconds(3))
        #expect(sources.liveDocument(at: .now()).total.requestsPerSecond == 0)
    }

    @Test func longNamesFitIntoAReportAndDamageIsSurvived() throws {
        let names = (0..<100).map { "\($0)" + String(repeating: "é", count: 300) }
        var report = NodeVitals(pid: 1)
        report.traffic = Self.breakdown(
            consumers: names.map { Self.consumer($0) },
            backends: names.map { BackendKey(upstream: $0, address: Self.backend.address) })
        let bytes = report.encoded()
        let decoded = try NodeVitals(decoding: bytes).traffic
        #expect(decoded.consumers.count == 24 && decoded.backends.count == 64)
        var (random, sources) = (RandomSource(seed: 1), Sample.sources())
        sources.localSample = Self.sample(requests: 1)
        for _ in 0..<100 {
            var damaged = bytes
            damaged[Int(random.below(250))] = .random(in: 0 ... .max, using: &random)
            guard let report = try? NodeVitals(decoding: damaged) else { continue }
            sources.localVitals = report
            _ = try JSONEncoder().encode(sources.liveDocument(at: .now()))
        }
    }

    @Test func keepsAnHourOfMeans() {
        var history = TrafficHistory()
        var point = Sample.sources().liveDocument(at: .now()).point
        for second in 0..<3700 {
            point.rates.requestsPerSecond = Double(second)
            history.append(point)
        }
        #expect(history.recent.count == 300 && history.hour.count == 360)
        #expect(history.hour.first?.rates.requestsPerSecond == 104.5)
    }

    @Test func boundsConsumerLabels() {
        var (totals, tallies) = (TrafficTotals(), RequestTallies())
        tallies.consumers = [Self.consumer("ann@example.org", isStored: false)]
        tallies.consumers += (0..<1100).map { Self.consumer("c\($0)") }
        totals.add(tallies, at: .zero + .seconds(1))
        var metrics = Sample.metrics()
        metrics.totals = totals
        let lines = Set(metrics.text.utf8.split(separator: 10).map { String(decoding: $0, as: UTF8.self) })
        #expect(lines.contains(#"gwnode_consumer_responses_total{consumer="(other)",class="2xx"} 101"#))
        #expect(lines.contains(#"gwnode_consumer_responses_total{consumer="(external)",class="2xx"} 1"#))
        tallies.consumers = [Self.consumer("late")]
        totals.add(tallies, at: .zero + .seconds(4000))
        #expect(Array(totals.consumers.keys) == ["late"], "idle consumers make room")
    }

    @Test func eventsNameNodesAndRepeatingSubjects() {
        let events = EventsDocument(Sample.sources().state.journal, after: 0, names: [:]).events
        #expect(events.map(\.subject) == [nil, "backend app 10.0.0.2:80"])
        #expect(ClusterEvent.memberDrained(NodeID(2), author: "ann").text { "gw\($0)" } == "gw2 drained by ann")
    }

    @Test func escapesLabelsByBytes() {
        var page = PrometheusTextWriter()
        page.family("a", .gauge, "b", [.init(1, ("l", "\"\u{301}\r\n"))])
        #expect(Array(page.text.utf8.suffix(16)) == Array("{l=\"\\\"\u{301}\r\\n\"} 1\n".utf8))
    }

    @Test func troubleshootingPageHasEveryReason() throws {
        let root = #filePath.split(separator: "/").dropLast(5).joined(separator: "/")
        let page = try String(contentsOfFile: "/\(root)/docs/operate/troubleshooting.md", encoding: .utf8)
        let listed = page.split(separator: "\n").filter { $0.hasPrefix("| `") }.map { $0.split(separator: "`")[1] }
        #expect(Set(listed.map(String.init)) == Set(RequestFailureReason.allCases.map { "\($0.name)" }))
    }
}
