import Admin
import Model
import Posix
import Raft
import State

/// Moves leadership away from witnesses, which cannot hold virtual addresses. Confined to the control thread.
final class LeaderEligibilityController {
    /// A failed leadership transfer is retried after this interval, or immediately in a new term.
    private static let retryInterval = Nanoseconds.seconds(2)

    private let raft: RaftNode<GatewayRaftApplication>
    private let mover: VirtualIPMover
    private(set) var eligibility = LeaderEligibility()
    private var lastAttempt: (term: Term, at: Instant)?

    init(raft: RaftNode<GatewayRaftApplication>, mover: VirtualIPMover) {
        self.raft = raft
        self.mover = mover
    }

    func update(_ view: ClusterStateView, local: NodeVitals, at now: Instant) {
        let current = LeaderEligibility(of: view, local: local)
        if current != eligibility, raft.perform({ $0.eligibility = current }) { eligibility = current }
        guard let leader = view.raft.leader, current.witnesses.contains(leader) else { return }
        if let lastAttempt, lastAttempt.term == view.raft.term, now - lastAttempt.at < Self.retryInterval { return }
        let reachable = Set(view.reachable(at: now))
        guard let successor = current.successor(ofWitness: view.raft, view.state, reachable: reachable) else { return }
        // Delay the leadership transfer until the previous leader's lease has expired. Before that, Raft would step
        // down without telling the successor to campaign.
        guard let lease = view.raft.lease, now >= lease.claimableFrom else { return }
        lastAttempt = (view.raft.term, now)
        Log.info("members: this node cannot hold virtual addresses; asking node \(successor) to lead")
        mover.handOver(to: successor)
    }
}

extension LeaderEligibility {
    init(of view: ClusterStateView, local: NodeVitals) {
        var nodes = [view.raft.id: local.capabilities]
        for (id, lastReport) in view.lastReports where view.raft.membership.contains(id) {
            nodes[id] = lastReport.capabilities
        }
        self.init(
            nodes,
            hasAddresses: view.state.configuration?.virtualAddresses.isEmpty == false)
    }
}

extension ClusterStateView {
    /// Nil unless another node leads.
    var leaderVitals: NodeVitals? { raft.leader.flatMap { lastReports[$0]?.vitals } }

    func reachableReports(at now: Instant) -> [NodeID: NodeVitals] {
        var reports: [NodeID: NodeVitals] = [:]
        for peer in reachable(at: now) { reports[peer] = lastReports[peer]?.vitals }
        return reports
    }

    /// Returns the peers that are connected and have sent a status report recently.
    func reachable(at now: Instant) -> [NodeID] {
        connected.filter { id in lastReports[id].map { now - $0.at < ClusterStatusInputs.reportTimeout } ?? false }
    }
}
