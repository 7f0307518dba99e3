import Posix
import Synchronization

/// What was counted of the requests that were routed to one upstream, since the upstream came or the node began.
package struct UpstreamMeasures: Equatable, Sendable {
    /// Final responses by the first digit of their status, from 1xx (tunnels) to 5xx; made here or by a backend.
    package var responses: [UInt64] = [0, 0, 0, 0, 0]
    /// Attempts at a further backend.
    package var retries: UInt64 = 0
    /// Requests that were not repeated because the budget for that was spent.
    package var retriesRefused: UInt64 = 0
    /// Requests that a second backend got too, and those whose answer came from that.
    package var hedges: UInt64 = 0
    package var hedgesWon: UInt64 = 0
    /// Requests that wait for room now, that were refused because too many did, and that waited in vain.
    package var waiting = 0
    package var refused: UInt64 = 0
    package var waitedTooLong: UInt64 = 0
    /// Requests that ended without a response, mostly because their client had gone.
    package var abandoned: UInt64 = 0
    /// Bytes from and to clients, heads and framing included, counted when their request ends.
    package var bytesReceived: UInt64 = 0
    package var bytesSent: UInt64 = 0
    /// From the request's head to the response's last byte; of all responses but tunnels, and of what waited for a backend
    /// in vain. What the gateway answers at once says nothing of the backends.
    package var durations = LatencyHistogram()
    /// Requests that got no complete response of a backend, by the raw value of the reason.
    package var failures = [UInt64](repeating: 0, count: FailureReason.allCases.count)

    package init() {}

    /// Final responses of any status.
    package var responseCount: UInt64 { responses.reduce(0, &+) }

    package mutating func add(_ other: UpstreamMeasures) {
        for index in responses.indices { responses[index] &+= other.responses[index] }
        retries &+= other.retries
        retriesRefused &+= other.retriesRefused
        hedges &+= other.hedges
        hedgesWon &+= other.hedgesWon
        waiting += other.waiting
        refused &+= other.refused
        waitedTooLong &+= other.waitedTooLong
        abandoned &+= other.abandoned
        bytesReceived &+= other.bytesReceived
        bytesSent &+= other.bytesSent
        durations.add(other.durations)
        for index in failures.indices { failures[index] &+= other.failures[index] }
    }
}

/// Where one worker counts for one upstream: only that worker writes, any thread reads.
struct UpstreamCells {
    /// Whole cache lines, so that no two workers write to the same one.
    static let count = (offsetOfFailures + FailureReason.allCases.count + 7) & ~7
    private static let offsetOfRetries = 5
    private static let offsetOfAbandoned = 6
    private static let offsetOfReceived = 7
    private static let offsetOfSent = 8
    private static let offsetOfHedges = 9
    private static let offsetOfHedgesWon = 10
    private static let offsetOfDurations = 11
    private static let offsetOfFailures = offsetOfDurations + HistogramCells.count

    private let cells: UnsafeMutablePointer<Atomic<UInt64>>

    /// `base` is that of a `UpstreamRuntime`.
    @inline(__always)
    init(_ base: UnsafeMutablePointer<Atomic<UInt64>>, worker: Int) {
        cells = base + worker * UpstreamCells.count
    }

    @inline(__always)
    func countRetry() { cells[UpstreamCells.offsetOfRetries].increase() }

    func countHedge() { cells[UpstreamCells.offsetOfHedges].increase() }

    func countHedgeWon() { cells[UpstreamCells.offsetOfHedgesWon].increase() }

    /// Counts a request that is over. `status` is 0 when there was no response.
    @inline(__always)
    func count(
        status: UInt16, _ failure: FailureReason?, duration: Nanoseconds, bytesReceived: UInt64, bytesSent: UInt64
    ) {
        cells[UpstreamCells.offsetOfReceived].increase(by: bytesReceived)
        cells[UpstreamCells.offsetOfSent].increase(by: bytesSent)
        if let failure { cells[UpstreamCells.offsetOfFailures + failure.rawValue].increase() }
        switch status / 100 {
        case 0: return cells[UpstreamCells.offsetOfAbandoned].increase()
        case 1: return cells[0].increase()
        case let digit: cells[min(Int(digit), 5) - 1].increase()
        }
        if failure?.isBackendsTime ?? true {
            HistogramCells(cells + UpstreamCells.offsetOfDurations).record(duration)
        }
    }

    /// Requests that are over.
    var requests: Int {
        let finished = (0..<5).reduce(cells[UpstreamCells.offsetOfAbandoned].load(ordering: .relaxed)) {
            $0 &+ cells[$1].load(ordering: .relaxed)
        }
        return Int(finished)
    }

    var snapshot: UpstreamMeasures {
        var measures = UpstreamMeasures()
        for index in measures.responses.indices { measures.responses[index] = cells[index].load(ordering: .relaxed) }
        measures.retries = cells[UpstreamCells.offsetOfRetries].load(ordering: .relaxed)
        measures.hedges = cells[UpstreamCells.offsetOfHedges].load(ordering: .relaxed)
        measures.hedgesWon = cells[UpstreamCells.offsetOfHedgesWon].load(ordering: .relaxed)
        measures.abandoned = cells[UpstreamCells.offsetOfAbandoned].load(ordering: .relaxed)
        measures.bytesReceived = cells[UpstreamCells.offsetOfReceived].load(ordering: .relaxed)
        measures.bytesSent = cells[UpstreamCells.offsetOfSent].load(ordering: .relaxed)
        measures.durations = HistogramCells(cells + UpstreamCells.offsetOfDurations).snapshot
        for index in measures.failures.indices {
            measures.failures[index] = cells[UpstreamCells.offsetOfFailures + index].load(ordering: .relaxed)
        }
        return measures
    }
}
