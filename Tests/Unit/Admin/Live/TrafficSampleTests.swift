import Admin
import Model
import Posix
import Raft
import Testing

@testable import GatewayTestKit

@Suite struct TrafficSampleTests {
    private static func counts(_ requests: UInt64, errors: UInt64, milliseconds: [UInt64] = []) -> UpstreamStats {
        var stats = UpstreamStats()
        stats.responses[1] = requests - errors
        stats.responses[4] = errors
        for duration in milliseconds { stats.durations.record(.milliseconds(duration)) }
        return stats
    }

    private static func statistics(requests: UInt64, active: Int = 0) -> ProxyStatistics {
        var statistics = ProxyStatistics()
        statistics.requests = requests
        statistics.activeRequests = active
        return statistics
    }

    @Test func sampleIsDeltaSincePreviousSample() throws {
        var sampler = NodeTrafficIntervalMeter()
        let start = Instant.zero + .seconds(10)
        let first = sampler.sample(
            Self.statistics(requests: 100), [("app", Self.counts(90, errors: 1, milliseconds: [5]))], at: start)
        #expect(first == nil)
        let second = sampler.sample(
            Self.statistics(requests: 130, active: 4),
            [("app", Self.counts(110, errors: 3, milliseconds: [5, 7])), ("new", Self.counts(2, errors: 0))],
            at: start + .seconds(2))
        let sample = try #require(second)
        #expect(sample.span == .seconds(2))
        #expect(sample.requests == 30 && sample.activeRequests == 4)
        #expect(sample.upstreams.map(\.name) == ["app", "new"])
        #expect(sample.upstreams.map(\.requests) == [20, 2])
        #expect(sample.upstreams[0].errors == 2)
        #expect(sample.upstreams[0].durations.total == 1)
    }

    /// The counters of a re-added upstream restart at zero, which must not look like a huge delta.
    @Test func readdedUpstreamCountsFromZero() throws {
        var sampler = NodeTrafficIntervalMeter()
        _ = sampler.sample(Self.statistics(requests: 1), [("app", Self.counts(50, errors: 5))], at: .zero)
        let second = sampler.sample(
            Self.statistics(requests: 4), [("app", Self.counts(3, errors: 1))], at: .zero + .seconds(1))
        let sample = try #require(second)
        #expect(sample.upstreams[0].requests == 3 && sample.upstreams[0].errors == 1)
    }

    static func sample(requests: UInt64, milliseconds: UInt64) -> NodeTrafficInterval {
        var durations = LatencyHistogram()
        for _ in 0..<requests { durations.record(.milliseconds(milliseconds)) }
        return NodeTrafficInterval(
            span: .seconds(2), requests: requests + 2, errors: 4, bytesReceived: 1000, bytesSent: 3000,
            activeRequests: 5, clientConnections: 6,
            upstreams: [
                .init(name: "app", requests: requests, errors: 4, retries: 1, durations: durations)
            ])
    }

    @Test func sampleSurvivesReportEncoding() throws {
        var report = Sample.report(.leader, pid: 1, applied: 1)
        report.sample = Self.sample(requests: 10, milliseconds: 3)
        #expect(try NodeReport(decoding: report.encoded()) == report)
    }

    @Test func rejectsSampleWithZeroSpan() throws {
        var report = Sample.report(.leader, pid: 1, applied: 1)
        report.sample = Self.sample(requests: 10, milliseconds: 3)
        report.sample?.span = .zero
        let bytes = report.encoded()
        #expect(throws: BinaryDecodingError.self) { try NodeReport(decoding: bytes) }
    }

    /// Rates are summed. Latency percentiles are computed over all requests, not averaged over nodes.
    @Test func documentAggregatesAllNodes() throws {
        var sources = Sample.sources()
        sources.localSample = Self.sample(requests: 90, milliseconds: 1)
        var report = Sample.report(.leader, pid: 1, applied: 17)
        report.sample = Self.sample(requests: 10, milliseconds: 100)
        sources.lastReports[NodeID(1)] = .init(report: report, at: sources.now)
        let document = sources.liveDocument(at: WallTime(millisecondsSince1970: 0))
        #expect(document.total.requestsPerSecond == 52)
        #expect(document.total.errorsPerSecond == 4)
        #expect(document.upstreams.map(\.rates.requestsPerSecond) == [50])
        #expect(try #require(document.total.p50Milliseconds) < 2)
        #expect(try #require(document.total.p90Milliseconds) < 2)
        #expect(try #require(document.total.p99Milliseconds) >= 100)
        #expect(document.nodes.map(\.known) == [true, true, false], "the third is dead")
        #expect(document.nodes[0].sentBytesPerSecond == 1500)
    }

    /// Only some reports carry a sample. A report without one keeps the previous sample until that expires.
    @Test func keepsSampleUntilItExpires() {
        var sources = Sample.sources()
        var report = Sample.report(.leader, pid: 1, applied: 17)
        report.sample = Self.sample(requests: 10, milliseconds: 100)
        let sampled = ClusterStatusInputs.LastReport(report: report, at: sources.now)
        report.sample = nil
        sources.now = sources.now + .seconds(2)
        sources.lastReports[NodeID(1)] = .init(report: report, at: sources.now, after: sampled)
        #expect(sources.liveDocument(at: .now()).nodes[0].known)
        sources.now = sources.now + .seconds(2)
        sources.lastReports[NodeID(1)] = .init(report: report, at: sources.now, after: sources.lastReports[NodeID(1)])
        #expect(!sources.liveDocument(at: .now()).nodes[0].known)
    }
}
