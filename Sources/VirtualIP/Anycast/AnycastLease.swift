import Posix
import Raft

/// The local lease under which a node announces anycast addresses. It excludes no other node, and only lets the guard
/// tell that the gateway hangs.
package struct AnycastLease: Sendable {
    package static let duration = Nanoseconds.milliseconds(500)
    /// The old process of an upgrade keeps serving while no process renews the lease, so this covers a rollback too.
    package static let durationForUpgrade = Nanoseconds.seconds(5)
    private static let renewalInterval = Nanoseconds.milliseconds(100)

    /// The lease, or nil while the node announces nothing.
    package private(set) var current: LeaderLease?
    package private(set) var nextRenewal = Instant.distantFuture
    private var isLong = false

    package init() {}

    package mutating func renew(in term: Term, isUpgrading: Bool, at now: Instant) {
        guard current == nil || now >= nextRenewal || isUpgrading != isLong else { return }
        isLong = isUpgrading
        nextRenewal = now + Self.renewalInterval
        // The guard reads term zero as no lease, and releases the addresses if a lapsed lease changes its term.
        current = LeaderLease(
            term: current?.term ?? max(term, Term.zero.next),
            validUntil: now + (isUpgrading ? Self.durationForUpgrade : Self.duration), claimableFrom: .zero)
    }
}
