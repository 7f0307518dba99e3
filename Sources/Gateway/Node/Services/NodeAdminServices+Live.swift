import Admin
import Model
import Posix
import Proxy
import State

extension NodeAdminServices {
    /// Returns the data for the admin API's live stream. It is built from local state, without contacting other nodes.
    func live() -> EventStreamClusterSnapshot {
        let view = view.current
        let sources = sources(of: view, isStale: true)
        let history = liveStats.history
        var snapshot = EventStreamClusterSnapshot(
            node: describe(), status: sources.document(), live: liveStats.document ?? sources.liveDocument(at: .now()),
            history: history.recent, journal: view?.state.journal ?? ClusterEventJournal())
        snapshot.hour = history.hour
        return snapshot
    }

    /// Samples the live statistics if a sample is due. Call on the control thread after every event and periodically.
    ///
    /// - Parameter hasChanges: Whether anything other than the time has changed since the last call.
    /// - Returns: True if a sample was taken.
    func updateLive(hasChanges: Bool) -> Bool {
        if hasChanges { liveStats.scheduleProblemCheck() }
        guard Instant.now() >= liveStats.nextDeadline else { return false }
        let (proxy, upstreams) = (statistics(), dataPlane.upstreamStats)
        traffic.update(proxy, upstreams, revision: view.current?.state.revision.number ?? 0)
        guard liveStats.update(proxy, upstreams) else { return false }
        if let routes = liveStats.sampleRoutes(proxy, { dataPlane.routeStats }) {
            dataPlane.reportExtension.update { $0.routes = routes }
        }
        let busyKeys = limiter.busyKeys.report(at: .now())
        dataPlane.reportExtension.update { $0.busyKeys = busyKeys }
        let tcpConnections = dataPlane.tcpListenerStats.map {
            OpenTCPConnections(listener: $0.name, count: $0.stats.open)
        }
        dataPlane.reportExtension.update { $0.tcpConnections = tcpConnections }
        compareGatewayFile()
        // Evaluate the cluster's problems periodically, so that their start times are recorded even if nobody requests
        // the status.
        let checksProblems = liveStats.startProblemCheckIfDue()
        let sources = sources(of: view.current, isStale: true, includesLocalBackends: checksProblems)
        if checksProblems { _ = sources.currentProblems() }
        liveStats.record(sources.liveDocument(at: .now()))
        return true
    }
}
