import Posix
import Raft
import Synchronization

/// The state of all rate limits on a node, shared by its workers.
package final class RateLimiter: Sendable {
    /// An event for the thread that runs the `RateLimitCoordinator`.
    package enum Event: Sendable {
        /// A worker has suspended a request until the owner of the buckets provides quota.
        case ask(PendingRateLimitCheck)
        /// This node has usage that it has not reported to its peers.
        case changed
        case follow(RateLimitCoordinator.ClusterSnapshot)
        case note([UInt8], NodeID)
        case stop
    }

    package let counts: RateLimitStore
    package let busy = BusyKeyTracker()
    /// The coordinator's mailbox, or nil if rate limits are not synchronized with other nodes.
    private let events: Mailbox<Event>?
    private let hasEnded = Atomic(false)

    package init(events: Mailbox<Event>? = nil) {
        self.events = events
        counts = RateLimitStore()
    }

    deinit { counts.deallocate() }

    /// The number of keys that currently have a bucket.
    package var keyCount: Int { counts.reduce(0) { $0 + $1.count } }
    /// The memory that the bucket tables use.
    package var bytes: Int { counts.reduce(0) { $0 + $1.bytes } }

    /// Hands a check to the coordinator. Returns false if there is no coordinator, it has shut down, or its mailbox is
    /// full.
    func ask(_ ask: PendingRateLimitCheck) -> Bool {
        guard let events, !hasEnded.load(ordering: .acquiring) else { return false }
        return events.post(.ask(ask))
    }

    /// Marks the coordinator as stopped, so that workers no longer submit checks to it.
    package func end() { hasEnded.store(true, ordering: .sequentiallyConsistent) }

    func noteChange() { events?.post(.changed) }
}

/// A suspended request that is waiting for rate limit quota from the owner of the buckets.
package struct PendingRateLimitCheck: Sendable {
    package var key: UInt64
    package var settings: GCRAParameters
    package var waiter: SuspendedRequest

    package init(key: UInt64, settings: GCRAParameters, waiter: SuspendedRequest) {
        self.key = key
        self.settings = settings
        self.waiter = waiter
    }
}

/// The buckets of all rate limit keys, in shards that each have their own lock. A `RateLimiter` owns the memory, so
/// that requests need no reference counting.
package struct RateLimitStore: @unchecked Sendable {
    static let partCount = 64
    /// With this many slots per shard, the store holds a million keys in 50 MB.
    private static let mostPlaces = 1 << 15

    private let parts: UnsafeMutablePointer<Mutex<RateLimitShard>>
    /// Whether there is usage that the coordinator has not drained yet.
    private let hasNews: UnsafeMutablePointer<Atomic<Bool>>
    private let multiplier: UInt64

    init() {
        multiplier = .random(in: 0 ... .max) | 1
        hasNews = .allocate(capacity: 1)
        hasNews.initialize(to: Atomic(false))
        parts = .allocate(capacity: Self.partCount)
        for index in 0..<Self.partCount {
            let part = RateLimitShard(seed: .random(in: 0 ... .max), mostPlaces: Self.mostPlaces)
            (parts + index).initialize(to: Mutex(part))
        }
    }

    func deallocate() {
        parts.deinitialize(count: Self.partCount)
        parts.deallocate()
        hasNews.deinitialize(count: 1)
        hasNews.deallocate()
    }

    @inline(__always)
    private func part(of key: UInt64) -> UnsafeMutablePointer<Mutex<RateLimitShard>> {
        parts + Int(truncatingIfNeeded: (key &* multiplier) >> 58)
    }

    /// Decides whether to admit one request for `key`, and charges it if so.
    ///
    /// - Parameter needsSync: Set to true if the caller must notify the coordinator of unreported usage.
    @inline(__always)
    package func take(_ key: UInt64, _ settings: GCRAParameters, at now: Instant, isNews: inout Bool) -> RateLimitDecision {
        let (decision, isChanged) = part(of: key).pointee.withLock { part in
            var isChanged = false
            let decision = part.take(key, settings, at: now, isNews: &isChanged)
            return (decision, isChanged)
        }
        isNews = isChanged && noteNews()
        return decision
    }

    /// Sets `hasUnreportedUsage`. Returns true only for the first call since the usage was last drained.
    private func noteNews() -> Bool {
        guard !hasNews.pointee.load(ordering: .relaxed) else { return false }
        return !hasNews.pointee.exchange(true, ordering: .relaxed)
    }

    func giveBack(_ key: UInt64, _ settings: GCRAParameters) {
        part(of: key).pointee.withLock { $0.giveBack(key, settings) }
    }

    func enter(_ key: UInt64, limit: UInt32, at now: Instant) -> Bool {
        part(of: key).pointee.withLock { $0.enter(key, limit: limit, at: now) }
    }

    func leave(_ key: UInt64) { part(of: key).pointee.withLock { $0.leave(key) } }


    func reduce<Result: Sendable>(_ first: Result, _ body: (Result, borrowing RateLimitShard) -> Result) -> Result {
        (0..<Self.partCount).reduce(first) { result, index in parts[index].withLock { body(result, $0) } }
    }

    func withPart<Result: Sendable>(_ index: Int, _ body: (inout RateLimitShard) -> Result) -> Result {
        parts[index].withLock { body(&$0) }
    }

    func withPart<Result: Sendable>(of key: UInt64, _ body: (inout RateLimitShard) -> Result) -> Result {
        part(of: key).pointee.withLock { body(&$0) }
    }

    func takeUses(at now: Instant) -> [RateLimitUsage] {
        hasNews.pointee.store(false, ordering: .sequentiallyConsistent)
        var uses: [RateLimitUsage] = []
        for index in 0..<Self.partCount { withPart(index) { $0.takeUses(at: now, into: &uses) } }
        return uses
    }

    /// Switches every shard to `mode`. Returns the unreported usage and the unused borrowed quota.
    func change(to mode: RateLimitMode, at now: Instant) -> (uses: [RateLimitUsage], returned: [QuotaRequest]) {
        hasNews.pointee.store(false, ordering: .sequentiallyConsistent)
        var (uses, returned): ([RateLimitUsage], [QuotaRequest]) = ([], [])
        for index in 0..<Self.partCount { withPart(index) { $0.change(to: mode, at: now, into: &uses, &returned) } }
        return (uses, returned)
    }
}
