import Model
import Raft

/// Determines which nodes are ineligible to lead, and which node takes over if one of them is elected anyway.
///
/// A drained or unfit node can still serve clients if it must. It therefore ranks above witnesses, which cannot hold
/// virtual addresses.
package struct LeaderEligibility: Equatable, Sendable {
    /// The nodes whose node file says so, and those that cannot hold virtual addresses although another node can.
    package private(set) var witnesses: Set<NodeID> = []
    private var nodes: [NodeID: NodeCapabilities] = [:]

    package init() {}

    /// Determines which members should not become the leader.
    ///
    /// - Parameters:
    ///   - nodes: The members whose capabilities are known, whether or not they are reachable.
    ///   - hasAddresses: Whether virtual addresses are configured.
    package init(_ nodes: [NodeID: NodeCapabilities], hasAddresses: Bool) {
        self.nodes = nodes
        let withoutAddresses = Set(nodes.filter { $0.value.canHoldAddresses == false }.keys)
        if hasAddresses, withoutAddresses.count < nodes.count { witnesses = withoutAddresses }
        witnesses.formUnion(nodes.filter(\.value.isWitness).keys)
    }

    /// Returns the nodes that Raft should elect only as a last resort: the witnesses and those in `avoided`. Raft
    /// has only two priorities, so if that covers all `successors` (the possible next leaders), the avoided
    /// nodes are left out where that helps.
    package func lastResorts(avoiding avoided: Set<NodeID>, successors: [NodeID]) -> Set<NodeID> {
        if witnesses.isEmpty { return avoided }
        let tiers = [avoided.union(witnesses), witnesses]
        return tiers.first { !$0.isSuperset(of: successors) } ?? tiers[0]
    }

    /// If this node leads although it is a witness (it cannot hold virtual addresses), returns the node to transfer
    /// leadership to. Returns nil otherwise, or if no node can take over.
    package func successor(ofWitness raft: RaftCoreStatus, _ state: ClusterState, reachable: Set<NodeID>) -> NodeID? {
        guard raft.role == .leader, witnesses.contains(raft.id) else { return nil }
        let candidates = raft.peers.filter { peer in
            // Skip peers whose Raft match index is still zero, because the previous leader can look reachable for a
            // second after its machine died.
            peer.matched > .zero && reachable.contains(peer.id) && mayLead(peer.id, raft, state)
        }
        let undrained = candidates.filter { !state.drained.contains($0.id) }
        return (undrained.isEmpty ? candidates : undrained).bestSuccessor
    }

    private func mayLead(_ node: NodeID, _ raft: RaftCoreStatus, _ state: ClusterState) -> Bool {
        nodes[node] != nil && !witnesses.contains(node) && raft.membership.voters.contains(node)
            && state.desiredRoles[node] != .removed
    }
}
