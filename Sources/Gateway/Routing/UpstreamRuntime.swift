import Posix
import Synchronization

/// What lasts of an upstream over configuration changes: where its round robin stands, what its workers count, and what
/// they decide together where requests fail.
final class UpstreamRuntime: @unchecked Sendable {
    /// Shared by all workers.
    let cursor: UnsafeMutablePointer<Atomic<Int>>
    /// The base for `UpstreamCells`.
    let cells: UnsafeMutablePointer<Atomic<UInt64>>
    private let workers: Int
    /// Both are asked only when a request failed.
    private let budget = Mutex(RetryBudget(at: .now()))
    private let outliers = Mutex(OutlierDetector())
    private let retriesRefused = Atomic<UInt64>(0)
    /// When it last had a backend.
    private let inhabited = Mutex(Instant.zero)
    /// For upstreams with limits, and for those that can not be reached.
    let gate: UnsafeMutablePointer<UpstreamGate>

    init(firstStep: Int, workers: Int) {
        self.workers = workers
        gate = .allocate(capacity: 1)
        gate.initialize(to: UpstreamGate())
        cursor = .allocate(capacity: 1)
        cursor.initialize(to: Atomic(firstStep))
        let count = workers * UpstreamCells.count
        let memory = UnsafeMutableRawPointer.allocate(byteCount: count * MemoryLayout<UInt64>.stride, alignment: 64)
        cells = memory.bindMemory(to: Atomic<UInt64>.self, capacity: count)
        for index in 0..<count { (cells + index).initialize(to: Atomic(0)) }
    }

    deinit {
        gate.deinitialize(count: 1)
        gate.deallocate()
        cursor.deinitialize(count: 1)
        cursor.deallocate()
        cells.deinitialize(count: workers * UpstreamCells.count)
        UnsafeMutableRawPointer(cells).deallocate()
    }

    /// A new routing table has so many backends. Returns when there last was one, or when the first were expected.
    func noteBackends(_ count: Int, areExpected: Bool, at now: Instant) -> Instant {
        inhabited.withLock { last in
            if count > 0 {
                last = .distantFuture
            } else if last == .distantFuture || last == .zero && areExpected {
                last = now
            }
            return last
        }
    }

    /// Of all workers.
    var measures: UpstreamMeasures {
        var total = UpstreamMeasures()
        for worker in 0..<workers { total.add(UpstreamCells(cells, worker: worker).snapshot) }
        total.retriesRefused = retriesRefused.load(ordering: .relaxed)
        total.waiting = gate.pointee.waiting
        total.refused = gate.pointee.refused.load(ordering: .relaxed)
        total.waitedTooLong = gate.pointee.timedOut.load(ordering: .relaxed)
        return total
    }

    /// Whether one more request may be repeated. `active`: those under way.
    func takeRetry(_ settings: RetryBudget.Settings, active: Int, at now: Instant) -> Bool {
        let finished = (0..<workers).reduce(0) { $0 + UpstreamCells(cells, worker: $1).requests }
        let isTaken = budget.withLock { $0.take(settings, requests: finished + active, at: now) }
        if !isTaken { retriesRefused.add(1, ordering: .relaxed) }
        return isTaken
    }

    /// The ejections that follow from a failed request, `inARow` of its backend. `tallies` is asked now and then.
    func ejections(
        after failure: PassiveFailure, of backend: UInt32, inARow count: Int, among backends: Int,
        _ policy: EjectionPolicy, at now: Instant, tallies: () -> [OutlierDetector.Tally]
    ) -> [OutlierDetector.Ejection] {
        outliers.withLock { detector in
            let one = detector.failed(backend, inARow: count, last: failure, among: backends, policy, at: now)
            let several = detector.isComparisonDue(at: now) ? detector.compare(tallies(), policy, at: now) : []
            return (one.map { [$0] } ?? []) + several
        }
    }
}
