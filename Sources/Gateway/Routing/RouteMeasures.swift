import Posix
import Synchronization

/// What was counted of the requests that one route took, since the route came or the node began.
package struct RouteMeasures: Sendable {
    /// Final responses by the first digit of their status, from 1xx (tunnels) to 5xx; made here or by a backend.
    package var responses: [UInt64] = [0, 0, 0, 0, 0]
    /// Requests that ended without a response, mostly because their client had gone.
    package var abandoned: UInt64 = 0
    /// From the request's head to the response's last byte, in all but tunnels: how long in all, and how many took less than each
    /// of `bounds`, and longer.
    package var duration = Nanoseconds.zero
    package var durations = [UInt64](repeating: 0, count: RouteMeasures.bounds.count + 1)

    package init() {}

    /// Few, as there may be ten thousand routes.
    package static let bounds: [Nanoseconds] = (0..<8).map { .milliseconds(1 << (2 * UInt64($0))) }

    package var requestCount: UInt64 { responses.reduce(abandoned, &+) }

    fileprivate mutating func add(_ cells: RouteCells) {
        for index in responses.indices { responses[index] &+= cells[index] }
        abandoned &+= cells[RouteCells.offsetOfAbandoned]
        duration = duration + Nanoseconds(cells[RouteCells.offsetOfDuration])
        for index in durations.indices { durations[index] &+= cells[RouteCells.offsetOfDurations + index] }
    }
}

/// Where one worker counts for one route: two cache lines that only it writes, and that any thread reads.
struct RouteCells {
    fileprivate static let count = 16
    fileprivate static let offsetOfAbandoned = 5
    fileprivate static let offsetOfDuration = 6
    fileprivate static let offsetOfDurations = 7

    private let cells: UnsafeMutablePointer<Atomic<UInt64>>

    /// `base` is that of a `RouteRuntime`.
    @inline(__always)
    init(_ base: UnsafeMutablePointer<Atomic<UInt64>>, worker: Int) { cells = base + worker * RouteCells.count }

    fileprivate subscript(index: Int) -> UInt64 { cells[index].load(ordering: .relaxed) }

    /// Counts a request that is over. `status` is 0 when there was no response.
    @inline(__always)
    func count(status: UInt16, duration: Nanoseconds) {
        switch status / 100 {
        case 0: return cells[RouteCells.offsetOfAbandoned].increase()
        case 1: return cells[0].increase()
        case let digit: cells[min(Int(digit), 5) - 1].increase()
        }
        cells[RouteCells.offsetOfDuration].increase(by: duration.count)
        cells[RouteCells.offsetOfDurations + RouteCells.bucket(of: duration)].increase()
    }

    /// Each bound is four times the one before.
    @inline(__always)
    private static func bucket(of duration: Nanoseconds) -> Int {
        let milliseconds = duration.count / 1_000_000
        return min((65 - milliseconds.leadingZeroBitCount) / 2, 8)
    }
}

/// What lasts of a route over configuration changes: what its workers count.
final class RouteRuntime: @unchecked Sendable {
    /// The base for `RouteCells`.
    let cells: UnsafeMutablePointer<Atomic<UInt64>>
    private let workers: Int

    /// - Parameter workers: that serve clients. The one that serves other nodes counts behind them, for nobody.
    init(workers: Int) {
        self.workers = workers
        let count = (workers + 1) * RouteCells.count
        let memory = UnsafeMutableRawPointer.allocate(byteCount: count * MemoryLayout<UInt64>.stride, alignment: 64)
        cells = memory.bindMemory(to: Atomic<UInt64>.self, capacity: count)
        for index in 0..<count { (cells + index).initialize(to: Atomic(0)) }
    }

    deinit {
        cells.deinitialize(count: (workers + 1) * RouteCells.count)
        UnsafeMutableRawPointer(cells).deallocate()
    }

    /// Of all workers.
    var measures: RouteMeasures {
        var total = RouteMeasures()
        for worker in 0..<workers { total.add(RouteCells(cells, worker: worker)) }
        return total
    }
}
