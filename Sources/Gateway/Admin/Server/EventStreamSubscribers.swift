import Posix
import Synchronization

/// Tracks the event stream subscribers of the admin server and limits how often changes are published to them.
struct EventStreamSubscribers {
    /// The subscriptions, keyed by connection token.
    var watchers: [UInt64: EventStreamSubscription] = [:]
    var feed = EventStreamFeed()
    var hasNews = false
    private var pausedUntil = Instant.zero

    /// The time at which pending changes are due to be published, or the distant future if there is nothing to publish.
    var nextRound: Instant { hasNews && !watchers.isEmpty ? pausedUntil : .distantFuture }

    /// Returns whether changes are due to be published, and if so starts the next rate-limiting interval.
    mutating func takeRound(at now: Instant) -> Bool {
        guard now >= nextRound else { return false }
        hasNews = false
        pausedUntil = now + AdminLimits.streamPause
        return true
    }
}

/// An atomic flag that coalesces change notifications, so that at most one waits in a mailbox.
final class CoalescingFlag: Sendable {
    private let isSet = Atomic(false)

    /// Sets the flag and returns true if it was clear before.
    func set() -> Bool { !isSet.exchange(true, ordering: .acquiringAndReleasing) }
    func clear() { isSet.store(false, ordering: .releasing) }
}
