import Model
import Raft

/// Determines which nodes are ineligible to lead, and which node takes over if one of them is elected anyway.
///
/// A drained or unfit node can still serve clients if it must, so it ranks above witnesses and outdated nodes. An
/// outdated node ranks lowest, because sending no response is better than ignoring the active access rules.
package struct LeaderEligibility: Equatable, Sendable {
    /// The nodes that cannot hold virtual addresses. The set is empty unless some other node can hold them.
    package private(set) var witnesses: Set<NodeID> = []
    /// The nodes whose version is below the cluster's feature level, or whose state was left incomplete by such a
    /// version.
    package private(set) var outdated: Set<NodeID> = []
    private var nodes: [NodeID: NodeCapabilities] = [:]

    package init() {}

    /// - Parameter nodes: The members whose capabilities are known, whether or not they are reachable.
    package init(_ nodes: [NodeID: NodeCapabilities], level: Int, hasAddresses: Bool) {
        self.nodes = nodes
        outdated = Set(nodes.filter { $0.value.newestLevel < level || $0.value.hasSkippedChanges }.keys)
        let withoutAddresses = Set(nodes.filter { $0.value.canHoldAddresses == false }.keys)
        if hasAddresses, withoutAddresses.count < nodes.count { witnesses = withoutAddresses }
    }

    package var ineligible: Set<NodeID> { witnesses.union(outdated) }

    /// Returns the nodes that Raft should elect only as a last resort. Raft has only two priorities, so the cutoff is
    /// placed just below the best-ranked node in `successors`.
    package func lastResorts(avoiding avoided: Set<NodeID>, successors: [NodeID]) -> Set<NodeID> {
        if witnesses.isEmpty && outdated.isEmpty { return avoided }
        let tiers = [avoided.union(ineligible), ineligible, outdated]
        return tiers.first { !$0.isSuperset(of: successors) } ?? tiers[0]
    }

    /// Returns the node to which a leading witness should transfer leadership. Returns nil if `raft` is not a leading
    /// witness or no node can take over.
    package func successor(ofWitness raft: RaftCoreStatus, _ state: ClusterState, reachable: Set<NodeID>) -> NodeID? {
        guard raft.role == .leader, witnesses.contains(raft.id) else { return nil }
        let candidates = raft.peers.filter { peer in
            // The previous leader can look reachable for a second after its machine died, but its match index is still
            // zero.
            guard peer.matched > .zero, reachable.contains(peer.id), mayLead(peer.id, raft, state) else { return false }
            // A drained node of an older version does not know about witnesses and would transfer leadership straight
            // back.
            return nodes[peer.id]?.canHoldAddresses ?? !state.drained.contains(peer.id)
        }
        let undrained = candidates.filter { !state.drained.contains($0.id) }
        return (undrained.isEmpty ? candidates : undrained).max { ($0.matched, $1.id) < ($1.matched, $0.id) }?.id
    }

    /// Returns the node that should request leadership from an outdated leader. Returns nil if the leader is not
    /// outdated or no node can take over.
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
