import Posix
import Raft

/// Tracks on the leader when backend registrations expire.
///
/// The deadlines are not replicated. A new leader grants every registration its full TTL again, so an election never
/// expires a live backend, although a dead one stays registered that much longer.
package struct BackendRegistrationLeases: Sendable {
    private var term: Term?
    /// The expiry time of each backend registration, keyed by its serial number.
    private var deadlines: [UInt64: Instant] = [:]
    private var revision: UInt64?

    package init() {}

    /// Updates the expiry times of backend registrations while this node is the leader of `term`.
    ///
    /// - Parameter renewed: The serial numbers of recently renewed registrations. Those of removed or replaced
    ///   registrations are ignored.
    package mutating func updateAsLeader(
        in term: Term, _ registrations: BackendRegistrations, renewed: some Sequence<UInt64>, now: Instant
    ) {
        if self.term != term { self = BackendRegistrationLeases() }
        self.term = term
        if revision != registrations.revision { synchronize(registrations, now: now) }
        guard !deadlines.isEmpty else { return }
        let renewed = Set(renewed)
        if renewed.isEmpty { return }
        for entry in registrations.entries.values where renewed.contains(entry.serial) {
            deadlines[entry.serial] = now + entry.registration.timeToLive
        }
    }

    /// Discards the expiry times of all backend registrations. Call this while this node is not the leader.
    package mutating func reset() { self = BackendRegistrationLeases() }

    /// Returns the serial numbers of the expired registrations in ascending order.
    package func expired(at now: Instant) -> [UInt64] { deadlines.filter { $0.value <= now }.keys.sorted() }

    private mutating func synchronize(_ registrations: BackendRegistrations, now: Instant) {
        revision = registrations.revision
        let before = deadlines
        deadlines = [:]
        for entry in registrations.entries.values {
            deadlines[entry.serial] = before[entry.serial] ?? now + entry.registration.timeToLive
        }
    }
}

extension BackendRegistration {
    package var timeToLive: Nanoseconds { .seconds(UInt64(timeToLiveSeconds)) }
}

/// The registration renewals that this node has received recently. Each is sent to the leader in several consecutive
/// reports, so that the loss of one report is harmless.
package struct RecentRegistrationRenewals: Sendable {
    /// How long a node repeats a backend registration's renewal in its reports to the leader. A registration can
    /// outlive its TTL by this much.
    package static let retention = Nanoseconds.seconds(2)

    private var renewedAt: [UInt64: Instant] = [:]

    package init() {}

    package mutating func record(_ serial: UInt64, now: Instant) {
        if renewedAt.count >= BackendRegistrations.Limit.count { removeExpired(now) }
        if renewedAt.count < BackendRegistrations.Limit.count || renewedAt[serial] != nil { renewedAt[serial] = now }
    }

    /// Discards renewals older than `retention`, and returns the serial numbers of the remaining renewed backend
    /// registrations in ascending order.
    package mutating func serials(at now: Instant) -> [UInt64] {
        removeExpired(now)
        return renewedAt.keys.sorted()
    }

    private mutating func removeExpired(_ now: Instant) {
        renewedAt = renewedAt.filter { now - $0.value <= Self.retention }
    }
}
