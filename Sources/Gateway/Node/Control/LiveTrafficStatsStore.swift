import Admin
import Model
import Posix
import Synchronization

/// Stores this node's traffic statistics for the last second and the cluster's for the last hour. The control
/// thread writes them, and any thread may read them.
final class LiveTrafficStatsStore: Sendable {
    private struct State {
        var sampler = NodeTrafficIntervalMeter()
        var routeSampler = RouteTrafficIntervalMeter()
        var sample: NodeTrafficInterval?
        /// True until the newest traffic sample has been included in a status report to the other nodes.
        var isUnreported = false
        var document: LiveDocument?
        var history = TrafficHistory()
        var nextSample = Instant.zero
    }

    private static let interval = Nanoseconds.seconds(1)
    private let state = Lock(State())

    var sample: NodeTrafficInterval? { state.withLock { $0.sample } }
    /// The cluster's latest live statistics, or nil before the first sample.
    var document: LiveDocument? { state.withLock { $0.document } }
    var history: TrafficHistory { state.withLock { $0.history } }
    var nextDeadline: Instant { state.withLock { $0.nextSample } }

    /// Returns the newest traffic sample and marks it as reported to the peers. Returns nil if it has already been
    /// reported.
    func takeSample() -> NodeTrafficInterval? {
        state.withLock { state in
            defer { state.isUnreported = false }
            return state.isUnreported ? state.sample : nil
        }
    }

    /// Samples the proxy's counters and schedules the next sample. Returns true if there is a new sample.
    func update(_ proxy: ProxyStatistics, _ upstreams: [(name: String, stats: UpstreamStats)]) -> Bool {
        let now = Instant.now()
        return state.withLock { state in
            // Keep a fixed cadence, but do not catch up on samples that were missed while the thread was stalled.
            state.nextSample = max(state.nextSample, now - Self.interval) + Self.interval
            guard let sample = state.sampler.sample(proxy, upstreams, at: now) else { return false }
            state.sample = sample
            state.isUnreported = true
            return true
        }
    }

    /// Returns the traffic of the busiest routes, or nil if there is nothing new to report.
    func sampleRoutes(
        _ proxy: ProxyStatistics, _ totals: () -> RouteTrafficIntervalMeter.Reading
    ) -> RouteTrafficInterval? {
        state.withLock { $0.routeSampler.sample(proxy, totals, at: .now()) }
    }

    /// Stores the cluster's current traffic statistics and appends them to the history.
    func record(_ document: LiveDocument) {
        state.withLock { state in
            state.document = document
            state.history.append(document.point)
        }
    }
}
