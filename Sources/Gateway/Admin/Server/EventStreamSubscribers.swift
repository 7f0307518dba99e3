import Posix
import Synchronization

/// Tracks the event stream subscribers of the admin server and limits how often changes are published to them.
struct EventStreamSubscribers {
    /// The subscriptions, keyed by connection token.
    var subscribers: [UInt64: EventStreamSubscription] = [:]
    var feed = EventStreamFeed()
    var hasChanges = false
    private var earliestPublish = Instant.zero

    /// The time at which pending changes are due to be published, or the distant future if there is nothing to publish.
    var nextPublish: Instant { hasChanges && !subscribers.isEmpty ? earliestPublish : .distantFuture }

    /// Returns whether changes are due to be published, and if so starts the next rate-limiting interval.
    mutating func shouldPublish(at now: Instant) -> Bool {
        guard now >= nextPublish else { return false }
        hasChanges = false
        earliestPublish = now + AdminLimits.minStreamInterval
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
