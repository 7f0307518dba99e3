import Posix
import Raft
import Testing

struct OutstandingWritesTests {
    private let start = Instant(nanoseconds: 1000)

    @Test func stallIsDetectedOnceAtTheTimeout() {
        var writes = DiskStallDetector(stallTimeout: Nanoseconds(50))
        writes.add(.init(1), at: start)
        writes.add(.init(2), at: start + Nanoseconds(20))
        #expect(writes.nextDeadline == start + Nanoseconds(50))
        #expect(writes.detectStall(at: start + Nanoseconds(49)) == nil)
        #expect(writes.detectStall(at: start + Nanoseconds(50)) == Nanoseconds(50))
        #expect(writes.detectStall(at: start + Nanoseconds(90)) == nil)
        #expect(writes.nextDeadline == .distantFuture)
    }

    @Test func completedWriteEndsTheStallAndTimesTheNextTicket() {
        var writes = DiskStallDetector(stallTimeout: Nanoseconds(50))
        writes.add(.init(1), at: start)
        writes.add(.init(2), at: start + Nanoseconds(20))
        #expect(writes.detectStall(at: start + Nanoseconds(60)) != nil)
        writes.recordCompletion(through: .init(1), at: start + Nanoseconds(60))
        #expect(writes.isSlow(at: start + .seconds(6)) && !writes.isSlow(at: start + .seconds(7)))
        #expect(writes.nextDeadline == start + Nanoseconds(110))
        writes.recordCompletion(through: .init(2), at: start + Nanoseconds(60))
        #expect(writes.nextDeadline == .distantFuture)
    }
}
