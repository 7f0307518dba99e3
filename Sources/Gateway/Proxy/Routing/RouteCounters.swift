import Model
import Posix
import Synchronization

/// One worker's counters for one route: two CPU cache lines that only this worker writes and any thread may read.
struct RouteCounters {
    fileprivate static let count = 16
    fileprivate static let offsetOfAbandoned = 5
    fileprivate static let offsetOfDuration = 6
    fileprivate static let offsetOfDurations = 7

    private let counters: UnsafeMutablePointer<Atomic<UInt64>>

    /// Selects one worker's counters for a route.
    ///
    /// - Parameter base: The start of all workers' counters, which the route's `RouteCountersOwner` owns.
    @inline(__always)
    init(_ base: UnsafeMutablePointer<Atomic<UInt64>>, worker: Int) { counters = base + worker * RouteCounters.count }

    fileprivate subscript(index: Int) -> UInt64 { counters[index].load(ordering: .relaxed) }

    /// Counts a finished request. `status` is 0 if there was no response.
    @inline(__always)
    func recordRequest(status: UInt16, duration: Nanoseconds) {
        switch status / 100 {
        case 0: return counters[RouteCounters.offsetOfAbandoned].increase()
        case 1: return counters[0].increase()
        case let digit: counters[min(Int(digit), 5) - 1].increase()
        }
        counters[RouteCounters.offsetOfDuration].increase(by: duration.count)
        counters[RouteCounters.offsetOfDurations + RouteCounters.bucket(of: duration)].increase()
    }

    /// Returns the histogram bucket for a duration. Each bucket's bound is four times the previous one.
    @inline(__always)
    private static func bucket(of duration: Nanoseconds) -> Int {
        let milliseconds = duration.count / 1_000_000
        return min((65 - milliseconds.leadingZeroBitCount) / 2, 8)
    }
}

/// Owns the per-worker counters of a route, which survive configuration changes.
final class RouteCountersOwner: @unchecked Sendable {
    /// The start of the counters of all workers, which `RouteCounters` indexes by worker.
    let counters: UnsafeMutablePointer<Atomic<UInt64>>
    private let workers: Int

    /// Allocates a route's counters for each worker.
    ///
    /// - Parameter workers: The number of workers that serve clients. The worker that serves other nodes' cache fetches
    ///   gets an extra block of counters that is never reported.
    init(workers: Int) {
        self.workers = workers
        let count = (workers + 1) * RouteCounters.count
        let memory = UnsafeMutableRawPointer.allocate(byteCount: count * MemoryLayout<UInt64>.stride, alignment: 64)
        counters = memory.bindMemory(to: Atomic<UInt64>.self, capacity: count)
        for index in 0..<count { (counters + index).initialize(to: Atomic(0)) }
    }

    deinit {
        counters.deinitialize(count: (workers + 1) * RouteCounters.count)
        UnsafeMutableRawPointer(counters).deallocate()
    }

    /// The sum of the counters of all workers that serve clients.
    var stats: RouteStats {
        var total = RouteStats()
        for worker in 0..<workers { total.add(RouteCounters(counters, worker: worker)) }
        return total
    }
}

extension RouteStats {
    fileprivate mutating func add(_ counters: RouteCounters) {
        for index in responses.indices { responses[index] &+= counters[index] }
        abandoned &+= counters[RouteCounters.offsetOfAbandoned]
        totalDuration = totalDuration + Nanoseconds(counters[RouteCounters.offsetOfDuration])
        for index in durationBuckets.indices {
            durationBuckets[index] &+= counters[RouteCounters.offsetOfDurations + index]
        }
    }
}
