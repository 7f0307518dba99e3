import Raft

/// The next action that the leader takes to reconcile the Raft membership with the desired roles.
///
/// Members are added before any are removed. The leader itself is removed last, after a leadership transfer, so that
/// its removal costs no more than a planned move.
package enum MembershipStep: Equatable, Sendable {
    case change(MembershipChange)
    /// Transfers leadership to another voter, because the leader is drained or about to be removed.
    case handOver(to: NodeID)
    /// Deletes the remaining records of these removed members.
    case forget([NodeID])

    /// Returns the next step, or nil if the membership is as desired or another change is still in progress. Raft
    /// itself refuses to promote a learner that lags behind, in which case the step must be retried.
    ///
    /// - Parameter reachable: The nodes that currently respond.
    package static func next(
        for state: ClusterState, leader raft: RaftCoreStatus, able: Set<NodeID>, eligibility: LeaderEligibility
    ) -> MembershipStep? {
        if let step = relief(of: raft, state, able.subtracting(eligibility.ineligible)) { return step }
        let membership = raft.membership
        guard raft.role == .leader, !membership.isJoint, membership == raft.committedMembership else { return nil }
        func wanted(_ aim: DesiredRole) -> [NodeID] { state.aims.filter { $0.value == aim }.keys.sorted() }
        if let node = wanted(.voter).first(where: { !membership.contains($0) }) { return .change(.addVoter(node)) }
        if let node = wanted(.learner).first(where: { !membership.contains($0) }) { return .change(.addLearner(node)) }
        let leaving = wanted(.removed).filter(membership.contains)
        if let step = removal(of: leaving, drained: state.drained, eligibility, raft) { return step }
        let gone = wanted(.removed).filter { !membership.contains($0) && state.keepsTraces(of: $0) }
        if !gone.isEmpty { return .forget(Array(gone.prefix(ClusterCommand.Limit.nodes))) }
        // Promotions come last, because Raft may refuse one for as long as the learner is down.
        return wanted(.voter).first(where: membership.learners.contains).map { .change(.promote($0)) }
    }

    /// Returns the handover from a drained leader to a reachable voter. Voters that are drained or being removed are
    /// skipped, because they would have to hand over again.
    private static func relief(of raft: RaftCoreStatus, _ state: ClusterState, _ able: Set<NodeID>) -> MembershipStep? {
        guard raft.role == .leader, state.drained.contains(raft.id) else { return nil }
        let candidates = raft.peers.filter { peer in
            able.contains(peer.id) && raft.membership.voters.contains(peer.id) && !state.drained.contains(peer.id)
                && state.aims[peer.id] != .removed
        }
        return closest(candidates).map { .handOver(to: $0.id) }
    }

    private static func closest(_ peers: [PeerStatus]) -> PeerStatus? {
        peers.max { ($0.matched, $1.id) < ($1.matched, $0.id) }
    }

    private static func removal(
        of leaving: [NodeID], drained: Set<NodeID>, _ eligibility: LeaderEligibility, _ raft: RaftCoreStatus
    ) -> MembershipStep? {
        let membership = raft.membership
        let isLastVoter = { (node: NodeID) in membership.voters == [node] }
        if let node = leaving.first(where: { $0 != raft.id && !isLastVoter($0) }) { return .change(.remove(node)) }
        guard leaving.contains(raft.id) else { return nil }
        let candidates = raft.peers.filter { membership.voters.contains($0.id) && !leaving.contains($0.id) }
        let lastResorts = eligibility.lastResorts(avoiding: drained, successors: candidates.map(\.id))
        let willing = candidates.filter { !lastResorts.contains($0.id) }
        return closest(willing.isEmpty ? candidates : willing).map { .handOver(to: $0.id) }
    }
}

extension ClusterState {
    fileprivate func keepsTraces(of node: NodeID) -> Bool {
        members[node] != nil || backends.values.contains { $0.verdict(of: node) != nil }
    }
}
