import Admin
import Model
import Posix
import Proxy
import Raft
import State
import VirtualIP

/// The waits of a stopping node, which share one deadline. docs/internals/addresses.md explains their order.
struct NodeStop {
    /// The time that a stop has besides its `moveTimeout`. By default, the sum is 10 s below the unit's `TimeoutStopSec`.
    private static let baseTimeout: Nanoseconds = .seconds(25)
    /// How long a drain continues while it may be what keeps the virtual addresses from being served.
    private static let outageTolerance: Nanoseconds = .seconds(1)
    private static let pollInterval: Nanoseconds = .milliseconds(2)

    private let context: NodeContext
    private let startedAt: Instant = .now()
    private let lostBefore: Int

    init(_ context: NodeContext) {
        self.context = context
        lostBefore = Int(context.workers.statistics.moved.lost)
    }

    var deadline: Instant {
        startedAt + Self.baseTimeout + (context.configuration.moveTimeout ?? NodeConfiguration.defaultDrainTimeout)
    }

    /// Blocks until this node has given up its addresses and leadership, or has failed to.
    func handOver() {
        reportProgress()
        context.mover.requestStop()
        wait(until: deadline) { context.raft.hasStopped || context.mover.isReadyToStop }
    }

    /// Stays while the quorum needs this node because a drain has made two restarts overlap.
    func awaitOtherVoters() {
        let readyAt = Instant.now()
        if mayLeave(drainedFrom: startedAt, until: readyAt) { return }
        Log.info("stopping: waiting for another voter to return, because the quorum needs this node")
        // The node may be elected meanwhile, and must then serve.
        context.raft.perform { application in application.blockIngress(.nothing, for: []) }
        context.workers.endDeparture()
        wait(until: deadline) { mayLeave(drainedFrom: startedAt, until: readyAt) }
    }

    /// Lets requests finish while the node still votes. It accepts no clients any more, so it hurries if no other node
    /// serves the virtual addresses.
    ///
    /// - Returns: The time until which the remaining requests may continue without Raft.
    func drain(until end: Instant, isFinished: () -> Bool) -> Instant {
        let drainStart = Instant.now()
        var (lastBusy, lastServed) = (drainStart, drainStart)
        context.workers.startDraining(until: end)
        wait(until: end) {
            guard let view = context.view.current, !context.raft.hasStopped else { return true }
            let now = Instant.now()
            let servesAddresses: Bool = servesAddresses(view)
            if servesAddresses, view.raft.role == .leader { return true }
            if !servesAddresses || hasOtherHolder(view) { lastServed = now }
            if now - lastServed >= Self.outageTolerance { return true }
            guard isFinished() else {
                lastBusy = now
                return false
            }
            let wasBrief: Bool = lastBusy - drainStart < Self.outageTolerance
            return wasBrief || mayLeave(drainedFrom: drainStart, until: lastBusy)
        }
        guard let view = context.view.current, servesAddresses(view) else { return end }
        return min(end, lastServed + Self.outageTolerance)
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

    private func servesAddresses(_ view: ClusterStateView) -> Bool {
        view.state.configuration?.virtualAddresses.isEmpty == false
            && context.dataPlane.vitals.current.canHoldAddresses == true
    }

    private func hasOtherHolder(_ view: ClusterStateView) -> Bool {
        view.connected.contains { peer in view.lastReports[peer]?.report.heldAddresses.isEmpty == false }
    }

    private func mayLeave(drainedFrom start: Instant, until end: Instant) -> Bool {
        guard let view = context.view.current, !context.raft.hasStopped else { return true }
        let delay = StopDelay(
            of: view.raft.id, voters: Array(view.raft.membership.voters), connected: view.connected,
            stops: view.lastReports.compactMapValues(\.vitals.stoppingFor))
        return Instant.now() >= end + delay.limit(afterDraining: Self.rounded(end - start))
    }

    private func wait(until end: Instant, for isDone: () -> Bool) {
        sleep(until: end, checkingEvery: Self.pollInterval) {
            reportProgress()
            return isDone()
        }
    }

    private func reportProgress() {
        let elapsed: Nanoseconds = Self.rounded(Instant.now() - startedAt)
        guard context.dataPlane.vitals.current.stoppingFor != elapsed else { return }
        context.dataPlane.vitals.update { report in report.stoppingFor = elapsed }
        context.events.post(.perform {})
    }

    /// With whole seconds, reports are rare, and a prompt stop delays nobody.
    private static func rounded(_ duration: Nanoseconds) -> Nanoseconds { .seconds(UInt64(duration.seconds.rounded())) }
}

extension RaftCoreStatus {
    /// With one or two voters, any stop ends the quorum, so there is none to protect.
    var survivesAStop: Bool { membership.voters.count > 2 }
}
