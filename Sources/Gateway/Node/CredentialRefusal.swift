import Posix
import Raft

/// Decides whether a node refuses credentials, because its disk has kept it from commits that may have revoked some.
package struct CredentialRefusal {
    private var missedCommits: ApplyLagDetector = ApplyLagDetector(timeout: RaftTiming.enforcementTimeout)
    /// The refusal lasts until this index is in force, even if the disk recovers earlier.
    private var awaited: LogIndex = .zero
    package private(set) var isActive: Bool = false

    package init() {}

    package mutating func update(applied: LogIndex, inForce: LogIndex, commitAwaitingStorage: LogIndex, at now: Instant)
    {
        missedCommits.update(served: applied, committed: commitAwaitingStorage, at: now)
        // Commits that arrive promptly are not awaited, because a steady stream of them would never let the refusal end.
        if missedCommits.isStale || applied < awaited { awaited = max(awaited, commitAwaitingStorage) }
        isActive = inForce < awaited
    }
}
