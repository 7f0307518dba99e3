import Posix

/// Exponential backoff for leader resignations and for retries of a failed address claim. If no node can hold the
/// addresses, resigning does not help, and the cluster still needs a leader for its other work.
package struct ClaimBackoff: Equatable, Sendable {
    /// The initial delay between two attempts. It doubles up to `maxDelay`, and resets after twice `maxDelay` without
    /// an attempt.
    package static let shortestPause = Nanoseconds.seconds(1)
    package static let longestPause = Nanoseconds.seconds(5)

    private var last: Instant?
    private var pause = shortestPause

    package init() {}

    package var next: Instant { last.map { $0 + pause } ?? .zero }

    package mutating func record(at now: Instant) {
        let wasCalm = last.map { now - $0 >= Self.longestPause * 2 } ?? true
        pause = wasCalm ? Self.shortestPause : min(pause * 2, Self.longestPause)
        last = now
    }
}
