import Posix
import Synchronization

/// A single-producer, single-consumer ring buffer that carries complete log lines from one worker to the writer thread.
final class AccessLogQueue: @unchecked Sendable {
    private let capacity: Int
    private let base: UnsafeMutableRawPointer
    /// The ring buffer's write position: `head` counts all log bytes that the worker has ever enqueued, and `tail` all
    /// that the writer thread has ever dequeued.
    private let head = Atomic<Int>(0)
    private let tail = Atomic<Int>(0)
    private let droppedLines = Atomic<UInt64>(0)
    private let wakeup: AccessLogWakeup

    init(capacity: Int, wakeup: AccessLogWakeup) {
        self.capacity = capacity
        self.wakeup = wakeup
        base = .allocate(byteCount: capacity, alignment: 64)
    }

    deinit { base.deallocate() }

    var dropped: UInt64 { droppedLines.load(ordering: .relaxed) }

    /// Appends a log line, or drops it if the queue is full. Only the owning worker may call this.
    func enqueue(_ line: UnsafeRawBufferPointer) {
        let start = head.load(ordering: .relaxed)
        let used = start - tail.load(ordering: .acquiring)
        guard line.count <= capacity - used else { return droppedLines.increase() }
        let offset = start & (capacity - 1)
        let first = min(line.count, capacity - offset)
        (base + offset).copyMemory(from: line.baseAddress!, byteCount: first)
        if first < line.count { base.copyMemory(from: line.baseAddress! + first, byteCount: line.count - first) }
        // Sequential consistency prevents a lost wakeup: either the log writer thread sees this log line, or this
        // thread sees that the writer is asleep.
        head.store(start + line.count, ordering: .sequentiallyConsistent)
        prefetch(base + offset + first, cacheLines: 6)
        let isHalfFull = used <= capacity / 2 && used + line.count > capacity / 2
        wakeup.notifyLineQueued(isUrgent: isHalfFull)
    }

    var isEmpty: Bool { head.load(ordering: .sequentiallyConsistent) == tail.load(ordering: .relaxed) }

    /// Passes all queued log lines to `body`, in two parts if the ring buffer wraps around. Only the writer thread may
    /// call this.
    ///
    /// - Returns: False if the queue was empty.
    func drain(_ body: (UnsafeRawBufferPointer) -> Void) -> Bool {
        let end = head.load(ordering: .acquiring)
        var start = tail.load(ordering: .relaxed)
        if start == end { return false }
        while start < end {
            let offset = start & (capacity - 1)
            let count = min(end - start, capacity - offset)
            body(UnsafeRawBufferPointer(start: base + offset, count: count))
            start += count
            tail.store(start, ordering: .releasing)
        }
        return true
    }
}

/// Wakes the access log's writer thread. While lines keep arriving, the writer polls every `batchInterval`
/// instead, so that a busy worker does not make a system call per line.
final class AccessLogWakeup: Sendable {
    /// How long the log writer waits between two batches while lines keep arriving.
    static let batchInterval = Nanoseconds.milliseconds(20)

    private let isAsleep = Atomic<Bool>(false)
    private let event: WakeEvent

    init() throws(SystemError) { event = try WakeEvent() }

    var descriptor: Int32 { event.raw }

    @inline(__always)
    func notifyLineQueued(isUrgent: Bool) {
        guard isUrgent || isAsleep.load(ordering: .sequentiallyConsistent) else { return }
        wake()
    }

    func wake() {
        isAsleep.store(false, ordering: .relaxed)
        event.signal()
    }

    /// Announces that the log writer is about to block on `descriptor` without a timeout, so that the next line wakes
    /// it.
    func prepareToSleep() { isAsleep.store(true, ordering: .sequentiallyConsistent) }

    func didWake() {
        isAsleep.store(false, ordering: .relaxed)
        event.clear()
    }
}
