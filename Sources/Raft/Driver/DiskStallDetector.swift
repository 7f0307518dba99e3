import Posix

/// Tracks the write tickets that the disk has not completed, in order to detect a stalled disk.
package struct DiskStallDetector {
    /// A slow disk shows only during writes, so it is remembered until its next test can have stalled.
    private static let slowPeriod: Nanoseconds = .seconds(6)

    private let stallTimeout: Nanoseconds
    private var tickets: [(id: RaftDiskWrite.ID, since: Instant, bytes: Int)] = []
    /// The start of the periodic test write, while it is in flight.
    package private(set) var checkStart: Instant?
    /// Whether a write has stalled, and none has completed since.
    package private(set) var isStalled = false
    private var lastProgress: Instant = .zero
    private var slowUntil: Instant = .zero

    package init(stallTimeout: Nanoseconds) { self.stallTimeout = stallTimeout }

    package mutating func add(_ id: RaftDiskWrite.ID, bytes: Int = 0, at now: Instant) {
        tickets.append((id, now, bytes))
    }

    package var bytes: Int { tickets.reduce(0) { $0 + $1.bytes } }

    package mutating func recordCompletion(through id: RaftDiskWrite.ID, at now: Instant) {
        tickets.removeAll { $0.id <= id }
        recordProgress(at: now)
    }

    package mutating func startCheck(at now: Instant) { checkStart = now }

    package mutating func finishCheck(at now: Instant) {
        checkStart = nil
        recordProgress(at: now)
    }

    private mutating func recordProgress(at now: Instant) {
        if isStalled { slowUntil = now + Self.slowPeriod }
        (isStalled, lastProgress) = (false, now)
    }

    /// Time in the queue does not count, or a slow disk with steady work would never cease to be stalled.
    private var waitingSince: Instant? {
        let oldest = min(tickets.first?.since ?? .distantFuture, checkStart ?? .distantFuture)
        return oldest == .distantFuture ? nil : max(oldest, lastProgress)
    }

    package func isSlow(at now: Instant) -> Bool { isStalled || now < slowUntil }

    /// The time at which the oldest write counts as stalled. It is `distantFuture` if no write is pending or the stall
    /// was already reported.
    package var nextDeadline: Instant {
        guard !isStalled, let waitingSince else { return .distantFuture }
        return waitingSince + stallTimeout
    }

    /// Returns how long the oldest write has been waiting if it has stalled. Each stall is reported only once.
    package mutating func detectStall(at now: Instant) -> Nanoseconds? {
        guard nextDeadline <= now, let waitingSince else { return nil }
        isStalled = true
        return now - waitingSince
    }
}
