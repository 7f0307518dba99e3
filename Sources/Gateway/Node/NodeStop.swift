import Admin
import Model
import Posix
import Proxy
import Raft
import State
import VirtualIP

/// Blocks the main thread through the waits of a stop, and reports how long they take. `Departure` and `FinalDrain`
/// decide when they end.
struct NodeStop {
    private static let pollInterval: Nanoseconds = .milliseconds(2)

    private let context: NodeContext
    private let startedAt: Instant = .now()
    private let lostBefore: Int

    init(_ context: NodeContext) {
        self.context = context
        lostBefore = Int(context.workers.statistics.moved.lost)
    }

    var deadline: Instant { startedAt + context.mover.settings.stopTimeout }

    /// Blocks until this node has given up its addresses and leadership or has failed to, and the quorum can spare it.
    func depart(mayAwaitVoters: Bool) {
        let mover: VirtualIPMover = context.mover
        reportProgress()
        mover.request { $0.requestStop(mover.settings, mayAwaitVoters: mayAwaitVoters, at: startedAt) }
        wait(until: deadline) { context.raft.hasStopped || mover.isReadyToStop }
    }

    /// Lets requests finish while the node still votes.
    ///
    /// - Returns: The time until which the remaining requests may continue without Raft.
    func drain(until end: Instant, isFinished: () -> Bool) -> Instant {
        var drain: FinalDrain = FinalDrain(at: .now())
        context.workers.startDraining(until: end)
        wait(until: end) {
            guard let view = context.view.current, !context.raft.hasStopped else { return true }
            return drain.isOver(view.addressView, servesAddresses: servesAddresses, isIdle: isFinished(), at: .now())
        }
        return servesAddresses ? min(end, drain.hurriedEnd) : end
    }

    /// Call after the workers have stopped. Whatever they still had then is cut too.
    func reportCutConnections() {
        let statistics: ProxyStatistics = context.workers.statistics
        let inMove: Int = Int(statistics.moved.lost) - lostBefore
        let count: Int = inMove + statistics.clientConnections
        guard count > 0 else { return }
        let hasSuccessor: Bool = context.view.current?.raft.membership.voters.count ?? 1 > 1
        let advice: String = "; `gwnode node drain \(context.configuration.node.name)` before a stop lets them finish"
        Log.warning(
            "stopping: cut \(counted(count, "connection")) with a request or stream in flight"
                + (inMove > 0 && hasSuccessor ? advice : ""))
    }

    private var servesAddresses: Bool {
        context.view.current?.state.configuration?.virtualAddresses.isEmpty == false
            && context.dataPlane.vitals.current.canHoldAddresses == true
    }

    private func wait(until end: Instant, for isDone: () -> Bool) {
        sleep(until: end, checkingEvery: Self.pollInterval) {
            reportProgress()
            return isDone()
        }
    }

    private func reportProgress() {
        let elapsed: Nanoseconds = (Instant.now() - startedAt).asStopTime
        guard context.dataPlane.vitals.current.stoppingFor != elapsed else { return }
        context.dataPlane.vitals.update { report in report.stoppingFor = elapsed }
        context.events.post(.perform {})
    }
}
