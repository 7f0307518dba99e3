import Posix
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

    @Test func liveSlotsLeaveOutThoseFreedMeanwhile() {
        var slab = Slab<Int, ConnectionSlot>(firstIndex: 10, capacity: 4)
        for value in 0..<3 { _ = slab.insert(value) }
        var visited: [UInt32] = []
        for slot in slab.liveSlots {
            if visited.isEmpty { slab.remove(ConnectionSlot(11)) }
            visited.append(slot.index)
        }
        let live = (UInt32(9)...14).filter { slab.isLive(ConnectionSlot($0)) }
        #expect(visited == [10, 12] && live == visited)
    }

    @Test func doubleFreeTraps() async {
        let result = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
            var slab = Slab<Int, ConnectionSlot>(firstIndex: 0, capacity: 2)
            _ = slab.insert(1)
            for _ in 0..<2 { slab.remove(ConnectionSlot(0)) }
        }
        #expect(result?.standardErrorContent.contains("double free".utf8) == true)
    }

    @Test(.enabled(if: !isOptimizedBuild, "needs an unoptimised build"))
    func accessToAFreeSlotTraps() async {
        let result = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
            var slab = Slab<Int, ConnectionSlot>(firstIndex: 0, capacity: 2)
            _ = slab.insert(1)
            slab.remove(ConnectionSlot(0))
            _ = slab[ConnectionSlot(0)]
        }
        #expect(result?.standardErrorContent.contains("free slot".utf8) == true)
    }
}
