import Posix
import Proxy
import Testing

@Suite struct RequestQueueTests {
    @Test func fullQueueRejectsWaiters() {
        var queue = UpstreamRequestQueue()
        let entered = (0..<5).map { queue.enqueue(worker: 0, request: RequestSlot($0), limit: 3) != nil }
        #expect(entered == [true, true, true, false, false])
        let none = queue.enqueue(worker: 0, request: RequestSlot(9), limit: 0)
        #expect(none == nil)
    }

    /// Compares the queue with a plain array. Waiters are dequeued in FIFO order, even if some leave or are put back.
    @Test(arguments: (1...20).map { UInt64($0) * 104_659 })
    func randomOperationsPreserveFIFOOrder(seed: UInt64) throws {
        var random = RandomSource(seed: seed)
        var queue = UpstreamRequestQueue()
        var model: [UpstreamRequestQueue.Waiter] = []
        var dequeued: [UpstreamRequestQueue.Waiter] = []
        var tickets: Set<UInt64> = []
        for step in 0..<5_000 {
            switch random.below(7) {
            case 0...2:
                let waiter = queue.enqueue(worker: Int(random.below(4)), request: RequestSlot(UInt32(step)), limit: 30)
                try #require((waiter != nil) == (model.count < 30), "step \(step)")
                if let waiter {
                    try #require(tickets.insert(waiter.ticket).inserted && waiter.ticket != 0)
                    model.append(waiter)
                }
            case 3, 4:
                let waiter = queue.dequeue()
                try #require(waiter == model.first, "step \(step)")
                if let waiter {
                    model.removeFirst()
                    dequeued.append(waiter)
                }
            case 5:
                guard let waiter = dequeued.popLast() else { continue }
                queue.requeue(waiter)
                model.insert(waiter, at: 0)
            case _:
                guard let waiter = model.randomElement(using: &random) else { continue }
                let left = queue.remove(waiter.ticket)
                try #require(left, "step \(step)")
                model.removeAll { $0 == waiter }
                let again = queue.remove(waiter.ticket)
                try #require(!again, "step \(step)")
            }
            try #require(queue.count == model.count, "step \(step)")
        }
    }
}
