import Posix
import State

/// Tracks whether this node resolves backend names itself, and whether its own or the cluster's DNS answers take
/// precedence.
package struct DNSResolverRoleTracker: Equatable, Sendable {
    package enum Role: Equatable, Sendable {
        /// This node resolves names for the whole cluster.
        case leader
        /// This node has no leader and resolves names for itself.
        case standalone
        /// The leader resolves names, and this node uses the replicated results.
        case follower
    }

    /// The time without a leader after which a node resolves names itself. It is long enough to outlast an election.
    private static let leaderTimeout = Nanoseconds.seconds(2)

    package private(set) var role = Role.standalone
    private var leaderSeenAt: Instant?

    package init() {}

    /// Updates the DNS role from the current state of Raft leadership.
    package mutating func update(isLeader: Bool, hasLeader: Bool, at now: Instant) {
        if hasLeader { leaderSeenAt = now }
        let hasRecentLeader = leaderSeenAt.map { now - $0 < Self.leaderTimeout } ?? false
        role = isLeader ? .leader : hasRecentLeader ? .follower : .standalone
    }

    /// Merges the replicated DNS answers (`agreed`) with this node's own (`local`). For a name that is in both, the
    /// replicated answer wins unless this node has no leader.
    package func choose(agreed: ResolvedBackends, local: ResolvedBackends) -> ResolvedBackends {
        switch role {
        case .leader, .follower: ResolvedBackends(local.entries.merging(agreed.entries) { $1 })
        case .standalone: ResolvedBackends(agreed.entries.merging(local.entries) { $1 })
        }
    }
}
