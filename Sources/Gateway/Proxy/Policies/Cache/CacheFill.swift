import HTTP
import Posix

/// A fetch in flight whose response will be stored in the cache. It acts as the cache lock: other requests for the same
/// response can wait for it.
package final class CacheFill: @unchecked Sendable {
    /// A response with a larger head is not cached.
    private static let maxHeadBytes = 16 << 10
    /// How long other requests wait for one request to fetch a response into the cache, before they go to the backend
    /// themselves.
    static var lockTimeout: Nanoseconds { .seconds(5) }

    let resource: CachedURLEntry
    let scope: UInt64
    private let forwardedURL: [UInt8]
    let coding: ContentCoding?
    /// Whether the request that fills the cache carried credentials. No other request waits for its response, which may
    /// be private.
    let hasCredentials: Bool
    /// After this time, other requests no longer wait for this cache fill and may start their own, because a fill
    /// advances only as fast as its client reads.
    let lockExpiresAt: Instant
    /// Whether the response is fetched from a cluster node's cache instead of from the backend.
    let isFromPeer: Bool
    /// The request head as the backend receives it.
    var requestHead: [UInt8]
    /// The request's values for the header fields in the `Vary` of earlier responses for this URL. Only requests with
    /// the same values wait for this cache fill.
    private let varyFields: [VaryField]
    /// The requests that are waiting for this response to be fetched into the cache. The cache shard's lock protects
    /// the list.
    var waiters: [SuspendedRequestHandle] = []
    /// Whether the URL was purged or a newer response was cached while this response was being fetched, so that it must
    /// not be stored.
    var isInvalidated = false
    /// The response received so far. Only the worker that owns the request may access this property and
    /// `reservedBytes`.
    private(set) var pending: PendingCachedResponse?
    var reservedBytes = 0

    init(
        _ lookup: CacheLookupRequest, of resource: CachedURLEntry, requestHead: UnsafeRawBufferPointer,
        isFromPeer: Bool,
        at now: Instant
    ) {
        lockExpiresAt = now + Self.lockTimeout
        self.resource = resource
        scope = lookup.scope
        forwardedURL = Array(lookup.forwardedURL)
        coding = lookup.coding
        hasCredentials = lookup.hasCredentials
        self.isFromPeer = isFromPeer
        self.requestHead = Array(requestHead)
        let names = Set(resource.responses.flatMap { $0.varyFields.map(\.name) })
        varyFields = names.map { VaryField($0, inHead: requestHead) }
    }

    deinit { pending?.body.discard() }

    /// Whether the response that is being fetched into the cache is likely to match the request of `lookup` too, so
    /// that this request can wait for it.
    func mayServe(
        _ lookup: CacheLookupRequest, _ headers: inout BackendRequestHeaders, _ fields: borrowing HeaderFieldTable
    ) -> Bool {
        guard scope == lookup.scope, coding == lookup.coding, forwardedURL.elementsEqual(lookup.forwardedURL)
        else { return false }
        for field in varyFields where !field.matches(&headers, fields) { return false }
        return true
    }

    /// Starts storing a response, given its head. Returns false if the response is not cacheable.
    ///
    /// - Parameters:
    ///   - seconds: The current time in seconds since the Unix epoch.
    ///   - maxInitialAge: An older response is rejected, because this node already has a newer one.
    ///   - keepsLength: Whether the body is stored as received, so that `Content-Length` gives its size.
    func acceptHead(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        using settings: RouteCacheStorageSettings,
        _ compression: ResponseCompressionDecision = .none, at seconds: Int64, maxInitialAge: Int64 = .max,
        keepsLength: Bool = true
    ) -> Bool {
        let length = Int(clamping: head.contentLength ?? 0)
        let freshness = CacheFreshness.evaluate(
            head, source, fields, hasCredentials: hasCredentials, defaultLifetime: settings.defaultLifetime,
            now: seconds)
        guard let freshness, freshness.initialAge <= maxInitialAge, length <= settings.maxObjectBytes,
            head.byteCount <= Self.maxHeadBytes,
            head.fieldCount + CachedResponse.addedFields <= HeadLimits.maximumFields
        else { return false }
        var names = CachedHeadCodec.varyFieldNames(settings.keyHeaders, head, source, fields)
        // Authentication strips the credential header before forwarding, so a cached response that varied on it alone
        // would be shared by all clients. Vary on the headers that identify the consumer too.
        if names.contains(where: settings.credentialHeaders.contains) { names += settings.identityHeaders }
        // Do not cache if the request spells a `Vary` field ambiguously. The backend may or may not have read
        // `X_Tenant` as `X-Tenant`, so it is unknown which variant the response is.
        let isAmbiguous = requestHead.withUnsafeBytes { head in
            names.contains { VaryField.hasAmbiguousSpelling($0, inHead: head) }
        }
        if isAmbiguous { return false }
        pending = PendingCachedResponse(
            head: CachedHeadCodec.serialize(head, source, fields), status: head.traits.status,
            body: CachedBodyBuilder(expecting: keepsLength ? length : 0), freshness: freshness,
            varyFields: requestHead.withUnsafeBytes { head in names.map { VaryField($0, inHead: head) } },
            compression: compression)
        return true
    }

    /// Appends data to the pending body. Returns false if the body exceeds `limit` or the cache has no memory for it.
    func appendBody(_ data: UnsafeRawBufferPointer, limit: Int, in cache: ResponseCache) -> Bool {
        pending?.body.append(data, limit: limit) == true && cache.reserveMemory(for: self)
    }

    /// Returns the response to store once its body is complete, or nil if no head was accepted.
    func finish(at now: Instant) -> CachedResponse? {
        guard var pending else { return nil }
        self.pending = nil
        return CachedResponse(
            head: pending.head, status: pending.status, body: pending.body.finish(), freshness: pending.freshness,
            at: now,
            scope: scope, forwardedURL: forwardedURL, coding: coding, varyFields: pending.varyFields,
            compression: pending.compression,
            isFromPeer: isFromPeer)
    }
}

/// The settings of a route that determine whether and how a response is stored.
struct RouteCacheStorageSettings {
    var maxObjectBytes: Int
    /// The freshness lifetime, in seconds, of a response that does not state one.
    var defaultLifetime: Int64
    /// The lowercase names of the request fields that are part of the cache key.
    var keyHeaders: [[UInt8]]
    /// The names of the request headers that carry credentials. Authentication removes these, and tells the backend who
    /// the client is in `identityHeaders` instead.
    var credentialHeaders: [[UInt8]] = []
    var identityHeaders: [[UInt8]] = []
}

/// A cacheable response whose body is still being received.
struct PendingCachedResponse {
    var head: [UInt8]
    var status: UInt16
    var body: CachedBodyBuilder
    var freshness: CacheFreshness
    var varyFields: [VaryField]
    var compression: ResponseCompressionDecision
}
