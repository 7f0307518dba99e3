import Proxy
import Testing

@Suite struct TLSHandshakeQueueTests {
    private func queue(of count: UInt32) -> TLSHandshakeQueue {
        var queue = TLSHandshakeQueue()
        for index in 0..<count { queue.append(ConnectionSlot(index)) }
        return queue
    }

    @Test func idleTurnStartsOneHandshakeInArrivalOrder() {
        var queue = queue(of: 3)
        for index in 0..<3 {
            queue.startTurn()
            #expect(queue.next() == ConnectionSlot(UInt32(index)))
            #expect(queue.next() == nil)
        }
        #expect(queue.isEmpty)
        queue.startTurn()
        #expect(queue.next() == nil)
    }

    @Test func busyTurnStartsMoreHandshakes() {
        var queue = queue(of: 10)
        queue.startTurn()
        for _ in 0..<(3 * TLSHandshakeQueue.completionsPerHandshake) { queue.recordCompletion() }
        #expect((0..<10).prefix { _ in queue.next() != nil }.count == 4)
        queue.startTurn()
        #expect(queue.next() == ConnectionSlot(4))
        #expect(queue.next() == nil)
    }

    @Test func keepsOrderWhileMoreHandshakesArrive() {
        var queue = queue(of: 3000)
        for index in 0..<6000 {
            queue.startTurn()
            #expect(queue.next() == ConnectionSlot(UInt32(index)))
            queue.append(ConnectionSlot(UInt32(3000 + index)))
        }
        #expect(!queue.isEmpty)
    }
}
