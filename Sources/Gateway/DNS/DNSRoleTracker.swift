import Posix

/// Tracks whether this node resolves backend names itself, and whether its own or the cluster's DNS answers take
/// precedence.
package struct DNSRoleTracker: Equatable, Sendable {
    package enum Role: Equatable, Sendable {
        /// This node resolves names for the whole cluster.
        case leads
        /// This node has no leader and resolves names for itself.
        case alone
        /// The leader resolves names, and this node uses the replicated results.
        case follows
    }

    /// The time without a leader after which a node resolves names itself. It is long enough to outlast an election.
    private static let patience = Nanoseconds.seconds(2)

    package private(set) var part = Role.alone
    private var heardAt: Instant?

    package init() {}

    /// Updates the DNS role from the current state of Raft leadership.
    package mutating func note(leads: Bool, hasLeader: Bool, at now: Instant) {
        if hasLeader { heardAt = now }
        let isHeard = heardAt.map { now - $0 < Self.patience } ?? false
        part = leads ? .leads : isHeard ? .follows : .alone
    }

    /// Merges the DNS answers to serve. The cluster's answers take precedence unless this node has no leader, and the
    /// other side fills any gaps.
    package func choose(agreed: ResolvedBackends, own: ResolvedBackends) -> ResolvedBackends {
        switch part {
        case .leads, .follows: ResolvedBackends(own.entries.merging(agreed.entries) { $1 })
        case .alone: ResolvedBackends(agreed.entries.merging(own.entries) { $1 })
        }
    }
}
