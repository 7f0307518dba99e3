import Proxy
import Testing

@Suite struct SlabTests {
    @Test func allocatesEachSlotOnceUntilFull() {
        var slab = Slab<Int, ConnectionSlot>(firstIndex: 100, capacity: 3)
        let slots = (0..<3).map { slab.insert($0) }
        #expect(slots == [ConnectionSlot(100), ConnectionSlot(101), ConnectionSlot(102)])
        #expect(slab.insert(9) == nil)
        #expect(slab[ConnectionSlot(101)].pointee == 1)
        #expect(slab.count == 3)
        #expect(
            slab.contains(ConnectionSlot(102)) && !slab.contains(ConnectionSlot(103))
                && !slab.contains(ConnectionSlot(99)))
    }

    @Test func reusesTheMostRecentlyFreedSlotFirst() {
        var slab = Slab<Int, ConnectionSlot>(firstIndex: 0, capacity: 4)
        for value in 0..<4 { _ = slab.insert(value) }
        slab.remove(ConnectionSlot(1))
        slab.remove(ConnectionSlot(2))
        #expect(slab.insert(7) == ConnectionSlot(2))
        #expect(slab.insert(8) == ConnectionSlot(1))
        #expect(slab[ConnectionSlot(2)].pointee == 7)
    }
}
