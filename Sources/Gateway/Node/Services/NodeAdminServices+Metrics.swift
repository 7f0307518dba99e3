import Admin
import Model
import Posix
import Raft

extension NodeAdminServices {
    /// Returns this node's current metrics. No other node is contacted, so this works without a quorum.
    func metrics() -> NodeMetrics {
        let view = view.current
        var metrics = NodeMetrics(
            name: node.node.name, version: gwnodeVersion, status: sources(of: view, isStale: true), raft: view?.raft,
            proxy: statistics(), upstreams: dataPlane.upstreamStats, backends: dataPlane.backendCounts(at: .now()),
            fsyncDurations: raft.latencies.syncs.snapshot, heartbeatRoundTrips: raft.latencies.roundTrips,
            process: .current(startedAt: startedAt))
        metrics.certificates = dataPlane.certificateExpiries
        metrics.totals = traffic.totals
        metrics.failing = traffic.failing
        metrics.routes = dataPlane.routeStats
        metrics.tcpListeners = dataPlane.tcpListenerStats
        metrics.rateLimits = dataPlane.limitRefusals
        return metrics
    }
}
