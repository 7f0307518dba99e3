import Posix
import Raft

/// Decides which nodes should hold no virtual address because others serve clients better, and when a leader hands over
/// for that reason. It is a pure state machine that gives the same result on every node.
///
/// - A node is unfit once another leader candidate has had fewer impairments for `gracePeriod`. The fittest nodes are
///   never unfit, so some node always holds the addresses.
/// - The addresses move for this reason at most once per `minMoveInterval`, across all nodes.
/// - There is no failback: a node that has recovered waits until it is needed.
package struct NodeFitnessEvaluator: Sendable {
    package static let gracePeriod = Nanoseconds.seconds(3)
    package static let minMoveInterval = Nanoseconds.seconds(300)

    private var worseSince: [NodeID: Instant] = [:]
    private var leader: NodeID?
    private var movedAt: Instant?
    package private(set) var unfit: Set<NodeID> = []

    package init() {}

    /// Updates the set of unfit nodes, which should hold no virtual address because another node serves clients better.
    ///
    /// - Parameters:
    ///   - nodes: The impairments of each node that is reachable and reports them.
    ///   - candidates: The subset of `nodes` that could become the leader.
    package mutating func evaluate(
        _ nodes: [NodeID: NodeImpairments], candidates: Set<NodeID>, leader: NodeID?, at now: Instant
    ) {
        if let previous = self.leader, let leader, leader != previous, unfit.contains(previous) { movedAt = now }
        self.leader = leader ?? self.leader
        let best = nodes.filter { candidates.contains($0.key) }.values.min()
        let worse = nodes.filter { node in best.map { $0 < node.value } ?? false }.keys
        worseSince = worseSince.filter { worse.contains($0.key) }
        for node in worse where worseSince[node] == nil { worseSince[node] = now }
        unfit = Set(worseSince.filter { now - $0.value >= Self.gracePeriod }.keys)
    }

    /// Returns the node to which `node` should transfer leadership now, or nil if it may stay the leader.
    package func nextHolder(
        of node: NodeID, among nodes: [NodeID: NodeImpairments], _ candidates: Set<NodeID>, at now: Instant
    ) -> NodeID? {
        guard unfit.contains(node), movedAt.map({ now - $0 >= Self.minMoveInterval }) ?? true else { return nil }
        let others = nodes.filter { $0.key != node && candidates.contains($0.key) }
        return others.min { ($0.value, $0.key) < ($1.value, $1.key) }?.key
    }
}
