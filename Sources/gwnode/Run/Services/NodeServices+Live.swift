import Gateway
import Posix

extension NodeServices {
    /// What watchers of this node are told. Asks no other node.
    func live() -> LiveView {
        let view = view.current
        let sources = sources(of: view, isStale: true)
        return LiveView(
            node: describe(), status: sources.document(), live: liveBoard.document ?? sources.liveDocument(at: .now()),
            history: liveBoard.history, journal: view?.state.journal ?? Journal())
    }

    /// To be called after every event and from time to time, on the control thread. True when a sample was taken.
    /// - Parameter hasNews: more has changed since the last call than the time.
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
        // Seen here from time to time, a problem has its beginning although nobody asks.
        let isToJudge = liveBoard.beginsJudgement()
        let sources = sources(of: view.current, isStale: true, seesBackends: isToJudge)
        if isToJudge { _ = sources.judge() }
        liveBoard.note(sources.liveDocument(at: .now()))
        return true
    }
}
