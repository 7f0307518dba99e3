import Model
import Posix
import Raft
import Synchronization

/// The state of all rate limits on a node, shared by its workers.
package final class RateLimiter: Sendable {
    /// An event for the thread that runs the `RateLimitCoordinator`.
    package enum Event: Sendable {
        /// A worker has suspended a request until the leader lends rate limit quota for it.
        case check(PendingRateLimitCheck)
        /// This node has rate limit usage that it has not reported to the other nodes.
        case usageChanged
        case quotaReset(RateLimitKeyState)
        case clusterChanged(RateLimitCoordinator.ClusterSnapshot)
        case message([UInt8], NodeID)
        case stop
    }

    package let store: RateLimitStore
    package let busyKeys = BusyRateLimitKeyTracker()
    /// The coordinator's mailbox, or nil if rate limits are not synchronized with other nodes.
    private let events: Mailbox<Event>?
    private let isShutDown = Atomic(false)

    package init(events: Mailbox<Event>? = nil) {
        self.events = events
        store = RateLimitStore()
    }

    deinit { store.deallocate() }

    /// The number of rate limit keys that currently have a bucket.
    package var keyCount: Int { store.reduce(0) { $0 + $1.count } }
    /// The memory, in bytes, that the tables of rate limit buckets use.
    package var bytes: Int { store.reduce(0) { $0 + $1.bytes } }

    /// Hands a suspended request to the `RateLimitCoordinator` thread, which borrows quota for it. Returns false if
    /// there is no coordinator, it has shut down, or its mailbox is full.
    func submit(_ check: PendingRateLimitCheck) -> Bool {
        guard let events, !isShutDown.load(ordering: .acquiring) else { return false }
        return events.post(.check(check))
    }

    /// Marks the `RateLimitCoordinator` as stopped, so that workers no longer hand it requests that need quota.
    package func shutDown() { isShutDown.store(true, ordering: .sequentiallyConsistent) }

    func scheduleSync() { events?.post(.usageChanged) }

    /// Returns what a consumer has used of a quota in the current period, as far as this node knows.
    package func usedRequests(of consumer: String, in quota: RateLimit, at now: Instant, _ time: WallTime) -> Int {
        let bucket = RateLimitBuckets(quota).bucket(ofConsumer: consumer, at: now, time)
        guard let settings = bucket.settings else { return 0 }
        return store.usedRequests(bucket.key, settings, at: now)
    }

    /// Sets what a consumer has used of a quota to zero, on all nodes.
    package func reset(_ quota: RateLimit, of consumer: String, at now: Instant, _ time: WallTime) {
        let bucket = RateLimitBuckets(quota).bucket(ofConsumer: consumer, at: now, time)
        guard let settings = bucket.settings, let reset = quota.rate?.reset else { return }
        let mark = QuotaPeriod(reset, at: time).secondsElapsed(at: time)
        let state = store.withShard(of: bucket.key) { shard in
            let state = shard.resetState(bucket.key, settings, mark: mark, at: now)
            shard.adopt(state, at: now)
            return state
        }
        events?.post(.quotaReset(state))
    }
}

/// A suspended request that is waiting for rate limit quota from the leader, which owns the buckets.
package struct PendingRateLimitCheck: Sendable {
    package var key: UInt64
    package var settings: GCRAParameters
    package var waiter: SuspendedRequestHandle

    package init(key: UInt64, settings: GCRAParameters, waiter: SuspendedRequestHandle) {
        self.key = key
        self.settings = settings
        self.waiter = waiter
    }
}

/// The buckets of all rate limit keys, in shards that each have their own lock. A `RateLimiter` owns the memory, so
/// that requests need no reference counting.
package struct RateLimitStore: @unchecked Sendable {
    static let shardCount = 64
    /// With this many slots per shard, the rate limit tables hold a million keys in 50 MB.
    private static let maxSlotsPerShard = 1 << 15

    private let shards: UnsafeMutablePointer<WorkerLock<RateLimitShard>>
    /// Whether there is rate limit usage that the `RateLimitCoordinator` has not yet collected for its report to other
    /// nodes.
    private let hasUnreportedUsage: UnsafeMutablePointer<Atomic<Bool>>
    private let multiplier: UInt64

    init() {
        multiplier = .random(in: 0 ... .max) | 1
        hasUnreportedUsage = .allocate(capacity: 1)
        hasUnreportedUsage.initialize(to: Atomic(false))
        shards = .allocate(capacity: Self.shardCount)
        for index in 0..<Self.shardCount {
            let shard = RateLimitShard(seed: .random(in: 0 ... .max), maxCapacity: Self.maxSlotsPerShard)
            (shards + index).initialize(to: WorkerLock(shard))
        }
    }

    func deallocate() {
        shards.deinitialize(count: Self.shardCount)
        shards.deallocate()
        hasUnreportedUsage.deinitialize(count: 1)
        hasUnreportedUsage.deallocate()
    }

    @inline(__always)
    private func shard(of key: UInt64) -> UnsafeMutablePointer<WorkerLock<RateLimitShard>> {
        shards + Int(truncatingIfNeeded: (key &* multiplier) >> 58)
    }

    /// Decides whether the rate limit admits one request for `key`, and charges it if so.
    ///
    /// - Parameter needsSync: Set to true if the caller must notify the `RateLimitCoordinator` of usage to report to
    ///   other nodes.
    @inline(__always)
    package func acquire(_ key: UInt64, _ settings: GCRAParameters, at now: Instant, needsSync: inout Bool)
        -> RateLimitDecision
    {
        let (decision, isChanged) = shard(of: key).pointee.withLock { shard in
            var isChanged = false
            let decision = shard.acquire(key, settings, at: now, needsSync: &isChanged)
            return (decision, isChanged)
        }
        needsSync = isChanged && markUnreportedUsage()
        return decision
    }

    /// Records that there is rate limit usage to report to other nodes. Returns true only for the first call since
    /// usage was last collected, so that the coordinator is notified once.
    private func markUnreportedUsage() -> Bool {
        guard !hasUnreportedUsage.pointee.load(ordering: .relaxed) else { return false }
        return !hasUnreportedUsage.pointee.exchange(true, ordering: .relaxed)
    }

    /// Returns when the bucket of `key` is full again, and the time to compare that with, which may be after `now`.
    func state(of key: UInt64, at now: Instant) -> (fullAt: Instant, now: Instant) {
        shard(of: key).pointee.withLock { shard in (shard.fullAt(key), max(now, shard.clock)) }
    }

    package func usedRequests(_ key: UInt64, _ settings: GCRAParameters, at now: Instant) -> Int {
        Int(withShard(of: key) { $0.usedRequests(key, settings, at: now) })
    }

    func refund(_ key: UInt64, _ settings: GCRAParameters) {
        shard(of: key).pointee.withLock { $0.refund(key, settings) }
    }

    func acquireConcurrent(_ key: UInt64, limit: UInt32, at now: Instant) -> Bool {
        shard(of: key).pointee.withLock { $0.acquireConcurrent(key, limit: limit, at: now) }
    }

    func releaseConcurrent(_ key: UInt64) { shard(of: key).pointee.withLock { $0.releaseConcurrent(key) } }

    func reduce<Result: Sendable>(_ initial: Result, _ body: (Result, borrowing RateLimitShard) -> Result) -> Result {
        (0..<Self.shardCount).reduce(initial) { result, index in shards[index].withLock { body(result, $0) } }
    }

    func withShard<Result: Sendable>(_ index: Int, _ body: (inout RateLimitShard) -> Result) -> Result {
        shards[index].withLock { body(&$0) }
    }

    func withShard<Result: Sendable>(of key: UInt64, _ body: (inout RateLimitShard) -> Result) -> Result {
        shard(of: key).pointee.withLock { body(&$0) }
    }

    func drainUsage(at now: Instant) -> [RateLimitUsage] {
        hasUnreportedUsage.pointee.store(false, ordering: .sequentiallyConsistent)
        var usages: [RateLimitUsage] = []
        for index in 0..<Self.shardCount { withShard(index) { $0.drainUsage(at: now, into: &usages) } }
        return usages
    }

    /// Changes how every shard enforces rate limits. Returns the usage that must be reported to other nodes, and the
    /// unused borrowed quota.
    func switchMode(to mode: RateLimitQuotaMode, at now: Instant) -> (
        uses: [RateLimitUsage], returned: [RateLimitQuotaRequest]
    ) {
        hasUnreportedUsage.pointee.store(false, ordering: .sequentiallyConsistent)
        var (usages, returned): ([RateLimitUsage], [RateLimitQuotaRequest]) = ([], [])
        for index in 0..<Self.shardCount {
            withShard(index) { $0.switchMode(to: mode, at: now, into: &usages, &returned) }
        }
        return (usages, returned)
    }
}
