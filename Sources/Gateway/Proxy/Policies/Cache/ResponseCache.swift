import HTTP
import Model
import Posix
import Synchronization

/// A node's HTTP response cache (RFC 9111). Its memory is bounded, and all workers share it.
package final class ResponseCache: @unchecked Sendable {
    private static let shardCount = 64

    private let shards: UnsafeMutablePointer<Lock<CacheShard>>
    /// The total size of the responses in all cache shards, as of each shard's last change.
    private let storedBytes = Atomic<Int>(0)
    /// The total size of the response bodies that are still being received into the cache.
    private let pendingBytes = Atomic<Int>(0)
    private let seed: UInt64
    private let evictionCursor = Atomic<UInt64>(0)
    /// The number of cluster-wide cache purges that this node knows of, including any that it has not finished
    /// applying.
    private let knownPurges = Atomic<UInt64>(0)
    private let appliedPurges = Atomic<UInt64>(0)
    let memoryLimit: Int

    /// - Parameters:
    ///   - memoryLimit: The size of the cache in bytes.
    ///   - seed: The secret seed for hashing cache keys.
    package init(memoryLimit: Int = NodeLimits.defaultCacheBytes, seed: UInt64 = .random(in: 0 ... .max)) {
        self.memoryLimit = memoryLimit
        self.seed = seed
        shards = .allocate(capacity: Self.shardCount)
        for index in 0..<Self.shardCount { (shards + index).initialize(to: Lock(CacheShard())) }
    }

    deinit {
        shards.deinitialize(count: Self.shardCount)
        shards.deallocate()
    }

    package var byteCount: Int { storedBytes.load(ordering: .relaxed) }

    private var isFull: Bool { byteCount + pendingBytes.load(ordering: .relaxed) > memoryLimit }

    package var responseCount: Int {
        (0..<Self.shardCount).reduce(0) { $0 + shards[$1].withLock { $0.responseCount } }
    }

    /// Hashes a cache key with a secret seed, so that clients cannot construct collisions.
    package func hash(_ key: UnsafeRawBufferPointer) -> UInt64 { StableHash.hash(key, key: seed) }

    private func withShard<Result: Sendable>(of hash: UInt64, _ body: (inout CacheShard) -> Result)
        -> Result
    {
        shards[Int(hash % UInt64(Self.shardCount))].withLock { shard in
            let before = shard.byteCount
            let result = body(&shard)
            if shard.byteCount != before { storedBytes.add(shard.byteCount - before, ordering: .relaxed) }
            return result
        }
    }

    package func lookUp(
        _ lookup: CacheLookupRequest, _ headers: inout BackendRequestHeaders, _ fields: borrowing HeaderFieldTable,
        at now: Instant
    ) -> CacheLookupResult {
        let result = withShard(of: lookup.hash) { $0.lookUp(lookup, &headers, fields, at: now) }
        if isFull { evictToLimit() }
        return result
    }

    /// Ends a cache fill and returns the requests that were waiting for it. `CacheShard.finish` describes the
    /// parameters.
    package func finish(
        _ fill: CacheFill, with response: CachedResponse? = nil, passDuration: Nanoseconds = .zero,
        backendFailed: Bool = false,
        skipPeersDuration: Nanoseconds = .zero, at now: Instant
    ) -> [SuspendedRequestHandle] {
        pendingBytes.subtract(fill.reservedBytes, ordering: .relaxed)
        fill.reservedBytes = 0
        let waiters = withShard(of: fill.resource.hash) {
            $0.finish(
                fill, with: response, passDuration: passDuration, backendFailed: backendFailed,
                skipPeersDuration: skipPeersDuration, at: now)
        }
        if isFull { evictToLimit() }
        return waiters
    }

    /// Accounts for the memory of a response body that is being received into the cache. Returns false if all such
    /// bodies together exceed half of the cache's memory limit.
    func reserveMemory(for fill: CacheFill) -> Bool {
        let bytes = fill.pending?.body.capacity ?? 0
        let total = pendingBytes.add(bytes - fill.reservedBytes, ordering: .relaxed).newValue
        fill.reservedBytes = bytes
        return total <= memoryLimit / 2
    }

    /// Removes the cached responses for a URL after an unsafe request, such as a POST, has changed its content (RFC
    /// 9111 section 4.4).
    package func invalidate(_ key: UnsafeRawBufferPointer, at now: Instant) {
        let hash = hash(key)
        withShard(of: hash) { $0.invalidate(hash, key, at: now) }
    }

    package func purge(_ purge: CachePurgeSelector) {
        for shard in 0..<Self.shardCount { withShard(of: UInt64(shard)) { $0.purge(purge) } }
    }

    /// Applies purges from the replicated log to this node's cache.
    ///
    /// - Parameter count: The total number of purges in the cluster so far, including these.
    package func applyPurges(_ purges: [CachePurgeSelector], count: UInt64) {
        // Publish the purge count before purging, so that any fetch from another node's cache that starts from now on
        // demands a response from after these purges.
        knownPurges.store(count, ordering: .sequentiallyConsistent)
        for entry in purges { purge(entry) }
        appliedPurges.store(count, ordering: .sequentiallyConsistent)
    }

    /// Returns the conditions that another node must meet to serve this node's request from its cache.
    func peerFetchRequirements(in scope: UInt64) -> PeerCacheFetchConditions {
        PeerCacheFetchConditions(scope: scope, purgeCount: knownPurges.load(ordering: .sequentiallyConsistent))
    }

    /// Whether this node may serve another node's request from its cache: it computes the same cache scope for the
    /// request, and has applied at least as many purges.
    func satisfies(_ requirements: PeerCacheFetchConditions, in scope: UInt64) -> Bool {
        requirements.scope == scope && requirements.purgeCount <= appliedPurges.load(ordering: .sequentiallyConsistent)
    }

    private func evictToLimit() {
        var emptyShards = 0
        while isFull, emptyShards < Self.shardCount {
            let step = evictionCursor.add(1, ordering: .relaxed).newValue
            if withShard(of: step, { $0.evictOne(mix(step)) }) {
                emptyShards = 0
            } else {
                emptyShards += 1
            }
        }
    }
}
