import Posix
import Raft
import VirtualIP

/// Adjusts the replicated state when an operator starts a new cluster from it, for example from a backup.
extension ReplicatedState {
    /// Prepares the state for a restore with `voters` as the founding members. All other members are dropped and may
    /// rejoin under their old IDs, unless they had been removed. No node leads or holds an address afterwards. The same
    /// voters always produce the same state.
    package mutating func resetForRestore(with voters: [NodeID]) {
        let absent = Set(cluster.members.keys).union(cluster.desiredRoles.keys).subtracting(voters).sorted()
        for node in voters { cluster.desiredRoles[node] = nil }
        for node in absent {
            cluster.members[node] = nil
            if cluster.desiredRoles[node] != .removed { cluster.desiredRoles[node] = nil }
        }
        _ = cluster.removeHealthReports(of: absent, at: cluster.journal.entries.last?.at ?? .now())
        cluster.drained = []
        // The nodes' keys are not in a backup, and its join tokens may have been revoked since.
        cluster.trust = ClusterTrust()
        cluster.leader = nil
        cluster.virtualAddressHolder = nil
        cluster.loans.clear()
        // Raft terms restart from zero in the restored cluster, so reset the term that fences certificate changes.
        cluster.certificates.term = .zero
    }

    /// Returns the commands that shrink the cluster so that `node` is its only desired member, given the current Raft
    /// `membership`.
    package func commands(leaving node: NodeID, of membership: Membership, at time: WallTime) -> [ClusterStateCommand] {
        let desiredMembers = cluster.desiredRoles.filter { $0.value != .removed }.keys
        let others = Set(membership.allMembers).union(desiredMembers).union(cluster.members.keys).subtracting([node])
        func request(_ request: MemberChangeCommand.Request) -> ClusterStateCommand {
            .changeMember(MemberChangeCommand(request, author: "force-new-cluster", at: time))
        }
        let promotion = cluster.desiredRoles[node] == .learner ? [request(.promote(node))] : []
        return promotion + others.sorted().map { request(.remove($0)) }
    }
}
