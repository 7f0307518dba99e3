import Posix

/// A fetch in flight whose response will be stored in the cache. It acts as the cache lock: other requests for the same
/// response can wait for it.
package final class CacheFill: @unchecked Sendable {
    /// A response with a larger head is not cached.
    private static let longestHead = 16 << 10
    /// How long other requests wait for a fill before they fetch the response themselves.
    static var patience: Nanoseconds { .seconds(5) }

    let resource: CachedResource
    let scope: UInt64
    private let forwardedURL: [UInt8]
    let coding: ContentCoding?
    /// Whether the request identified its client. No other request waits for such a fill, because the response may be
    /// private.
    let isPersonal: Bool
    /// After this time another request may start its own fill, because this one advances only as fast as its client
    /// reads.
    let overdueAt: Instant
    /// Whether the response is fetched from a peer's cache instead of from the backend.
    let isElsewhere: Bool
    /// The request head as the backend receives it.
    var request: [UInt8]
    /// The request's values for the fields on which earlier responses for this URL varied.
    private let selecting: [VaryField]
    /// The requests that are waiting for this fill. The cache shard's lock protects the list.
    var waiters: [SuspendedRequest] = []
    /// Whether the URL was purged or a newer response was stored during the fill, so that its response must not be
    /// stored.
    var isVoid = false
    /// The response received so far. Only the worker that owns the request may access this property and
    /// `reservedBytes`.
    private(set) var draft: PendingCachedResponse?
    var countedBytes = 0

    init(
        _ question: CacheLookup, of resource: CachedResource, request: UnsafeRawBufferPointer, isElsewhere: Bool,
        at now: Instant
    ) {
        overdueAt = now + Self.patience
        self.resource = resource
        scope = question.scope
        forwardedURL = Array(question.forwardedURL)
        coding = question.coding
        isPersonal = question.isPersonal
        self.isElsewhere = isElsewhere
        self.request = Array(request)
        let names = Set(resource.answers.flatMap { $0.selecting.map(\.name) })
        selecting = names.map { VaryField($0, inHead: request) }
    }

    deinit { draft?.body.discard() }

    /// Whether this fill's response is likely to match another request, so that the request can wait for it.
    func mayServe(
        _ question: CacheLookup, _ headers: inout BackendHeaders, _ fields: borrowing FieldTable
    ) -> Bool {
        guard scope == question.scope, coding == question.coding, forwardedURL.elementsEqual(question.forwardedURL)
        else { return false }
        for field in selecting where !field.matches(&headers, fields) { return false }
        return true
    }


    /// Starts storing a response, given its head. Returns false if the response is not cacheable.
    ///
    /// - Parameters:
    ///   - seconds: The current time in seconds since the Unix epoch.
    ///   - maxInitialAge: An older response is rejected, because this node already has a newer one.
    ///   - keepsLength: Whether the body is stored as received, so that `Content-Length` gives its size.
    func take(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable,
        by settings: CacheStorageSettings,
        _ compression: CompressionEffect = .none, at seconds: Int64, oldest: Int64 = .max, keepsLength: Bool = true
    ) -> Bool {
        let length = Int(clamping: head.contentLength ?? 0)
        let lifetime = CacheFreshness.of(
            head, source, fields, isPersonal: isPersonal, standard: settings.standardLifetime, now: seconds)
        guard let lifetime, lifetime.initialAge <= oldest, length <= settings.objectBytes,
            head.byteCount <= Self.longestHead, head.fieldCount + CachedResponse.addedFields <= HeadLimits.maximumFields
        else { return false }
        var names = CachedHead.selectingNames(settings.headers, head, source, fields)
        // Authentication strips the credential before forwarding, so varying on it alone would give all clients one
        // response. Vary on the identity fields too.
        if names.contains(where: settings.credentialHeaders.contains) { names += settings.identityHeaders }
        // The backend may or may not have read `X_Tenant` as `X-Tenant`, so it is unknown which variant the response
        // is.
        let isAmbiguous = request.withUnsafeBytes { head in
            names.contains { VaryField.isImitated($0, inHead: head) }
        }
        if isAmbiguous { return false }
        draft = PendingCachedResponse(
            head: CachedHead.copy(head, source, fields), status: head.traits.status,
            body: CachedBodyBuilder(expecting: keepsLength ? length : 0), lifetime: lifetime,
            selecting: request.withUnsafeBytes { head in names.map { VaryField($0, inHead: head) } },
            compression: compression)
        return true
    }

    /// Appends data to the pending body. Returns false if the body exceeds `limit` or the cache has no memory for it.
    func take(_ data: UnsafeRawBufferPointer, limit: Int, in store: ResponseCache) -> Bool {
        draft?.body.append(data, limit: limit) == true && store.hasRoom(for: self)
    }

    /// Returns the response to store once its body is complete, or nil if no head was accepted.
    func finish(at now: Instant) -> CachedResponse? {
        guard var draft else { return nil }
        self.draft = nil
        return CachedResponse(
            head: draft.head, status: draft.status, body: draft.body.finish(), lifetime: draft.lifetime, at: now,
            scope: scope, forwardedURL: forwardedURL, coding: coding, selecting: draft.selecting,
            compression: draft.compression,
            isElsewhere: isElsewhere)
    }
}

/// The settings of a route that determine whether and how a response is stored.
struct CacheStorageSettings {
    var objectBytes: Int
    /// The freshness lifetime, in seconds, of a response that does not state one.
    var standardLifetime: Int64
    /// The lowercase names of the request fields that are part of the cache key.
    var headers: [[UInt8]]
    /// Authentication removes these request headers, and tells the backend who the client is in `identityHeaders` instead.
    var credentialHeaders: [[UInt8]] = []
    var identityHeaders: [[UInt8]] = []
}

/// A cacheable response whose body is still being received.
struct PendingCachedResponse {
    var head: [UInt8]
    var status: UInt16
    var body: CachedBodyBuilder
    var lifetime: CacheFreshness
    var selecting: [VaryField]
    var compression: CompressionEffect
}
