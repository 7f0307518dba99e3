import Raft

/// The next action that the leader takes to reconcile the Raft membership with the roles that the operator wants.
///
/// Members are added before any are removed. The leader itself is removed last, after a leadership transfer, so that
/// its removal disturbs clients no more than a planned move of the virtual addresses.
package enum MembershipReconcileStep: Equatable, Sendable {
    case change(MembershipChange)
    /// Transfers leadership to another voter, because the leader is drained or about to be removed.
    case handOver(to: NodeID)
    /// Deletes what the replicated state still stores about these members, which have left the Raft membership.
    case cleanUp([NodeID])

    /// Returns the next step, or nil if the membership is as desired or another change is still in progress. Raft
    /// itself refuses to promote a learner that lags behind, in which case the step must be retried.
    ///
    /// - Parameter reachable: The nodes that currently respond.
    package static func next(
        for state: ClusterState, leader raft: RaftCoreStatus, reachable: Set<NodeID>, eligibility: LeaderEligibility
    ) -> MembershipReconcileStep? {
        if let step = drainHandover(of: raft, state, reachable.subtracting(eligibility.witnesses)) { return step }
        let membership = raft.membership
        guard raft.role == .leader, !membership.isJoint, membership == raft.committedMembership else { return nil }
        func nodesWithRole(_ role: DesiredMemberRole) -> [NodeID] {
            state.desiredRoles.filter { $0.value == role }.keys.sorted()
        }
        if let node = nodesWithRole(.voter).first(where: { !membership.contains($0) }) {
            return .change(.addVoter(node))
        }
        if let node = nodesWithRole(.learner).first(where: { !membership.contains($0) }) {
            return .change(.addLearner(node))
        }
        let leaving = nodesWithRole(.removed).filter(membership.contains)
        let demoted = nodesWithRole(.learner).filter { membership.isVoter($0) || membership.joining.contains($0) }
        if let step = departure(of: leaving + demoted, state, reachable: reachable, eligibility, raft) {
            return step
        }
        let departed = nodesWithRole(.removed).filter { !membership.contains($0) && state.hasRecords(of: $0) }
        if !departed.isEmpty { return .cleanUp(Array(departed.prefix(ClusterStateCommand.Limit.nodes))) }
        // Learners are promoted to voters last, because Raft may refuse a promotion for as long as the learner is down.
        return nodesWithRole(.voter).first(where: membership.learners.contains).map { .change(.promote($0)) }
    }

    /// Returns the step that transfers leadership from a drained leader to a reachable voter. Voters that are drained
    /// or being removed are skipped, because they would have to transfer it again.
    private static func drainHandover(of raft: RaftCoreStatus, _ state: ClusterState, _ reachable: Set<NodeID>)
        -> MembershipReconcileStep?
    {
        guard raft.role == .leader, state.drained.contains(raft.id), !raft.standing.isRolledBack else { return nil }
        let candidates = raft.peers.filter { peer in
            reachable.contains(peer.id) && raft.membership.voters.contains(peer.id) && !state.drained.contains(peer.id)
                && state.desiredRoles[peer.id] != .removed
        }
        return candidates.bestSuccessor.map { .handOver(to: $0) }
    }

    /// A voter stays while the others that respond are no majority without it. Its removal or demotion could then
    /// be neither committed nor undone. The last gateway stays too, because two requests can pass their checks at once.
    private static func departure(
        of leaving: [NodeID], _ state: ClusterState, reachable: Set<NodeID>, _ eligibility: LeaderEligibility,
        _ raft: RaftCoreStatus
    ) -> MembershipReconcileStep? {
        let membership = raft.membership
        let running = reachable.union([raft.id])
        let gateways = membership.voters.filter { running.contains($0) && !eligibility.witnesses.contains($0) }
        let removable = leaving.filter { node in
            let others = Membership(voters: membership.voters.filter { $0 != node })
            return !membership.isVoter(node) || others.hasMajority(where: running.contains) && gateways != [node]
        }
        if let node = removable.first(where: { $0 != raft.id }) {
            return .change(state.desiredRoles[node] == .removed ? .remove(node) : .demote(node))
        }
        guard removable.contains(raft.id), !raft.standing.isRolledBack else { return nil }
        let candidates = raft.peers.filter { membership.voters.contains($0.id) && !leaving.contains($0.id) }
        let lastResorts = eligibility.lastResorts(avoiding: state.drained, successors: candidates.map(\.id))
        let preferred = candidates.filter { !lastResorts.contains($0.id) }
        return (preferred.isEmpty ? candidates : preferred).bestSuccessor.map { .handOver(to: $0) }
    }
}

extension ClusterState {
    fileprivate func hasRecords(of node: NodeID) -> Bool {
        members[node] != nil || backends.values.contains { $0.verdict(of: node) != nil }
    }
}
