enum CacheLookupStatus: UInt8 {
    /// The cache is not involved, and the request has no `CacheContext`.
    case none
    case hit
    /// The cache has no response, and may store the one from the backend.
    case miss
    /// The cache has a stale response, which the backend's response may confirm or replace.
    case stale
    /// The request bypasses the cache, and its response is not stored.
    case pass
    /// The request may change a resource, whose cached responses are then invalidated.
    case unsafe

    /// Whether a request with this status has an initialized `CacheContext`.
    var hasContext: Bool { self != .none }
}

/// The per-request state of the cache.
struct CacheContext {
    var response: Unmanaged<CachedResponse>?
    var fill: Unmanaged<CacheFill>?
    var part = CachedResponseSelection.full
    /// The range of the cached body that has yet to be sent to the client.
    var unsentRange = 0..<0
    /// The `CacheLocation` that an unsafe request has yet to invalidate.
    var location = PooledBuffer.none
    /// The status of the backend's final response, or 0 before there is one.
    var backendStatus: UInt16 = 0
    var refusal: CacheRefusal?
    /// Whether the backend gets the validators of the stale response instead of the client's.
    var isRevalidating = false
    /// Whether the backend's response is complete when it closes the connection.
    var endsAtClose = false
    /// Whether the backend connection that revalidated the response can be reused afterwards.
    var isConnectionReusable = false
    /// Whether the request has pinned the body of `response`.
    var isPinned = false

    mutating func releaseResponse() {
        guard let response = response.take() else { return }
        if isPinned { response.takeUnretainedValue().body.unpin() }
        isPinned = false
        response.release()
    }

    /// Frees what the context holds when its worker stops.
    mutating func release() {
        releaseResponse()
        fill?.release()
        location.base?.deallocate()
    }
}

/// The `CacheContext` of each of a worker's requests. An entry is initialized only while its request's
/// `cacheStatus.hasContext` is true, so requests that the cache does not handle touch no memory here.
struct CacheContexts: ~Copyable {
    private let entries: UnsafeMutablePointer<CacheContext>

    init(capacity: Int) { entries = .allocate(capacity: capacity) }

    deinit { entries.deallocate() }

    subscript(request: UnsafeMutablePointer<Request>) -> UnsafeMutablePointer<CacheContext> {
        entries + Int(request.pointee.slot.index)
    }
}
