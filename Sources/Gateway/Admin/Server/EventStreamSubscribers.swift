import Posix
import Synchronization

/// Tracks the event stream subscribers of the admin server and limits how often changes are published to them.
struct EventStreamSubscribers {
    /// The subscription of each event stream client, keyed by the ID of its connection.
    var subscribers: [UInt64: EventStreamSubscription] = [:]
    var feed = EventStreamFeed()
    var hasChanges = false
    private var earliestPublish = Instant.zero

    /// The time at which pending cluster changes are due to be sent to event stream subscribers, or the distant future
    /// if there is nothing to send.
    var nextPublish: Instant { hasChanges && !subscribers.isEmpty ? earliestPublish : .distantFuture }

    /// Returns whether cluster changes are due to be sent to event stream subscribers. If so, marks them as sent and
    /// starts the minimum interval until the next batch.
    mutating func startPublishingIfDue(at now: Instant) -> Bool {
        guard now >= nextPublish else { return false }
        hasChanges = false
        earliestPublish = now + AdminLimits.minStreamInterval
        return true
    }
}

/// An atomic flag that coalesces change notifications, so that at most one waits in the receiving thread's event queue.
final class CoalescingFlag: Sendable {
    private let isSet = Atomic(false)

    /// Sets the flag and returns true if it was clear before.
    func set() -> Bool { !isSet.exchange(true, ordering: .acquiringAndReleasing) }
    func clear() { isSet.store(false, ordering: .releasing) }
}
