import Glibc
import Posix

/// A hashed timer wheel with one deadline per slot, coarse ticks and constant-time operations.
///
/// Postponing a deadline costs a single store: the entry stays in its bucket and is relinked when the wheel reaches
/// that bucket. Timers never fire early, and at most one tick late.
package struct TimerWheel<Index: SlabIndex>: ~Copyable {
    /// One tick is 2^24 ns, about 17 ms.
    private static var tickShift: UInt64 { 24 }
    private static var bucketCount: UInt64 { 1024 }
    private static var bucketMask: UInt64 { bucketCount - 1 }
    private static var absent: UInt32 { .max }

    private let entries: UnsafeMutablePointer<TimerEntry>
    private let capacity: Int
    private let buckets: UnsafeMutablePointer<UInt32>
    /// A bitmap of the timer wheel's buckets that have entries.
    private let occupied: UnsafeMutablePointer<UInt64>
    /// The tick of the timer wheel whose bucket `expire` examines next.
    private var currentTick: UInt64
    private var linkedCount = 0

    package init(capacity: Int, now: Instant) {
        self.capacity = capacity
        // calloc does not touch the pages of a large allocation, so slots that are never used cost no memory.
        entries = calloc(capacity, MemoryLayout<TimerEntry>.stride)!.bindMemory(to: TimerEntry.self, capacity: capacity)
        buckets = .allocate(capacity: Int(TimerWheel.bucketCount))
        buckets.initialize(repeating: TimerWheel.absent, count: Int(TimerWheel.bucketCount))
        occupied = .allocate(capacity: Int(TimerWheel.bucketCount / 64))
        occupied.initialize(repeating: 0, count: Int(TimerWheel.bucketCount / 64))
        currentTick = now.nanoseconds >> TimerWheel.tickShift
    }

    deinit {
        free(entries)
        buckets.deallocate()
        occupied.deallocate()
    }

    @inline(__always)
    package mutating func set(_ slot: Index, at deadline: Instant) {
        precondition(Int(slot.index) < capacity)
        let tick = (deadline.nanoseconds >> TimerWheel.tickShift) &+ 1
        let entry = entries + Int(slot.index)
        entry.pointee.deadline = tick
        if entry.pointee.linkedTick != 0 && entry.pointee.linkedTick <= tick { return }
        if entry.pointee.linkedTick != 0 { unlink(slot.index) }
        link(slot.index)
    }

    @inline(__always)
    package mutating func cancel(_ slot: Index) {
        precondition(Int(slot.index) < capacity)
        entries[Int(slot.index)].deadline = 0
    }

    /// Removes and returns one slot whose deadline has passed, or nil if there is none.
    package mutating func expire(now: Instant) -> Index? {
        let nowTick = now.nanoseconds >> TimerWheel.tickShift
        while currentTick <= nowTick {
            if linkedCount == 0 {
                currentTick = nowTick
                return nil
            }
            let index = buckets[Int(currentTick & TimerWheel.bucketMask)]
            if index == TimerWheel.absent {
                if currentTick == nowTick { return nil }
                currentTick += 1
                continue
            }
            unlink(index)
            let entry = entries + Int(index)
            if entry.pointee.deadline == 0 { continue }
            if entry.pointee.deadline <= currentTick {
                entry.pointee.deadline = 0
                return Index(index)
            }
            link(index)
        }
        return nil
    }

    /// The time at which `expire` should next be called. It may be earlier than the earliest deadline, but never later.
    package func nextDeadline() -> Instant {
        guard linkedCount > 0 else { return .distantFuture }
        let words = TimerWheel.bucketCount / 64
        var tick = currentTick
        for _ in 0...words {
            let word = (tick & TimerWheel.bucketMask) / 64
            let bits = occupied[Int(word)] >> (tick & 63)
            if bits != 0 {
                return Instant(nanoseconds: (tick + UInt64(bits.trailingZeroBitCount)) << TimerWheel.tickShift)
            }
            tick = (tick | 63) + 1
        }
        preconditionFailure("linked entries, but every bucket is marked empty")
    }

    /// Links a timer into the wheel's bucket for its deadline, or into the furthest bucket if the deadline is beyond
    /// the wheel's range.
    private mutating func link(_ index: UInt32) {
        let entry = entries + Int(index)
        let furthest = currentTick + TimerWheel.bucketCount - 1
        let tick = max(min(entry.pointee.deadline, furthest), currentTick)
        let bucket = Int(tick & TimerWheel.bucketMask)
        let head = buckets[bucket]
        entry.pointee.linkedTick = max(tick, 1)
        entry.pointee.next = head
        entry.pointee.previous = TimerWheel.absent
        if head != TimerWheel.absent { entries[Int(head)].previous = index }
        buckets[bucket] = index
        occupied[bucket / 64] |= 1 << UInt64(bucket % 64)
        linkedCount += 1
    }

    private mutating func unlink(_ index: UInt32) {
        let entry = entries + Int(index)
        let bucket = Int(entry.pointee.linkedTick & TimerWheel.bucketMask)
        let (next, previous) = (entry.pointee.next, entry.pointee.previous)
        if next != TimerWheel.absent { entries[Int(next)].previous = previous }
        if previous != TimerWheel.absent {
            entries[Int(previous)].next = next
        } else {
            buckets[bucket] = next
            if next == TimerWheel.absent { occupied[bucket / 64] &= ~(1 << UInt64(bucket % 64)) }
        }
        entry.pointee.linkedTick = 0
        linkedCount -= 1
    }
}

private struct TimerEntry: BitwiseCopyable {
    /// The deadline in ticks, or zero if the timer is not armed.
    var deadline: UInt64
    /// The tick of the timer wheel bucket that contains this timer, or zero if it is in no bucket.
    var linkedTick: UInt64
    var next: UInt32
    var previous: UInt32
}
