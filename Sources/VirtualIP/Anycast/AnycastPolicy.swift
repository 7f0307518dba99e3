import Posix
import Raft

/// Decides whether this node announces the anycast addresses. It is a pure state machine that needs no quorum.
///
/// A node withdraws only in favour of a peer that it hears announcing, and returns when it hears none, so that some node
/// always announces. Every change makes the routers redistribute connections, so most changes wait for a while.
package struct AnycastPolicy: Sendable {
    package static let gracePeriod = NodeFitnessEvaluator.gracePeriod
    /// How long a node that withdrew because of a fault must be free of it before it joins the others again.
    package static let recoveryPeriod = Nanoseconds.seconds(10)

    package struct Node: Sendable {
        package var id: NodeID
        package var isLastResort: Bool
        package var impairments: NodeImpairments

        package init(id: NodeID, isLastResort: Bool, impairments: NodeImpairments) {
            self.id = id
            self.isLastResort = isLastResort
            self.impairments = impairments.measured.filter(\.rule.prevents.affectsClients)
        }
    }

    package struct Conditions: Sendable {
        package var node: Node
        package var isAnnouncing: Bool
        package var isDrained: Bool
        /// Whether the node has caught up with a leader and checked the backends.
        package var isReady: Bool
        /// The other nodes that this one hears announcing.
        package var peers: [Node]

        package init(node: Node, isAnnouncing: Bool, isDrained: Bool, isReady: Bool, peers: [Node]) {
            self.node = node
            self.isAnnouncing = isAnnouncing
            self.isDrained = isDrained
            self.isReady = isReady
            self.peers = peers
        }

        package var hasFitterPeer: Bool {
            peers.contains { !$0.isLastResort && $0.impairments.severity < node.impairments.severity }
        }
    }

    private var pendingChange: (wasAnnouncing: Bool, since: Instant)?
    private var isRecovering = false

    package init() {}

    package mutating func shouldAnnounce(_ conditions: Conditions, at now: Instant) -> Bool {
        let isAnnouncing = conditions.isAnnouncing
        guard let delay = isAnnouncing ? withdrawalDelay(conditions) : announcementDelay(conditions) else {
            pendingChange = nil
            return isAnnouncing
        }
        let since = pendingChange.flatMap { $0.wasAnnouncing == isAnnouncing ? $0.since : nil } ?? now
        pendingChange = (isAnnouncing, since)
        guard now - since >= delay else { return isAnnouncing }
        if isAnnouncing { isRecovering = !conditions.isDrained }
        return !isAnnouncing
    }

    /// Returns how long the present reason to withdraw must last, or nil if there is none.
    private func withdrawalDelay(_ conditions: Conditions) -> Nanoseconds? {
        let node = conditions.node
        guard node.isLastResort else { return conditions.hasFitterPeer ? Self.gracePeriod : nil }
        if conditions.peers.contains(where: { !$0.isLastResort }) { return .zero }
        // The delay shows whether that peer is withdrawing in favour of this node.
        return conditions.peers.contains { ($0.impairments.severity, $0.id) < (node.impairments.severity, node.id) }
            ? Self.gracePeriod : nil
    }

    /// Returns how long the present reason to announce must last, or nil if there is none.
    private func announcementDelay(_ conditions: Conditions) -> Nanoseconds? {
        let node = conditions.node
        if !conditions.peers.isEmpty {
            if node.isLastResort || conditions.hasFitterPeer { return nil }
            if isRecovering { return Self.recoveryPeriod }
        }
        // Any other node first gives its peers time to connect, because they may serve clients better.
        let isFlawless = conditions.isReady && !node.isLastResort && node.impairments.all.isEmpty
        return isFlawless ? .zero : Self.gracePeriod
    }
}
