import Posix
import Synchronization

/// A node's HTTP response cache (RFC 9111). Its memory is bounded, and all workers share it.
package final class ResponseCache: @unchecked Sendable {
    private static let shelfCount = 64
    package static let standardBytes = 256 << 20

    private let shelves: UnsafeMutablePointer<Mutex<CacheShard>>
    /// The total size of all shards, as of each shard's last change.
    private let held = Atomic<Int>(0)
    /// The total size of the response bodies that are still being received.
    private let drafted = Atomic<Int>(0)
    private let seed: UInt64
    private let cursor = Atomic<UInt64>(0)
    /// The number of cluster-wide purges that this node knows of, including any that it has not finished applying.
    private let knownPurges = Atomic<UInt64>(0)
    private let donePurges = Atomic<UInt64>(0)
    let limit: Int

    /// - Parameters:
    ///   - memoryLimit: The size of the cache in bytes.
    ///   - seed: The secret seed for hashing cache keys.
    package init(limit: Int = ResponseCache.standardBytes, seed: UInt64 = .random(in: 0 ... .max)) {
        self.limit = limit
        self.seed = seed
        shelves = .allocate(capacity: Self.shelfCount)
        for index in 0..<Self.shelfCount { (shelves + index).initialize(to: Mutex(CacheShard())) }
    }

    deinit {
        shelves.deinitialize(count: Self.shelfCount)
        shelves.deallocate()
    }

    package var byteCount: Int { held.load(ordering: .relaxed) }

    private var isFull: Bool { byteCount + drafted.load(ordering: .relaxed) > limit }

    package var answerCount: Int {
        (0..<Self.shelfCount).reduce(0) { $0 + shelves[$1].withLock { $0.answerCount } }
    }

    /// Hashes a cache key with a secret seed, so that clients cannot construct collisions.
    package func hash(_ key: UnsafeRawBufferPointer) -> UInt64 { StableHash.hash(key, key: seed) }

    private func onShelf<Result: Sendable>(of hash: UInt64, _ body: (inout CacheShard) -> Result)
        -> Result
    {
        shelves[Int(hash % UInt64(Self.shelfCount))].withLock { shelf in
            let before = shelf.byteCount
            let result = body(&shelf)
            if shelf.byteCount != before { held.add(shelf.byteCount - before, ordering: .relaxed) }
            return result
        }
    }

    package func ask(
        _ question: CacheLookup, _ headers: inout BackendHeaders, _ fields: borrowing FieldTable, at now: Instant
    ) -> CacheLookupResult {
        let reply = onShelf(of: question.hash) { $0.ask(question, &headers, fields, at: now) }
        if isFull { makeRoom() }
        return reply
    }

    /// Ends a cache fill and returns the requests that were waiting for it. `CacheShard.finish` describes the
    /// parameters.
    package func end(
        _ filling: CacheFill, with answer: CachedResponse? = nil, pause: Nanoseconds = .zero, isFailure: Bool = false,
        solitude: Nanoseconds = .zero, at now: Instant
    ) -> [SuspendedRequest] {
        drafted.subtract(filling.countedBytes, ordering: .relaxed)
        filling.countedBytes = 0
        let waiters = onShelf(of: filling.resource.hash) {
            $0.end(filling, with: answer, pause: pause, isFailure: isFailure, solitude: solitude, at: now)
        }
        if isFull { makeRoom() }
        return waiters
    }

    /// Accounts for the memory that a fill's body now uses. Returns false if all fills together exceed half of the
    /// cache's memory limit.
    func hasRoom(for filling: CacheFill) -> Bool {
        let bytes = filling.draft?.body.capacity ?? 0
        let total = drafted.add(bytes - filling.countedBytes, ordering: .relaxed).newValue
        filling.countedBytes = bytes
        return total <= limit / 2
    }

    /// Removes the cached responses for a URL whose resource has changed (RFC 9111 section 4.4).
    package func forget(_ key: UnsafeRawBufferPointer, at now: Instant) {
        let hash = hash(key)
        onShelf(of: hash) { $0.forget(hash, key, at: now) }
    }

    package func purge(_ purge: CachePurge) {
        for shelf in 0..<Self.shelfCount { onShelf(of: UInt64(shelf)) { $0.purge(purge) } }
    }

    /// Applies purges from the replicated log to this node's cache.
    ///
    /// - Parameter count: The total number of purges in the cluster so far, including these.
    package func carryOut(_ purges: [CachePurge], count: UInt64) {
        // Publish the count first, so that any peer fetch that starts from now on demands a response from after these
        // purges.
        knownPurges.store(count, ordering: .sequentiallyConsistent)
        for one in purges { purge(one) }
        donePurges.store(count, ordering: .sequentiallyConsistent)
    }

    /// Returns the conditions that a peer must meet to serve a fetch from this node.
    func task(in scope: UInt64) -> PeerFetchRequirements {
        PeerFetchRequirements(scope: scope, purges: knownPurges.load(ordering: .sequentiallyConsistent))
    }

    /// Whether this node may serve a peer's fetch: it computes the same scope and has applied at least as many purges.
    func suits(_ task: PeerFetchRequirements, in scope: UInt64) -> Bool {
        task.scope == scope && task.purges <= donePurges.load(ordering: .sequentiallyConsistent)
    }

    private func makeRoom() {
        var emptyShelves = 0
        while isFull, emptyShelves < Self.shelfCount {
            let turn = cursor.add(1, ordering: .relaxed).newValue
            if onShelf(of: turn, { $0.dropOne(mix(turn)) }) {
                emptyShelves = 0
            } else {
                emptyShelves += 1
            }
        }
    }
}
