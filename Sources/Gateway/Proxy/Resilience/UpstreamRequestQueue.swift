/// The FIFO queue of requests that wait for one upstream's capacity or for a reachable backend, across all workers of a
/// node.
package struct UpstreamRequestQueue: Sendable {
    package struct Waiter: Equatable, Sendable {
        package var worker: Int
        package var request: RequestSlot
        /// Identifies the queued request and its order within the upstream's queue. Tickets increase and are never 0.
        package var ticket: UInt64
    }

    private var waiters: [Waiter] = []
    /// The index of the first waiter that is still queued. Entries before it have been dequeued.
    private var head = 0
    private var lastTicket: UInt64 = 0

    package init() {}

    package var count: Int { waiters.count - head }

    /// Appends a request to the queue. Returns nil if `limit` requests are already queued.
    package mutating func enqueue(worker: Int, request: RequestSlot, limit: Int) -> Waiter? {
        guard count < limit else { return nil }
        lastTicket += 1
        let waiter = Waiter(worker: worker, request: request, ticket: lastTicket)
        waiters.append(waiter)
        return waiter
    }

    /// Puts a waiter that was woken too early back into its original position, in ticket order.
    package mutating func requeue(_ waiter: Waiter) {
        let position = waiters[head...].firstIndex { $0.ticket > waiter.ticket } ?? waiters.count
        if head > 0, position == head {
            head -= 1
            waiters[head] = waiter
        } else {
            waiters.insert(waiter, at: position)
        }
    }

    /// Removes and returns the oldest waiter, or nil if the queue is empty.
    package mutating func dequeue() -> Waiter? {
        guard head < waiters.count else { return nil }
        head += 1
        let waiter = waiters[head - 1]
        // Compact only when more than half of the array has been dequeued, so that the amortized cost is constant.
        if head * 2 > waiters.count {
            waiters.removeFirst(head)
            head = 0
        }
        return waiter
    }

    /// Removes the request with this ticket from the queue because it stops waiting. Returns false if it has already
    /// been dequeued.
    package mutating func remove(_ ticket: UInt64) -> Bool {
        // Search from the front, because the waiters that give up are usually the oldest.
        guard let index = waiters[head...].firstIndex(where: { $0.ticket == ticket }) else { return false }
        waiters.remove(at: index)
        return true
    }
}
