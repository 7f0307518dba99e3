import Posix
import Raft

/// Decides which nodes are to hold no virtual address while others serve clients better, and when a leader hands over for
/// that. A pure core, which comes to the same result at all nodes.
///
/// - A node is unfit once another one that could lead has had fewer shortcomings for `patience`. The fittest never are, so
///   somebody always holds the addresses.
/// - The addresses leave a node at most once in `movePause` for this reason, whichever node it was.
/// - Nothing ever moves back: a node that is as fit as the others again waits until it is needed.
package struct FitnessJudge: Sendable {
    package static let patience = Nanoseconds.seconds(3)
    package static let movePause = Nanoseconds.seconds(300)

    private var worseSince: [NodeID: Instant] = [:]
    private var leader: NodeID?
    private var movedAt: Instant?
    package private(set) var unfit: Set<NodeID> = []

    package init() {}

    /// - Parameters:
    ///   - nodes: Those that answer and say how they are.
    ///   - candidates: Those of them that could lead.
    package mutating func judge(
        _ nodes: [NodeID: Shortcomings], candidates: Set<NodeID>, leader: NodeID?, at now: Instant
    ) {
        if let former = self.leader, let leader, leader != former, unfit.contains(former) { movedAt = now }
        self.leader = leader ?? self.leader
        let least = nodes.filter { candidates.contains($0.key) }.values.min()
        let worse = nodes.filter { node in least.map { $0 < node.value } ?? false }.keys
        worseSince = worseSince.filter { worse.contains($0.key) }
        for node in worse where worseSince[node] == nil { worseSince[node] = now }
        unfit = Set(worseSince.filter { now - $0.value >= Self.patience }.keys)
    }

    /// To whom `node` is to hand leadership now; nil while it may keep it.
    package func nextHolder(
        of node: NodeID, among nodes: [NodeID: Shortcomings], _ candidates: Set<NodeID>, at now: Instant
    ) -> NodeID? {
        guard unfit.contains(node), movedAt.map({ now - $0 >= Self.movePause }) ?? true else { return nil }
        let others = nodes.filter { $0.key != node && candidates.contains($0.key) }
        return others.min { ($0.value, $0.key) < ($1.value, $1.key) }?.key
    }
}
