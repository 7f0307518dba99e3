import Glibc
import Synchronization

/// A bounded multi-producer, single-consumer queue. Any thread may post. The owning thread calls `wait` or polls
/// `descriptor`, and then drains the messages.
public final class Mailbox<Message: Sendable>: Sendable {
    private struct Queue {
        var messages: [Message] = []
        /// The number of `messages` that do not count against the capacity.
        var replies = 0
        /// Whether the mailbox's consumer thread has been, or is about to be, woken for the queued messages. Further
        /// posts then need no wakeup.
        var isSignalled = false
    }

    private let queue = Lock(Queue())
    private let wake: WakeEvent
    private let capacity: Int

    public init(capacity: Int) throws(SystemError) {
        self.capacity = capacity
        wake = try WakeEvent()
    }

    /// The descriptor that becomes readable when messages are waiting.
    public var descriptor: Int32 { wake.raw }

    /// Queues a message and wakes the owning thread. Returns false and drops the message if the mailbox is full.
    @discardableResult
    public func post(_ message: Message) -> Bool {
        guard postWithoutWaking(message) else { return false }
        wakeOwner()
        return true
    }

    /// Posts a message that must not be dropped, yielding the CPU until the mailbox has capacity.
    public func post(blocking message: Message) {
        while !post(message) { sched_yield() }
    }

    /// Posts the reply to something that the owning thread has asked for. Replies are never dropped and leave the
    /// capacity to other messages, so the owner must bound what it asks for.
    public func post(reply message: Message) {
        queue.withLock { queue in
            queue.messages.append(message)
            queue.replies += 1
        }
        wakeOwner()
    }

    /// Queues a message without waking the owning thread, so that it can handle a whole batch after `wakeOwner`.
    /// Returns false if the mailbox is full.
    @discardableResult
    public func postWithoutWaking(_ message: Message) -> Bool {
        queue.withLock { queue in
            if queue.messages.count - queue.replies >= capacity { return false }
            queue.messages.append(message)
            return true
        }
    }

    /// Wakes the owning thread if messages are waiting. Call this after `postWithoutWaking`.
    public func wakeOwner() {
        let needsWakeup = queue.withLock { queue in
            defer { queue.isSignalled = !queue.messages.isEmpty }
            return !queue.isSignalled && !queue.messages.isEmpty
        }
        if needsWakeup { wake.signal() }
    }

    /// Blocks until a message is waiting or `deadline` passes. Spurious wakeups are possible.
    public func wait(until deadline: Instant = .distantFuture) { Poll.wait(for: descriptor, until: deadline) }

    /// Removes and returns all waiting messages in the order in which they were posted.
    public func drain() -> [Message] {
        wake.clear()
        return queue.withLock { queue in
            let all = queue.messages
            queue = Queue()
            return all
        }
    }
}
