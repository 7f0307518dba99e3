import Model
import Posix
import Synchronization

/// One worker's counters for one route: whole CPU cache lines that only this worker writes and any thread may read.
/// A quick, successful request touches only the first two.
struct RouteCounters {
    fileprivate static let count = 32
    fileprivate static let offsetOfDuration = ServedCounters.count
    fileprivate static let offsetOfResponses = offsetOfDuration + 1
    fileprivate static let offsetOfDurations = offsetOfResponses + 5
    fileprivate static let offsetOfAbandoned = count - 1

    private let counters: UnsafeMutablePointer<Atomic<UInt64>>

    /// Selects one worker's counters for a route.
    ///
    /// - Parameter base: The start of all workers' counters, which the route's `RouteCountersOwner` owns.
    @inline(__always)
    init(_ base: UnsafeMutablePointer<Atomic<UInt64>>, worker: Int) {
        counters = base + worker * PerWorkerCounters.stride
    }

    fileprivate subscript(index: Int) -> UInt64 { counters[index].load(ordering: .relaxed) }

    @inline(__always)
    var served: ServedCounters { ServedCounters(counters) }

    @inline(__always)
    func prefetchCommonLines() { prefetch(counters, cacheLines: 2) }

    /// Counts a finished request. `status` is 0 if there was no response.
    @inline(__always)
    func recordRequest(status: UInt16, duration: Nanoseconds) {
        switch status / 100 {
        case 0: return counters[RouteCounters.offsetOfAbandoned].increase()
        case 1: return counters[RouteCounters.offsetOfResponses].increase()
        case let digit: counters[RouteCounters.offsetOfResponses + min(Int(digit), 5) - 1].increase()
        }
        counters[RouteCounters.offsetOfDuration].increase(by: duration.count)
        counters[RouteCounters.offsetOfDurations + RouteCounters.bucket(of: duration)].increase()
    }

    /// Returns the histogram bucket for a duration. Each bucket's bound is twice the previous one.
    @inline(__always)
    private static func bucket(of duration: Nanoseconds) -> Int {
        min(64 - (duration.count / 250_000).leadingZeroBitCount, 17)
    }
}

/// Owns the per-worker counters of a route, which survive configuration changes.
final class RouteCountersOwner: @unchecked Sendable {
    /// The start of the counters of all workers, which `RouteCounters` indexes by worker.
    var counters: UnsafeMutablePointer<Atomic<UInt64>> { storage.base }
    private let storage: PerWorkerCounters
    private let workers: Int

    /// Allocates a route's counters for each worker.
    ///
    /// - Parameter workers: The number of workers that serve clients. The worker that serves other nodes' cache fetches
    ///   gets an extra block of counters that is never reported.
    init(workers: Int) {
        self.workers = workers
        storage = PerWorkerCounters(count: RouteCounters.count, workers: workers + 1)
    }

    /// The sum of the counters of all workers that serve clients.
    var stats: RouteStats {
        var total = RouteStats()
        for worker in 0..<workers { total.add(RouteCounters(counters, worker: worker)) }
        return total
    }

    var totals: RouteTotals {
        var total: RouteTotals = RouteTotals()
        for worker in 0..<workers { total.add(RouteCounters(counters, worker: worker)) }
        return total
    }

    var served: ServedRequests {
        var total = ServedRequests()
        for worker in 0..<workers { RouteCounters(counters, worker: worker).served.add(to: &total) }
        return total
    }
}

extension RouteTotals {
    fileprivate mutating func add(_ counters: RouteCounters) {
        func count(ofClass digit: Int) -> UInt64 { counters[RouteCounters.offsetOfResponses + digit - 1] }
        clientErrors &+= count(ofClass: 4)
        serverErrors &+= count(ofClass: 5)
        for digit in 2...5 { responses &+= count(ofClass: digit) }
        duration = duration + Nanoseconds(counters[RouteCounters.offsetOfDuration])
    }
}

extension RouteStats {
    fileprivate mutating func add(_ counters: RouteCounters) {
        for index in responses.indices { responses[index] &+= counters[RouteCounters.offsetOfResponses + index] }
        abandoned &+= counters[RouteCounters.offsetOfAbandoned]
        totalDuration = totalDuration + Nanoseconds(counters[RouteCounters.offsetOfDuration])
        for index in durationBuckets.indices {
            durationBuckets[index] &+= counters[RouteCounters.offsetOfDurations + index]
        }
    }
}
