import Posix

/// Decides when a drained node reports `NodeVitals.hasHandedOver`.
///
/// A node's addresses and its count of forwarded connections reach peers in separate messages, and the count lags behind
/// a move. Without this flag beside it, a count of zero could predate the move.
package struct DrainHandoverTimer: Sendable {
    /// The longest time from the release of an address until `ForwardingStatus` counts its connections.
    package static let countDelay = Nanoseconds.milliseconds(250)

    /// The time at which `update` must be called again.
    package private(set) var nextDeadline = Instant.distantFuture
    private var releasedAt: Instant?

    package init() {}

    /// Returns whether the node has handed over.
    package mutating func update(isDrained: Bool, holdsAddresses: Bool, at now: Instant) -> Bool {
        releasedAt = holdsAddresses ? nil : releasedAt ?? now
        let countedAt = releasedAt.map { $0 + Self.countDelay } ?? .distantFuture
        nextDeadline = isDrained && now < countedAt ? countedAt : .distantFuture
        return isDrained && now >= countedAt
    }
}
