import HTTP
import Model
import Posix

/// The cache entry for one URL: its stored response variants and the fetches that are in flight for it.
final class CachedURLEntry: @unchecked Sendable {
    /// The maximum number of responses stored for one URL. The oldest is evicted first.
    private static let maxVariants = 32

    let key: [UInt8]
    let hash: UInt64
    let path: [UInt8]
    let host: [UInt8]
    /// The cached response variants for this URL, newest first.
    private(set) var responses: [CachedResponse] = []
    fileprivate(set) var fills: [CacheFill] = []
    /// Until this time, requests for this URL go to the backend without waiting for each other, because the last
    /// response was not cacheable (hit-for-pass). Requests with credentials have a separate deadline.
    fileprivate var passUntil = Instant.zero
    fileprivate var passWithCredentialsUntil = Instant.zero
    /// Until this time, stale cached responses for this URL are served under `stale-if-error` without contacting the
    /// backend, because it has just failed.
    fileprivate var staleIfErrorUntil = Instant.zero
    /// Whether a response for this URL has been cached before. Only then is it worth asking another node's cache after
    /// a miss.
    fileprivate var wasCacheable = false
    /// Until this time, cache misses for this URL go to the backend instead of the node that owns the URL. That node's
    /// last fetch failed or returned a variant that some requests cannot use, or it has missed an invalidation.
    fileprivate var skipPeersUntil = Instant.zero
    fileprivate var lastUsed = Instant.zero
    /// The position of this cached URL in its shard's `resourceList`, for removal in constant time.
    fileprivate var index = 0

    fileprivate init(_ lookup: CacheLookupRequest) {
        key = Array(lookup.key)
        hash = lookup.hash
        path = Array(lookup.path)
        host = Array(lookup.host)
    }

    fileprivate var byteCount: Int {
        key.count + path.count + host.count + 512 + responses.reduce(0) { $0 + $1.byteCount }
    }

    fileprivate func insert(_ response: CachedResponse) {
        responses.removeAll { response.isSameVariant(as: $0) }
        responses.insert(response, at: 0)
        wasCacheable = true
        if responses.count > Self.maxVariants { responses.removeLast() }
    }

    fileprivate func removeResponses(where isPurged: (CachedResponse) -> Bool) {
        responses.removeAll(where: isPurged)
        // Also keep the responses that are being fetched for this URL out of the cache, because it is not yet known
        // whether the purge applies to them.
        for fill in fills { fill.isInvalidated = true }
    }
}

/// One shard of the response cache, with its own lock.
struct CacheShard: @unchecked Sendable {
    private var resources: [UInt64: CachedURLEntry] = [:]
    private var resourceList: [CachedURLEntry] = []
    private(set) var responseCount = 0
    private(set) var byteCount = 0

    mutating func lookUp(
        _ lookup: CacheLookupRequest, _ headers: inout BackendRequestHeaders, _ fields: borrowing HeaderFieldTable,
        at now: Instant
    ) -> CacheLookupResult {
        guard let resource = findOrCreateResource(for: lookup) else { return .pass }
        resource.lastUsed = now
        let cached = matchingResponse(in: resource, to: lookup, &headers, fields)
        if let cached, cached.remainingFreshness(at: now) > 0 { return .hit(cached) }
        guard lookup.mayFill else { return .pass }
        let stale = lookup.isPeerRequest ? nil : cached
        let passUntil = lookup.hasCredentials ? resource.passWithCredentialsUntil : resource.passUntil
        if now < passUntil {
            guard now < resource.staleIfErrorUntil, let stale,
                stale.remainingFreshness(at: now) + stale.freshness.staleIfError > 0
            else {
                return .pass
            }
            return .hit(stale)
        }
        // A request with credentials waits for another request's cache fill only if a stale response shows that the
        // URL's responses may be shared.
        if !lookup.hasCredentials || cached != nil,
            let fill = joinableFill(in: resource, for: lookup, &headers, fields, at: now)
        {
            if let stale, stale.canServeWhileRevalidating(at: now) { return .hit(stale) }
            guard let waiter = lookup.waiter else { return .locked }
            fill.waiters.append(waiter)
            return .waiting
        }
        let node = peerToFetchFrom(for: lookup, of: resource, stale, at: now)
        guard let request = headers.completeHead(fields) else { return .pass }
        let fill = CacheFill(lookup, of: resource, requestHead: request, isFromPeer: node != nil, at: now)
        resource.fills.append(fill)
        return node.map { .fetchFromPeer(fill, cached, node: $0) } ?? .fetchFromBackend(fill, cached)
    }

    /// Returns the index in `CacheOwnerMap` of the node that should fetch the response, or nil if the request goes to the
    /// backend.
    private func peerToFetchFrom(
        for lookup: CacheLookupRequest, of resource: CachedURLEntry, _ stale: CachedResponse?, at now: Instant
    ) -> Int? {
        guard resource.wasCacheable, resource.skipPeersUntil <= now, !lookup.hasCredentials else { return nil }
        if lookup.allowsPeerFetch,
            let owner = lookup.owners.owner(of: lookup.key, listener: lookup.listener, at: now)
        {
            return owner
        }
        // For stale-while-revalidate, this node sends a background request to its own peer cache worker, so that the
        // client does not have to wait for the refresh.
        guard stale?.canServeWhileRevalidating(at: now) == true else { return nil }
        return lookup.owners.localIndex(listener: lookup.listener, at: now)
    }

    /// Finds or creates the cache entry for the URL of a lookup. Returns nil on a hash collision, or if there is no
    /// entry and the request cannot fill the cache.
    private mutating func findOrCreateResource(for lookup: CacheLookupRequest) -> CachedURLEntry? {
        if let existing = resources[lookup.hash] {
            return existing.key.withUnsafeBytes { $0.equalsExactly(lookup.key) } ? existing : nil
        }
        guard lookup.mayFill else { return nil }
        let resource = CachedURLEntry(lookup)
        resource.index = resourceList.count
        resourceList.append(resource)
        resources[lookup.hash] = resource
        byteCount += resource.byteCount
        return resource
    }

    private func matchingResponse(
        in resource: CachedURLEntry, to lookup: CacheLookupRequest, _ headers: inout BackendRequestHeaders,
        _ fields: borrowing HeaderFieldTable
    ) -> CachedResponse? {
        for response in resource.responses {
            guard response.scope == lookup.scope, response.freshness.isExplicitlyShared || !lookup.hasCredentials,
                response.compression == .none || response.coding == lookup.coding,
                response.forwardedURL.elementsEqual(lookup.forwardedURL)
            else { continue }
            var isMatch = true
            for field in response.varyFields where isMatch { isMatch = field.matches(&headers, fields) }
            if isMatch { return response }
        }
        return nil
    }

    private func joinableFill(
        in resource: CachedURLEntry, for lookup: CacheLookupRequest, _ headers: inout BackendRequestHeaders,
        _ fields: borrowing HeaderFieldTable, at now: Instant
    ) -> CacheFill? {
        for fill in resource.fills where !fill.hasCredentials && !fill.isInvalidated && now < fill.lockExpiresAt {
            // A request from another node must not wait for a cache fill that itself comes from a node: two nodes that
            // disagree about which of them owns the URL would deadlock.
            if lookup.isPeerRequest, fill.isFromPeer { continue }
            if fill.mayServe(lookup, &headers, fields) { return fill }
        }
        return nil
    }

    /// Ends a cache fill and stores its response, if there is one.
    ///
    /// - Parameters:
    ///   - passDuration: How long later requests for the URL go to the backend without waiting for each other, if there
    ///     is no response to store.
    ///   - backendFailed: Whether the backend failed, which enables stale-if-error for `passDuration`.
    ///   - skipPeersDuration: How long misses for the URL go to the backend instead of another node's cache.
    /// - Returns: The requests that were waiting for the fill.
    mutating func finish(
        _ fill: CacheFill, with response: CachedResponse?, passDuration: Nanoseconds, backendFailed: Bool,
        skipPeersDuration: Nanoseconds,
        at now: Instant
    ) -> [SuspendedRequestHandle] {
        let resource = fill.resource
        resource.skipPeersUntil = max(resource.skipPeersUntil, now + skipPeersDuration)
        if backendFailed { resource.staleIfErrorUntil = now + passDuration }
        resource.fills.removeAll { $0 === fill }
        if resources[resource.hash] === resource {
            if let response, !fill.isInvalidated {
                update(resource) { $0.insert(response) }
                // Invalidate cache fills for this URL that started at least `lockTimeout` before this one, because they
                // would overwrite its response with an older one.
                for other in resource.fills where other.lockExpiresAt + CacheFill.lockTimeout <= fill.lockExpiresAt {
                    other.isInvalidated = true
                }
            } else if response == nil, fill.hasCredentials {
                resource.passWithCredentialsUntil = now + passDuration
            } else if response == nil {
                resource.passUntil = now + passDuration
            }
        }
        defer { fill.waiters = [] }
        return fill.waiters
    }

    private mutating func update(_ resource: CachedURLEntry, _ body: (CachedURLEntry) -> Void) {
        let (bytes, count) = (resource.byteCount, resource.responses.count)
        body(resource)
        byteCount += resource.byteCount - bytes
        responseCount += resource.responses.count - count
    }

    mutating func invalidate(_ hash: UInt64, _ key: UnsafeRawBufferPointer, at now: Instant) {
        guard let resource = resources[hash], key.elementsEqual(resource.key) else { return }
        // Other nodes have not seen this cache invalidation and may serve the old response until it expires, so do not
        // fetch the URL from their caches for that long.
        let maxLifetime = resource.responses.map(\.freshness.freshnessLifetime).max() ?? 0
        resource.skipPeersUntil = max(resource.skipPeersUntil, now + .seconds(UInt64(maxLifetime)))
        (resource.passUntil, resource.passWithCredentialsUntil) = (.zero, .zero)
        update(resource) { $0.removeResponses { _ in true } }
    }

    private mutating func remove(_ resource: CachedURLEntry) {
        byteCount -= resource.byteCount
        responseCount -= resource.responses.count
        resources[resource.hash] = nil
        let last = resourceList.removeLast()
        if last === resource { return }
        resourceList[resource.index] = last
        last.index = resource.index
    }

    mutating func purge(_ purge: CachePurgeSelector) {
        var prefix: [UInt8] = []
        // Cache entries store normalized paths, so normalize the path prefix of the purge too.
        if case .path(let path, _) = purge, !path.isEmpty { prefix = PathNormalizer.normalizedForm(of: path) }
        if prefix.last == .slash { prefix.removeLast() }
        for resource in resourceList.reversed() {
            switch purge {
            case .all: remove(resource)
            case .path(_, let host):
                guard resource.hasPathPrefix(prefix), host.map({ resource.host.elementsEqual($0.utf8) }) ?? true else {
                    break
                }
                // Remove only a cache entry that was already empty. An entry that this purge empties stays, because it
                // records that its URL is cacheable.
                if resource.responses.isEmpty, resource.fills.isEmpty {
                    remove(resource)
                } else {
                    update(resource) { $0.removeResponses { _ in true } }
                }
            case .tag(let tag): update(resource) { $0.removeResponses { $0.hasTag(tag) } }
            }
        }
    }

    /// Evicts the least recently used of five randomly sampled URLs from the cache, with all its responses. Returns
    /// false if the shard is empty.
    mutating func evictOne(_ random: UInt64) -> Bool {
        guard !resourceList.isEmpty else { return false }
        var (victim, random) = (resourceList[Int(random % UInt64(resourceList.count))], random)
        for _ in 0..<4 {
            random = mix(random)
            let other = resourceList[Int(random % UInt64(resourceList.count))]
            if other.lastUsed < victim.lastUsed { victim = other }
        }
        remove(victim)
        return true
    }
}

extension CachedURLEntry {
    /// Whether the path of this cached URL starts with `prefix` at a segment boundary.
    fileprivate func hasPathPrefix(_ prefix: [UInt8]) -> Bool {
        guard path.starts(with: prefix) else { return false }
        return path.count == prefix.count || path[prefix.count] == UInt8(ascii: "/")
    }
}
