enum CacheLookupStatus: UInt8 {
    /// The cache was not consulted.
    case none
    case hit
    /// The cache has no response, and may store the one from the backend.
    case miss
    /// The cache has a stale response, which is being revalidated. The backend's response may replace it.
    case stale
    /// The request bypasses the cache, and its response is not stored.
    case pass

    /// Whether a request with this status has an initialized `CacheContext`.
    var hasContext: Bool { self == .hit || self == .miss || self == .stale }
}

/// The per-request state of a cache hit, fill or revalidation.
struct CacheContext {
    var response: Unmanaged<CachedResponse>?
    var fill: Unmanaged<CacheFill>?
    var part = CachedResponseSelection.full
    /// The range of the cached body that has yet to be sent to the client.
    var unsentRange = 0..<0
    /// Whether the backend connection that revalidated the response can be reused afterwards.
    var isConnectionReusable = false

    func release() {
        response?.release()
        fill?.release()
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
