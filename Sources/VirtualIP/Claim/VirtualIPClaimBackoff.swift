import Posix

/// Exponential backoff for leader resignations and for retries of a failed address claim. If no node can hold the
/// addresses, resigning does not help, and the cluster still needs a leader for its other work.
package struct VirtualIPClaimBackoff: Equatable, Sendable {
    /// The initial delay between two attempts to claim a virtual address, or between two resignations as leader. It
    /// doubles up to `maxDelay`, and resets after twice `maxDelay` without an attempt.
    package static let minDelay = Nanoseconds.seconds(1)
    package static let maxDelay = Nanoseconds.seconds(5)

    private var lastAttemptAt: Instant?
    private var delay = minDelay

    package init() {}

    package var nextAllowedAt: Instant { lastAttemptAt.map { $0 + delay } ?? .zero }

    package mutating func record(at now: Instant) {
        let shouldReset = lastAttemptAt.map { now - $0 >= Self.maxDelay * 2 } ?? true
        delay = shouldReset ? Self.minDelay : min(delay * 2, Self.maxDelay)
        lastAttemptAt = now
    }
}
