import Model
import Posix
import Synchronization

/// The state of an upstream that survives configuration changes: the round-robin position, the workers' counters, the
/// retry budget, outlier detection and the queue.
final class SharedUpstreamState: @unchecked Sendable {
    /// The round-robin position, shared by all workers.
    let cursor: UnsafeMutablePointer<Atomic<Int>>
    /// The start of the counters of all workers, which `UpstreamCounters` indexes by worker.
    var counters: UnsafeMutablePointer<Atomic<UInt64>> { storage.base }
    private let storage: PerWorkerCounters
    private let workers: Int
    /// Limits retries to a percentage of the upstream's requests. Its lock is taken only for a retry or a hedged
    /// attempt.
    private let retryBudget = WorkerLock(RetryBudget(at: .now()))
    let outliers = WorkerLock(OutlierDetector())
    private let retriesRefused = Atomic<UInt64>(0)
    /// The time since which the upstream has had no backend. It is the distant future while it has one, and zero if it
    /// has never had or expected any.
    private let emptySince = WorkerLock(Instant.zero)
    /// Queues requests while the upstream is at its limits or unreachable.
    let gate: UnsafeMutablePointer<UpstreamConcurrencyGate>

    init(roundRobinOffset: Int, workers: Int) {
        self.workers = workers
        gate = .allocateCacheLines()
        gate.initialize(to: UpstreamConcurrencyGate())
        cursor = .allocateCacheLines()
        cursor.initialize(to: Atomic(roundRobinOffset))
        storage = PerWorkerCounters(count: UpstreamCounters.count, workers: workers)
    }

    deinit {
        gate.deinitialize(count: 1)
        gate.deallocate()
        cursor.deinitialize(count: 1)
        cursor.deallocate()
    }

    /// Records the number of backends that the upstream has in a new routing table. If there are none, returns the time
    /// since which it has been empty: when its last backend was removed, or when it began to expect discovered ones.
    func recordBackendCount(_ count: Int, areExpected: Bool, at now: Instant) -> Instant? {
        emptySince.withLock { last in
            if count > 0 {
                last = .distantFuture
            } else if last == .distantFuture || last == .zero && areExpected {
                last = now
            }
            return count > 0 ? nil : last
        }
    }

    /// The sum of the counters of all workers.
    var stats: UpstreamStats {
        var total = UpstreamStats()
        for worker in 0..<workers { total.add(UpstreamCounters(counters, worker: worker).snapshot) }
        total.retriesRefused = retriesRefused.load(ordering: .relaxed)
        total.queued = gate.pointee.queueLength
        total.refused = gate.pointee.refused.load(ordering: .relaxed)
        total.queueTimeouts = gate.pointee.timedOut.load(ordering: .relaxed)
        return total
    }

    var served: ServedRequests {
        var total = ServedRequests()
        for worker in 0..<workers { UpstreamCounters(counters, worker: worker).served.add(to: &total) }
        return total
    }

    /// Takes one retry from the retry budget. Returns false if the budget is exhausted.
    ///
    /// - Parameter active: The number of requests in flight at the upstream.
    func acquireRetry(_ settings: RetryBudgetSettings, active: Int, at now: Instant) -> Bool {
        let finished = (0..<workers).reduce(0) { $0 + UpstreamCounters(counters, worker: $1).finishedRequests }
        let isAllowed = retryBudget.withLock { $0.tryWithdraw(settings, requests: finished + active, at: now) }
        if !isAllowed { retriesRefused.add(1, ordering: .relaxed) }
        return isAllowed
    }
}
