import Posix
import Raft
import VirtualIP

/// Adjusts the state when an operator starts a new incarnation of the cluster from it.
extension ReplicatedState {
    /// Prepares the state for a restore with `voters` as the founding members. All other members are dropped and may
    /// rejoin under their old IDs, unless they had been removed. No node leads or holds an address afterwards. The same
    /// voters always produce the same state.
    package mutating func beginAgain(with voters: [NodeID]) {
        let absent = Set(cluster.members.keys).union(cluster.aims.keys).subtracting(voters).sorted()
        for node in voters { cluster.aims[node] = nil }
        for node in absent {
            cluster.members[node] = nil
            if cluster.aims[node] != .removed { cluster.aims[node] = nil }
        }
        _ = cluster.forgetReports(of: absent, at: cluster.journal.entries.last?.at ?? .now())
        cluster.drained = []
        cluster.leader = nil
        cluster.virtualAddressHolder = nil
        cluster.loans.clear()
        // Raft terms restart from zero in the new incarnation.
        cluster.certificates.term = .zero
    }

    /// Returns the commands that leave `node` as the only desired member, given the current Raft `membership`.
    package func commands(leaving node: NodeID, of membership: Membership, at time: WallTime) -> [ClusterCommand] {
        let wanted = cluster.aims.filter { $0.value != .removed }.keys
        let others = Set(membership.everyone).union(wanted).union(cluster.members.keys).subtracting([node])
        func wish(_ wish: MemberChange.Request) -> ClusterCommand {
            .changeMember(MemberChange(wish, author: "force-new-cluster", at: time))
        }
        let promotion = cluster.aims[node] == .learner ? [wish(.promote(node))] : []
        return promotion + others.sorted().map { wish(.remove($0)) }
    }
}
