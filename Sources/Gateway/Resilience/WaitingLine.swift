/// The requests of one upstream that wait for room or for a backend, over all workers of a node, in the order in which
/// they came.
package struct WaitingLine: Sendable {
    package struct Waiter: Equatable, Sendable {
        package var worker: Int
        package var request: RequestSlot
        /// Different for each wait of a node's upstream, never 0.
        package var ticket: UInt64
    }

    private var waiters: [Waiter] = []
    /// The waiters in front of it have left.
    private var head = 0
    private var lastTicket: UInt64 = 0

    package init() {}

    package var count: Int { waiters.count - head }

    /// Nil when `limit` requests wait already.
    package mutating func enter(worker: Int, request: RequestSlot, limit: Int) -> Waiter? {
        guard count < limit else { return nil }
        lastTicket += 1
        let waiter = Waiter(worker: worker, request: request, ticket: lastTicket)
        waiters.append(waiter)
        return waiter
    }

    /// Puts one that was called too early back to its place: in front, but for others that came before it.
    package mutating func goBack(_ waiter: Waiter) {
        let place = waiters[head...].firstIndex { $0.ticket > waiter.ticket } ?? waiters.count
        if head > 0, place == head {
            head -= 1
            waiters[head] = waiter
        } else {
            waiters.insert(waiter, at: place)
        }
    }

    /// Calls the next one; it has then left.
    package mutating func call() -> Waiter? {
        guard head < waiters.count else { return nil }
        head += 1
        let waiter = waiters[head - 1]
        // Each is moved once for each time that it leaves half of the memory behind.
        if head * 2 > waiters.count {
            waiters.removeFirst(head)
            head = 0
        }
        return waiter
    }

    /// One leaves without having been called; false if it was called before.
    package mutating func leave(_ ticket: UInt64) -> Bool {
        // Those that leave are mostly the ones that have waited longest.
        guard let index = waiters[head...].firstIndex(where: { $0.ticket == ticket }) else { return false }
        waiters.remove(at: index)
        return true
    }
}
