import Model
import Raft

/// Determines which nodes are ineligible to lead, and which node takes over if one of them is elected anyway.
///
/// A drained or unfit node can still serve clients if it must. It therefore ranks above witnesses, which cannot hold
/// virtual addresses, and above outdated nodes, whose version cannot apply the current state. An outdated node ranks
/// lowest, because sending no response is better than ignoring the active access rules.
package struct LeaderEligibility: Equatable, Sendable {
    /// The nodes whose node file says so, and those that cannot hold virtual addresses although another node can.
    package private(set) var witnesses: Set<NodeID> = []
    /// The nodes whose software is too old for the cluster's feature level, or whose replicated state lacks changes
    /// that such a version skipped. They should not lead.
    package private(set) var outdated: Set<NodeID> = []
    private var nodes: [NodeID: NodeCapabilities] = [:]

    package init() {}

    /// Determines which members should not become the leader.
    ///
    /// - Parameters:
    ///   - nodes: The members whose capabilities are known, whether or not they are reachable.
    ///   - level: The cluster's feature level, which a member's version must support.
    ///   - hasAddresses: Whether virtual addresses are configured.
    package init(_ nodes: [NodeID: NodeCapabilities], level: Int, hasAddresses: Bool) {
        self.nodes = nodes
        outdated = Set(nodes.filter { $0.value.newestLevel < level || $0.value.hasSkippedChanges }.keys)
        let withoutAddresses = Set(nodes.filter { $0.value.canHoldAddresses == false }.keys)
        if hasAddresses, withoutAddresses.count < nodes.count { witnesses = withoutAddresses }
        witnesses.formUnion(nodes.filter(\.value.isWitness).keys)
    }

    package var ineligible: Set<NodeID> { witnesses.union(outdated) }

    /// Returns the nodes that Raft should elect only as a last resort: the ineligible ones and those in `avoided`. Raft
    /// has only two priorities, so if that covers all `successors` (the possible next leaders), the least unsuitable
    /// nodes are left out where possible.
    package func lastResorts(avoiding avoided: Set<NodeID>, successors: [NodeID]) -> Set<NodeID> {
        if witnesses.isEmpty && outdated.isEmpty { return avoided }
        let tiers = [avoided.union(ineligible), ineligible, outdated]
        return tiers.first { !$0.isSuperset(of: successors) } ?? tiers[0]
    }

    /// If this node leads although it is a witness (it cannot hold virtual addresses), returns the node to transfer
    /// leadership to. Returns nil otherwise, or if no node can take over.
    package func successor(ofWitness raft: RaftCoreStatus, _ state: ClusterState, reachable: Set<NodeID>) -> NodeID? {
        guard raft.role == .leader, witnesses.contains(raft.id) else { return nil }
        let candidates = raft.peers.filter { peer in
            // Skip peers whose Raft match index is still zero, because the previous leader can look reachable for a
            // second after its machine died.
            guard peer.matched > .zero, reachable.contains(peer.id), mayLead(peer.id, raft, state),
                !witnesses.contains(peer.id)
            else { return false }
            // Skip a drained node of an older version. It does not know that this node cannot hold virtual addresses,
            // and would transfer leadership straight back.
            return nodes[peer.id]?.canHoldAddresses != nil || !state.drained.contains(peer.id)
        }
        let undrained = candidates.filter { !state.drained.contains($0.id) }
        return (undrained.isEmpty ? candidates : undrained).bestSuccessor
    }

    /// If the leader's software or state is too old for the cluster's feature level, returns the node that should
    /// request leadership from it. Returns nil otherwise, or if no node can take over.
    package func successor(ofOutdatedLeader raft: RaftCoreStatus, _ state: ClusterState, reachable: Set<NodeID>)
        -> NodeID?
    {
        guard let leader = raft.leader, outdated.contains(leader) else { return nil }
        func rank(_ node: NodeID) -> (Int, NodeID) {
            (witnesses.contains(node) ? 2 : state.drained.contains(node) ? 1 : 0, node)
        }
        return reachable.union([raft.id]).filter { mayLead($0, raft, state) }.min { rank($0) < rank($1) }
    }

    private func mayLead(_ node: NodeID, _ raft: RaftCoreStatus, _ state: ClusterState) -> Bool {
        nodes[node] != nil && !outdated.contains(node) && raft.membership.voters.contains(node)
            && state.desiredRoles[node] != .removed
    }
}
