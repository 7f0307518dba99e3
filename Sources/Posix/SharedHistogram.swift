import Synchronization

/// A lock-free latency histogram with one writing thread and any number of readers. A reader may see a sample in the
/// sum before it appears in its bucket.
public final class SharedHistogram: @unchecked Sendable {
    private let counters: UnsafeMutablePointer<Atomic<UInt64>>

    public init() {
        counters = .allocate(capacity: HistogramCounters.count)
        for index in 0..<HistogramCounters.count { (counters + index).initialize(to: Atomic(0)) }
    }

    deinit {
        counters.deinitialize(count: HistogramCounters.count)
        counters.deallocate()
    }

    /// Records a sample. Only one thread may call this at a time.
    public func record(_ duration: Nanoseconds) { HistogramCounters(counters).record(duration) }

    public var snapshot: LatencyHistogram { HistogramCounters(counters).snapshot }
}

/// A view of the counters of a single-writer histogram in memory that the caller owns. The sum in nanoseconds comes
/// first, followed by the buckets.
public struct HistogramCounters {
    public static let count = 1 + LatencyBuckets.count
    private let counters: UnsafeMutablePointer<Atomic<UInt64>>

    /// - Parameter counters: A pointer to `HistogramCounters.count` initialized counters, which hold the histogram's
    ///   sum and buckets.
    public init(_ counters: UnsafeMutablePointer<Atomic<UInt64>>) { self.counters = counters }

    public func record(_ duration: Nanoseconds) {
        Self.increase(counters, by: duration.count)
        Self.increase(counters + 1 + LatencyBuckets.index(of: duration), by: 1)
    }

    public var snapshot: LatencyHistogram {
        let sum = Nanoseconds(counters.pointee.load(ordering: .relaxed))
        let counts = (0..<LatencyBuckets.count).map { counters[1 + $0].load(ordering: .relaxed) }
        return LatencyHistogram(counts: counts, sum: sum)
    }

    /// Adds with a plain load and store. There is only one writer, so a locked instruction is unnecessary.
    @inline(__always)
    private static func increase(_ counter: UnsafeMutablePointer<Atomic<UInt64>>, by amount: UInt64) {
        counter.pointee.store(counter.pointee.load(ordering: .relaxed) &+ amount, ordering: .relaxed)
    }
}
