import Gateway
import Posix

extension NodeAdminServices {
    /// Returns the data for the admin API's live stream. It is built from local state, without contacting other nodes.
    func live() -> LiveClusterView {
        let view = view.current
        let sources = sources(of: view, isStale: true)
        return LiveClusterView(
            node: describe(), status: sources.document(), live: liveBoard.document ?? sources.liveDocument(at: .now()),
            history: liveBoard.history, journal: view?.state.journal ?? EventJournal())
    }

    /// Samples the live statistics if a sample is due. Call on the control thread after every event and periodically.
    ///
    /// - Parameter hasChanges: Whether anything other than the time has changed since the last call.
    /// - Returns: True if a sample was taken.
    func updateLive(hasNews: Bool) -> Bool {
        if hasNews { liveBoard.noteNews() }
        guard Instant.now() >= liveBoard.nextDeadline else { return false }
        let proxy = statistics()
        guard liveBoard.update(proxy, serving.upstreamMeasures) else { return false }
        if let routes = liveBoard.sampleRoutes(proxy, { serving.routeMeasures }) {
            serving.supplement.change { $0.routes = routes }
        }
        let busyKeys = limiter.busy.report(at: .now())
        serving.supplement.change { $0.busyKeys = busyKeys }
        compareGatewayFile()
        // Evaluate problems periodically, so that their start times are recorded even if nobody requests the status.
        let isToJudge = liveBoard.beginsJudgement()
        let sources = sources(of: view.current, isStale: true, seesBackends: isToJudge)
        if isToJudge { _ = sources.judge() }
        liveBoard.note(sources.liveDocument(at: .now()))
        return true
    }
}
