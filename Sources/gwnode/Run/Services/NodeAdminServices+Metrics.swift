import Gateway
import Posix
import Raft

extension NodeAdminServices {
    /// Returns this node's current metrics. No other node is contacted, so this works without a quorum.
    func metrics() -> NodeMetrics {
        let view = view.current
        var metrics = NodeMetrics(
            name: node.node.name, version: gwnodeVersion, status: sources(of: view, isStale: true), raft: view?.raft,
            proxy: statistics(), upstreams: serving.upstreamMeasures, backends: serving.backendCounts(at: .now()),
            syncs: raft.times.syncs.snapshot, roundTrips: raft.times.roundTrips,
            process: .current(startedAt: startedAt))
        metrics.certificates = serving.certificateEnds
        metrics.routes = serving.routeMeasures
        metrics.rateLimits = serving.limitRefusals
        return metrics
    }
}
