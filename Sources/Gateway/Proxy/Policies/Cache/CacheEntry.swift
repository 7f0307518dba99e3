import HTTP
import Posix

/// The cache's state for one key: the variants of the response, and the fetches that others can wait for.
/// The lock of its shard protects the variables.
final class CacheEntry: CacheItem, @unchecked Sendable {
    /// One of the ways in which the entry's responses are selected, with the number of responses that use it.
    struct Selection {
        let selector: VariantSelector
        var count: Int
    }

    let key: UnsafeRawBufferPointer
    let location: CacheLocation

    private(set) var selections: [Selection] = []
    /// The responses by the hash of their variant key.
    private(set) var variants: [UInt64: CachedResponse] = [:]
    /// The only response, if no request field selects it. Most hits thus need no variant key.
    private var soleResponse: CachedResponse?
    var fills: [CacheFill] = []
    /// A fill with a lower sequence number is not stored, because the resource has changed since it started.
    var minFillSequence: UInt64 = 0
    /// Until this time, requests go to the backend without waiting for each other, because the last response could not
    /// serve them (hit-for-miss). Requests with credentials have a separate deadline.
    private var unsharedUntil = (anonymous: Instant.zero, personal: Instant.zero)
    /// Until this time, a partial response starts no background fill, because the last one stored nothing.
    var skipBackgroundUntil = Instant.zero
    /// When the backend failed, unless it has responded since.
    var failedAt: Instant?
    /// The longest time for which a response was fresh. Unless there was one, it is not worth asking another node.
    var longestLifetime = Nanoseconds.zero
    /// Until this time, misses go to the backend instead of the node that owns the key. That node's last fetch failed or
    /// returned a variant that some requests cannot use, or it has missed a change.
    private(set) var skipPeersUntil = Instant.zero

    init(_ lookup: CacheLookupRequest) {
        key = UnsafeRawBufferPointer(allocateCopy(Array(lookup.key)))
        location = CacheLocation(
            allocatingFor: lookup.host, path: lookup.path, query: lookup.query, isFiltered: lookup.isQueryFiltered)
        super.init(entryHash: lookup.hash)
    }

    deinit {
        key.deallocate()
        location.bytes.deallocate()
    }

    /// The approximate memory use without the responses.
    var byteCount: Int { key.count + location.bytes.count + 640 }

    subscript(unsharedUntilForPersonal isPersonal: Bool) -> Instant {
        get { isPersonal ? unsharedUntil.personal : unsharedUntil.anonymous }
        set { if isPersonal { unsharedUntil.personal = newValue } else { unsharedUntil.anonymous = newValue } }
    }

    func skipPeers(until deadline: Instant) { skipPeersUntil = max(skipPeersUntil, deadline) }

    /// Forgets what earlier responses have shown, and keeps those that are being fetched out of the cache.
    func reset(fillsBefore sequence: UInt64) {
        minFillSequence = sequence
        (unsharedUntil, skipBackgroundUntil) = ((.zero, .zero), .zero)
    }

    // MARK: - Variants

    private func slot(of variantKey: UnsafeRawBufferPointer) -> UInt64 { StableHash.hash(variantKey, key: entryHash) }

    private func variant(withKey key: UnsafeRawBufferPointer) -> CachedResponse? {
        variants[slot(of: key)].flatMap { $0.variantKey.withUnsafeBytes(key.equalsExactly) ? $0 : nil }
    }

    /// Returns the newest response that may serve a request, whether it is fresh or not.
    func response(
        for lookup: CacheLookupRequest, _ headers: inout BackendRequestHeaders, _ fields: borrowing HeaderFieldTable
    ) -> CachedResponse? {
        if let sole = soleResponse {
            let isMatch = sole.compression == .none || sole.coding == lookup.coding
            return isMatch && (sole.freshness.isExplicitlyShared || !lookup.isPersonal) ? sole : nil
        }
        var newest: CachedResponse?
        for selection in selections {
            guard let key = selection.selector.key(for: lookup, &headers, fields),
                let response = variant(withKey: key), response.freshness.isExplicitlyShared || !lookup.isPersonal
            else { continue }
            if response.fillSequence >= newest?.fillSequence ?? 0 { newest = response }
        }
        return newest
    }

    /// Returns the responses that could serve the request of a fill.
    func responses(for fill: CacheFill) -> [CachedResponse] {
        selections.compactMap { $0.selector.key(for: fill)?.withUnsafeBytes(variant) }
            .filter { $0.freshness.isExplicitlyShared || !fill.isPersonal }
    }

    /// Returns the response that has the place which `response` would take.
    func response(inPlaceOf response: CachedResponse) -> CachedResponse? {
        variants[response.variantKey.withUnsafeBytes(slot)]
    }

    func insert(_ response: CachedResponse) {
        variants[response.variantKey.withUnsafeBytes(slot)] = response
        soleResponse = variants.count == 1 && response.selector.names.isEmpty ? response : nil
        guard let index = selections.firstIndex(where: { $0.selector == response.selector }) else {
            return selections.append(Selection(selector: response.selector, count: 1))
        }
        selections[index].count += 1
    }

    func remove(_ response: CachedResponse) {
        variants[response.variantKey.withUnsafeBytes(slot)] = nil
        soleResponse = nil
        // A dictionary keeps its capacity, which nothing would account for.
        if variants.capacity > 4 * variants.count + 8 {
            variants = Dictionary(uniqueKeysWithValues: variants.lazy.map { ($0.key, $0.value) })
        }
        guard let index = selections.firstIndex(where: { $0.selector == response.selector }) else { return }
        selections[index].count -= 1
        if selections[index].count == 0 { selections.remove(at: index) }
    }
}
