import Posix

/// Tracks whether this node resolves backend names itself, and whether its own or the cluster's DNS answers take
/// precedence.
package struct NameDuty: Equatable, Sendable {
    package enum Part: Equatable, Sendable {
        /// This node resolves names for the whole cluster.
        case leads
        /// This node has no leader and resolves names for itself.
        case alone
        /// The leader resolves names, and this node uses the replicated results.
        case follows
    }

    /// The time without a leader after which a node resolves names itself. It is long enough to outlast an election.
    private static let patience = Nanoseconds.seconds(2)

    package private(set) var part = Part.alone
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
    package func choose(agreed: NamedBackends, own: NamedBackends) -> NamedBackends {
        switch part {
        case .leads, .follows: NamedBackends(own.entries.merging(agreed.entries) { $1 })
        case .alone: NamedBackends(agreed.entries.merging(own.entries) { $1 })
        }
    }
}
