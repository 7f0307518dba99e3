import Admin
import Glibc
import Model
import Posix
import Proxy
import Raft
import State

/// Builds the cluster status, the metrics and the live statistics from this node's view.
struct NodeStatusReporter: Sendable {
    /// The timeout for confirming the status with a quorum. It is well above the duration of an election, so a request
    /// made during an election succeeds afterwards.
    private static let statusTimeout = Nanoseconds.milliseconds(500)
    /// This leaves time for the response, for which `gwnode status` waits 2 s.
    private static let slowStatusTimeout: Nanoseconds = .milliseconds(1500)

    private let context: NodeContext
    private let liveStats = LiveTrafficStatsStore()
    private let traffic: TrafficMonitor
    private let startedAt = WallTime.now()
    /// The time at which this node first saw each of the current problems.
    private let problemStartTimes = ProblemStartTimeTracker()
    private let gatewayFile: UnappliedConfigEditDetector?

    private var node: NodeConfiguration { context.configuration }
    private var view: SharedClusterStateView { context.view }
    private var dataPlane: DataPlaneState { context.dataPlane }

    init(_ context: NodeContext) {
        self.context = context
        traffic = TrafficMonitor(context.workers, context.dataPlane)
        gatewayFile = FileDeadline.enforce { UnappliedConfigEditDetector(path: context.configuration.gatewayFile) }
    }

    /// The time at which `updateLive` must run again.
    var nextDeadline: Instant { liveStats.nextDeadline }

    func takeSample() -> NodeTrafficInterval? { liveStats.takeSample() }

    func describeNode() -> NodeDocument {
        NodeDocument(
            id: node.node.id.number, name: node.node.name, cluster: node.cluster, pid: getpid(),
            version: gwnodeVersion, startedAt: startedAt.description)
    }

    /// Completes with the cluster status. If a quorum cannot confirm a linearizable read, the status has `quorum` false
    /// and `stale` true.
    func status(_ consistency: ReadConsistency, _ completion: @escaping AdminCompletion<StatusDocument>) {
        switch consistency {
        case .stale: completion(.success(document(isStale: true)))
        case .linearizable:
            guard view.current?.raft.hasQuorum == true else { return completion(.success(unconfirmedStatus())) }
            let isLeaseLong = view.current?.raft.promisedUntil != nil
            context.raft.readBarrier(
                timeout: isLeaseLong ? Self.slowStatusTimeout : Self.statusTimeout
            ) { result in
                // The read barrier completes before the consensus thread publishes the resulting cluster view, so build
                // the status only after one more iteration of that thread's loop.
                if case .success = result,
                    context.raft.perform({ _ in context.complete(completion) { .success(document(isStale: false)) } })
                {
                    return
                }
                context.complete(completion) { .success(unconfirmedStatus()) }
            }
        }
    }

    private func unconfirmedStatus() -> StatusDocument {
        var sources = sources(of: view.current, isStale: true)
        sources.hasQuorum = false
        return sources.document()
    }

    private func document(isStale: Bool) -> StatusDocument {
        sources(of: view.current, isStale: isStale).document()
    }

    /// Collects this node's current data for the status and for metrics. The local health state of each backend is
    /// omitted unless `includesLocalBackends` is set.
    func sources(of view: ClusterStateView?, isStale: Bool, includesLocalBackends: Bool = true) -> ClusterStatusInputs {
        let now = Instant.now()
        var sources = ClusterStatusInputs(
            cluster: node.cluster, now: now, node: node.node.id, directory: MemberDirectory(of: view, node),
            leader: view?.raft.leader, hasQuorum: view?.raft.hasQuorum ?? false, isStale: isStale,
            localReport: NodeReport(of: view, dataPlane: dataPlane), localSample: liveStats.sample,
            localVitals: dataPlane.vitals.current,
            lastReports: view?.lastReports ?? [:], connected: view?.connected ?? [],
            state: view?.displayed.state ?? ClusterState(),
            configuration: dataPlane.configuration,
            localBackends: includesLocalBackends ? dataPlane.localBackends(at: now) : [:])
        sources.problemStartTimes = problemStartTimes
        sources.isDemo = DemoEnvironment.isSet
        sources.interimCertificateExpiries = dataPlane.withState { $0.interimCertificateExpiries }
        sources.refusedPeers = (context.raft.status?.peers ?? []).filter {
            $0.isRolledBack || $0.isOutdated || $0.refusal != nil && $0.isHeard(at: now)
        }
        .map(\.id)
        return sources
    }

    /// Returns this node's current metrics. No other node is contacted, so this works without a quorum.
    func metrics() -> NodeMetrics {
        let view = view.current
        var metrics = NodeMetrics(
            name: node.node.name, version: gwnodeVersion, status: sources(of: view, isStale: true), raft: view?.raft,
            proxy: context.workers.statistics, upstreams: dataPlane.upstreamStats,
            backends: dataPlane.backendCounts(at: .now()),
            fsyncDurations: context.raft.latencies.syncs.snapshot,
            heartbeatRoundTrips: context.raft.latencies.roundTrips,
            process: .current(startedAt: startedAt))
        metrics.certificates = dataPlane.certificateExpiries
        metrics.revocationListUpdates = dataPlane.withState { $0.revocationListUpdates }
        metrics.totals = traffic.totals
        metrics.failing = traffic.failing
        metrics.routes = dataPlane.routeStats
        metrics.tcpListeners = dataPlane.tcpListenerStats
        metrics.rateLimits = dataPlane.limitRefusals
        metrics.crashes = context.crashes.reports
        return metrics
    }

    /// Returns the data for the admin API's live stream. It is built from local state, without contacting other nodes.
    func live() -> EventStreamClusterSnapshot {
        let view = view.current
        let sources = sources(of: view, isStale: true)
        let history = liveStats.history
        var snapshot = EventStreamClusterSnapshot(
            node: describeNode(), status: sources.document(),
            live: liveStats.document ?? sources.liveDocument(at: .now()),
            history: history.recent,
            journal: view?.state.journal.including(context.problems.localEvents) ?? ClusterEventJournal())
        snapshot.hour = history.hour
        return snapshot
    }

    /// Samples the live statistics if a sample is due. Call on the control thread after every event and periodically.
    ///
    /// - Returns: True if a sample was taken.
    func updateLive() -> Bool {
        guard Instant.now() >= liveStats.nextDeadline else { return false }
        let (proxy, upstreams) = (context.workers.statistics, dataPlane.upstreamStats)
        traffic.update(proxy, upstreams, cluster: view.current?.state ?? ClusterState())
        guard liveStats.update(proxy, upstreams) else { return false }
        if let routes = liveStats.sampleRoutes(proxy, { dataPlane.routeTotals }) {
            dataPlane.vitals.update { $0.routes = routes }
        }
        let busyKeys = context.limits.limiter.busyKeys.report(at: .now())
        dataPlane.vitals.update { $0.busyKeys = busyKeys }
        let tcpConnections = dataPlane.tcpListenerStats.map {
            OpenTCPConnections(listener: $0.name, count: $0.stats.open)
        }
        dataPlane.vitals.update { $0.tcpConnections = tcpConnections }
        compareGatewayFile()
        let sources = sources(of: view.current, isStale: true, includesLocalBackends: false)
        liveStats.record(sources.liveDocument(at: .now()))
        return true
    }

    /// Checks whether the gateway file on disk has edits that were never applied.
    private func compareGatewayFile() {
        guard let gatewayFile, let view = view.current, view.raft.hasQuorum, let record = view.state.configuration
        else {
            return
        }
        gatewayFile.compare(with: record, dataPlane.vitals)
    }
}
