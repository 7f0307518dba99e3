import HTTP
import Posix

/// One shard of the response cache, with its own lock.
struct CacheShard: @unchecked Sendable {
    /// How long requests do not wait for each other after a response that could not serve them.
    private static var unsharedDuration: Nanoseconds { .seconds(10) }
    /// How long a backend that has failed is spared, if a stale response can be served instead.
    private static var failurePause: Nanoseconds { .seconds(1) }
    /// Every lookup tries each selector of its entry. A backend that exceeds this number empties the entry.
    private static let maxSelectors = 8
    private static let maxPurgedTags = 256

    private let locations: CacheLocationIndex
    private let memory: CacheMemory
    private var entries: [UInt64: CacheEntry] = [:]
    /// All entries and responses, from which eviction draws its samples.
    private var items: [CacheItem] = []
    private var responsesByTag: [UInt64: Set<CachedResponse>] = [:]
    private var nextSequence: UInt64 = 0
    /// The latest tag purges, oldest first. They also apply to the responses of fills with a lower sequence number.
    private var purgedTags: [(tag: UInt64, sequence: UInt64)] = []

    init(locations: CacheLocationIndex, memory: CacheMemory) {
        self.locations = locations
        self.memory = memory
    }

    var responseCount: Int { items.count - entries.count }

    // MARK: - Lookups

    mutating func lookUp(
        _ lookup: CacheLookupRequest, _ headers: inout BackendRequestHeaders, _ fields: borrowing HeaderFieldTable,
        at now: Instant
    ) -> CacheLookupResult {
        guard let entry = findOrCreateEntry(for: lookup) else { return .pass(.request) }
        entry.lastUsed = now
        let cached = entry.response(for: lookup, &headers, fields)
        cached?.lastUsed = now
        if let cached, cached.isFresh(at: now) { return .hit(cached) }
        let isUnshared = now < entry[unsharedUntilForPersonal: lookup.isPersonal]
        if isUnshared, lookup.isPeerRequest { return .pass(.request) }
        // A request with credentials waits for another request's cache fill only if a stale response shows that the
        // entry's responses may be shared.
        let running = !lookup.isPersonal || cached != nil ? joinableFill(of: entry, lookup, &headers, fields, now) : nil
        let stale = lookup.isPeerRequest ? nil : cached
        let mayServeStale = stale?.canServeWhileRevalidating(at: now) == true
        if let stale, running != nil || entry.failedAt.map({ now < $0 + Self.failurePause }) == true {
            if mayServeStale { return .hit(stale) }
            if entry.failedAt != nil, stale.canServeOnError(default: lookup.staleIfError, at: now) {
                return .hit(stale)
            }
        }
        if let running, !isUnshared, lookup.mayWait {
            guard let waiter = lookup.waiter else { return .locked }
            running.waiters.append(waiter)
            return .waiting
        }
        guard let request = headers.completeHead(fields) else { return .pass(.request) }
        let mayAskPeer = entry.longestLifetime > .zero && entry.skipPeersUntil <= now && !isUnshared
        let node = mayAskPeer ? lookup.owners.owner(of: lookup.key, listener: lookup.listener, at: now) : nil
        let fill = CacheFill(
            lookup, of: entry, sequence: nextSequence, requestHead: request, asksPeer: node != nil, in: memory, at: now)
        nextSequence += 1
        if running == nil, !lookup.isPersonal { entry.fills.append(fill) }
        if let node { return .fetchFromPeer(fill, cached, node: node) }
        // A client with credentials waits, because the response may be meant for it alone, as a renewed cookie is.
        guard let stale, mayServeStale, !lookup.isPersonal else { return .fetchFromBackend(fill, cached) }
        fill.isBackground = true
        return .refresh(fill, stale)
    }

    /// Returns nil on a hash collision.
    private mutating func findOrCreateEntry(for lookup: CacheLookupRequest) -> CacheEntry? {
        if let existing = entries[lookup.hash] { return existing.key.equalsExactly(lookup.key) ? existing : nil }
        let entry = CacheEntry(lookup)
        entries[lookup.hash] = entry
        list(entry, bytes: entry.byteCount)
        locations.insert(entry)
        return entry
    }

    private func joinableFill(
        of entry: CacheEntry, _ lookup: CacheLookupRequest, _ headers: inout BackendRequestHeaders,
        _ fields: borrowing HeaderFieldTable, _ now: Instant
    ) -> CacheFill? {
        for fill in entry.fills where fill.sequence >= entry.minFillSequence && !fill.isStalled(at: now) {
            // A request from another node must not wait for a cache fill that itself comes from a node: two nodes that
            // disagree about which of them owns the key would deadlock.
            if lookup.isPeerRequest, fill.asksPeer { continue }
            if fill.mayServe(lookup, &headers, fields) { return fill }
        }
        return nil
    }

    // MARK: - Fills

    /// Lets a fill whose client has asked for a part of the response continue in the background. Returns false if that
    /// would be in vain.
    func moveToBackground(_ fill: CacheFill, at now: Instant) -> Bool {
        let entry = fill.entry
        guard holds(entry), fill.sequence >= entry.minFillSequence, now >= entry.skipBackgroundUntil,
            !entry.fills.contains(where: { $0.isBackground && $0.expectsSameVariant(as: fill) })
        else { return false }
        fill.isBackground = true
        if !entry.fills.contains(where: { $0 === fill }) { entry.fills.append(fill) }
        return true
    }

    /// Ends a cache fill, and returns the requests that were waiting for it or for a stalled fill of its entry.
    mutating func finish(_ fill: CacheFill, _ outcome: CacheFill.Outcome, at now: Instant) -> [SuspendedRequestHandle] {
        let entry = fill.entry
        var waiters: [SuspendedRequestHandle] = []
        for other in entry.fills where other === fill || other.isStalled(at: now) {
            waiters += other.waiters
            other.waiters = []
        }
        entry.fills.removeAll { $0 === fill }
        guard holds(entry) else { return waiters }
        var servesOthers = false
        switch outcome {
        case .abandoned: return waiters
        case .backendFailed: entry.failedAt = now
        case .uncacheable(let status):
            entry.failedAt = nil
            if fill.isBackground { entry.skipBackgroundUntil = now + Self.unsharedDuration }
            if let status, removeResponses(replacedBy: fill, status: status) || Self.isGone(status) && !fill.isPersonal
            {
                entry.minFillSequence = max(entry.minFillSequence, fill.sequence)
                entry.skipPeers(until: now + entry.longestLifetime)
            }
        case .response(let response):
            entry.failedAt = nil
            servesOthers = response.canServeWhileRevalidating(at: now)
            store(response, of: fill, at: now)
        }
        entry[unsharedUntilForPersonal: fill.isPersonal] = servesOthers ? .zero : now + Self.unsharedDuration
        return waiters
    }

    private mutating func store(_ response: CachedResponse, of fill: CacheFill, at now: Instant) {
        let entry = fill.entry
        guard fill.sequence >= entry.minFillSequence, !isPurged(response),
            entry.response(inPlaceOf: response)?.fillSequence ?? 0 <= fill.sequence
        else { return }
        _ = removeResponses(replacedBy: fill, status: response.status)
        if let other = entry.response(inPlaceOf: response) { remove(other, from: entry) }
        if entry.selections.count >= Self.maxSelectors { removeResponses(of: entry) }
        entry.insert(response)
        (entry.lastUsed, response.lastUsed) = (now, now)
        list(response, bytes: response.byteCount)
        for tag in response.tags { responsesByTag[tag, default: []].insert(response) }
        entry.longestLifetime = max(entry.longestLifetime, .milliseconds(UInt64(response.freshness.lifetime)))
    }

    private func isPurged(_ response: CachedResponse) -> Bool {
        let later = purgedTags.reversed().prefix { $0.sequence > response.fillSequence }
        return later.count == Self.maxPurgedTags && !response.tags.isEmpty
            || later.contains { response.tags.contains($0.tag) }
    }

    private static func isGone(_ status: UInt16) -> Bool { status == 404 || status == 410 }

    /// Removes the older responses that a backend's response replaces, and returns whether there were any.
    private mutating func removeResponses(replacedBy fill: CacheFill, status: UInt16) -> Bool {
        let entry = fill.entry
        var replaced = Set(entry.responses(for: fill))
        if Self.isGone(status), !fill.isPersonal, entry.selections.allSatisfy(\.selector.selectsOnlyEncoding) {
            replaced.formUnion(entry.variants.values.filter { $0.status != status })
        }
        let older = replaced.filter { $0.fillSequence < fill.sequence }
        for response in older { remove(response, from: entry) }
        return !older.isEmpty
    }

    // MARK: - Removal

    /// Empties an entry after an unsafe request has changed its resource.
    mutating func invalidate(_ entry: CacheEntry, at now: Instant) {
        guard holds(entry) else { return }
        // Other nodes have not seen the request, and may serve the old response until it expires.
        entry.skipPeers(until: now + entry.longestLifetime)
        entry.reset(fillsBefore: nextSequence)
        removeResponses(of: entry)
    }

    mutating func purge(_ entry: CacheEntry) {
        guard holds(entry) else { return }
        // An entry that this purge empties stays, because it records that its key is cacheable.
        if entry.variants.isEmpty, entry.fills.isEmpty { return remove(entry) }
        entry.reset(fillsBefore: nextSequence)
        removeResponses(of: entry)
    }

    /// Returns the purged responses, so that the caller can free them after releasing the lock.
    mutating func purge(tag: UInt64) -> Set<CachedResponse> {
        if purgedTags.count == Self.maxPurgedTags { purgedTags.removeFirst() }
        purgedTags.append((tag, nextSequence))
        let purged = responsesByTag.removeValue(forKey: tag) ?? []
        for response in purged {
            if let entry = entries[response.entryHash] { remove(response, from: entry) }
        }
        return purged
    }

    /// Empties the shard in constant time. The caller must call `discard` on the result, and needs no lock for that.
    mutating func takeContents() -> CacheShard {
        defer { self = CacheShard(locations: locations, memory: memory) }
        return self
    }

    func discard() {
        for entry in entries.values {
            locations.remove(entry)
            memory.add(-entry.variants.values.reduce(entry.byteCount) { $0 + $1.byteCount })
        }
    }

    /// Evicts the least recently used of five randomly sampled items. Returns false if the shard is empty.
    mutating func evictOne(_ random: UInt64) -> Bool {
        guard !items.isEmpty else { return false }
        var (victim, random) = (items[Int(random % UInt64(items.count))], random)
        for _ in 0..<4 {
            random = mix(random)
            let other = items[Int(random % UInt64(items.count))]
            if other.lastUsed < victim.lastUsed { victim = other }
        }
        guard let entry = entries[victim.entryHash] else { return false }
        if let response = victim as? CachedResponse, entry.variants.count > 1 || !entry.fills.isEmpty {
            remove(response, from: entry)
        } else {
            remove(entry)
        }
        return true
    }

    private func holds(_ entry: CacheEntry) -> Bool { entries[entry.entryHash] === entry }

    private mutating func remove(_ entry: CacheEntry) {
        removeResponses(of: entry)
        entries[entry.entryHash] = nil
        unlist(entry, bytes: entry.byteCount)
        locations.remove(entry)
    }

    private mutating func removeResponses(of entry: CacheEntry) {
        for response in Array(entry.variants.values) { remove(response, from: entry) }
    }

    private mutating func remove(_ response: CachedResponse, from entry: CacheEntry) {
        entry.remove(response)
        unlist(response, bytes: response.byteCount)
        for tag in response.tags {
            responsesByTag[tag]?.remove(response)
            if responsesByTag[tag]?.isEmpty == true { responsesByTag[tag] = nil }
        }
    }

    private mutating func list(_ item: CacheItem, bytes: Int) {
        item.position = items.count
        items.append(item)
        memory.add(bytes)
    }

    private mutating func unlist(_ item: CacheItem, bytes: Int) {
        memory.add(-bytes)
        let last = items.removeLast()
        if last === item { return }
        items[item.position] = last
        last.position = item.position
    }
}
