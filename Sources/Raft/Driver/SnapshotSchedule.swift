import Posix

struct SnapshotSchedule {
    private let policy: SnapshotPolicy
    private var entries: UInt64 = 0
    private var bytes: UInt64 = 0
    private(set) var isInProgress = false
    private var notBefore = Instant.zero

    private static let retryDelay = Nanoseconds.seconds(30)

    init(_ policy: SnapshotPolicy) { self.policy = policy }

    mutating func recordAppliedEntry(commandBytes: Int) {
        entries += 1
        bytes += UInt64(commandBytes)
    }

    /// Returns true if a snapshot is due and marks it as in progress. No further one starts until `recordSave` or
    /// `recordFailure` is called.
    mutating func startIfDue(at now: Instant) -> Bool {
        guard !isInProgress, now >= notBefore, entries >= policy.entries || bytes >= policy.commandBytes else {
            return false
        }
        isInProgress = true
        entries = 0
        bytes = 0
        return true
    }

    mutating func recordSave() { isInProgress = false }

    /// Records that the snapshot could not be saved. It stays due and is retried after `retryDelay`.
    mutating func recordFailure(at now: Instant) {
        isInProgress = false
        entries = max(entries, policy.entries)
        notBefore = now + Self.retryDelay
    }
}
