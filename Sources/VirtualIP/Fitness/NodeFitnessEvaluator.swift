import Posix
import Raft

/// Decides which nodes should hold no virtual address because others serve clients better, and when a leader hands over
/// for that reason. It is a pure state machine that gives the same result on every node.
///
/// - A node is unfit once another leader candidate has been an improvement for `gracePeriod`. The fittest nodes are
///   never unfit, so some node always holds the addresses.
/// - Each such move starts a backoff on all nodes, which doubles from `minBackoff` to `maxBackoff`. It starts over if no
///   move follows within `maxBackoff` of its end.
/// - A move that ends an outage neither waits for the backoff nor extends it.
/// - There is no failback: a node that has recovered waits until it is needed.
package struct NodeFitnessEvaluator: Sendable {
    package static let gracePeriod = Nanoseconds.seconds(3)
    private static let minBackoff = Nanoseconds.seconds(5)
    private static let maxBackoff = Nanoseconds.seconds(300)

    package enum Decision: Equatable, Sendable {
        case stay
        case handOver(to: NodeID)
        /// The node would hand over, but the last move was less than `backoff` ago.
        case postpone(to: NodeID, backoff: Nanoseconds)
    }

    private var worseSince: [NodeID: Instant] = [:]
    private var leader: NodeID?
    private var nextHolder: NodeID?
    private var urgent: Set<NodeID> = []
    private var backoff = Nanoseconds.zero
    private var backoffEnd = Instant.zero
    package private(set) var unfit: Set<NodeID> = []
    /// The nodes that should let others campaign first. The best successors are never among them, even if they are unfit.
    package private(set) var lastToSucceed: Set<NodeID> = []

    package init() {}

    /// Updates the set of unfit nodes, which should hold no virtual address because another node serves clients better.
    ///
    /// - Parameters:
    ///   - nodes: The impairments of each node that is reachable and reports them.
    ///   - candidates: The subset of `nodes` that could become the leader.
    package mutating func evaluate(
        _ nodes: [NodeID: NodeImpairments], candidates: Set<NodeID>, leader: NodeID?, at now: Instant
    ) {
        // The previous leader's grace period may have ended a moment earlier there than here, so `unfit` would miss moves.
        if let previous = self.leader, let leader, leader != previous, worseSince[previous] != nil,
            !urgent.contains(previous)
        {
            if now >= backoffEnd + Self.maxBackoff { backoff = .zero }
            backoff = min(max(backoff * 2, Self.minBackoff), Self.maxBackoff)
            backoffEnd = now + backoff
        }
        let severities = nodes.mapValues(\.severity)
        let bySeverity: [NodeID] = severities.filter { candidates.contains($0.key) }
            .sorted { ($0.value, $0.key) < ($1.value, $1.key) }.map(\.key)
        // A slow disk may never store its vote, so such a node is chosen only if no other one is an improvement.
        let withSlowDisks: Set<NodeID> = Set(nodes.filter { $0.key != leader && $0.value.affectVotes }.keys)
        let ranking: [NodeID] =
            bySeverity.filter { !withSlowDisks.contains($0) } + bySeverity.filter(withSlowDisks.contains)
        let replacements: [NodeID: NodeID] = nodes.compactMapValues { current in
            current.all.isEmpty ? nil : ranking.first { nodes[$0]?.isImprovement(over: current) == true }
        }
        nextHolder = leader.flatMap { replacements[$0] } ?? ranking.first
        let withOutage = Set(nodes.filter(\.value.causeOutage).keys)
        urgent = nextHolder.map(withOutage.contains) == false ? withOutage : []
        self.leader = leader ?? self.leader
        let worse = replacements.keys
        worseSince = worseSince.filter { worse.contains($0.key) }
        for node in worse where worseSince[node] == nil { worseSince[node] = now }
        unfit = Set(worseSince.filter { now - $0.value >= Self.gracePeriod }.keys)
        let successors = severities.filter {
            candidates.contains($0.key) && $0.key != self.leader && !withSlowDisks.contains($0.key)
        }
        let bestSuccessor = successors.values.min()
        lastToSucceed = unfit.subtracting(successors.keys).union(successors.filter { $0.value != bestSuccessor }.keys)
    }

    /// Returns whether the leader `node` should transfer leadership, according to the last evaluation.
    package func decision(for node: NodeID, at now: Instant) -> Decision {
        guard unfit.contains(node), let nextHolder else { return .stay }
        let mayMove = now >= backoffEnd || urgent.contains(node)
        return mayMove ? .handOver(to: nextHolder) : .postpone(to: nextHolder, backoff: backoff)
    }
}
