import HTTP
import Model
import Posix

/// The properties of a request that the response cache needs for a lookup.
package struct CacheLookupRequest {
    /// The cache key; see `CompiledCachePolicy.writeKey`.
    var key: UnsafeRawBufferPointer
    var hash: UInt64
    /// The host, the normalized path and the query in the key, by which purges find the entry.
    var host: UnsafeRawBufferPointer
    var path: UnsafeRawBufferPointer
    var query: UnsafeRawBufferPointer
    /// Whether the route leaves parameters out of `query`.
    package var isQueryFiltered = false
    /// Whether the backend gets another query than `query`.
    var hasIgnoredParameters = false
    /// Scratch space of `VariantSelector.maxKeyBytes`.
    var variantBuffer: UnsafeMutableRawBufferPointer
    var coding: ContentCoding?
    var ignoredCookies = IgnoredNames()
    /// Whether the request identifies its client by something that is not in the key.
    var isPersonal = false
    /// The route's `staleIfError` in milliseconds.
    var staleIfError: Int64 = 0
    /// Whether the request may wait for a response that another request is fetching.
    var mayWait = true
    var lockTimeout = DataPlaneTimings.defaultCacheLock
    /// Whether the cache lookup is for another node's request. Such a request is never served a stale response, because
    /// that node has a stale copy of its own.
    var isPeerRequest = false
    /// The cluster nodes from whose caches the response could be fetched instead of from the backend.
    var owners = CacheOwnerMap.none
    var listener: UInt64 = 0
    /// The request to resume if another request is already filling the cache.
    var waiter: SuspendedRequestHandle?

    package init(
        key: UnsafeRawBufferPointer, hash: UInt64, host: UnsafeRawBufferPointer, path: UnsafeRawBufferPointer,
        query: UnsafeRawBufferPointer, variantBuffer: UnsafeMutableRawBufferPointer
    ) {
        self.key = key
        self.hash = hash
        self.host = host
        self.path = path
        self.query = query
        self.variantBuffer = variantBuffer
    }

    /// Another node serves this request from its cache only if it computes the same value, which shows that it
    /// interprets the request identically.
    var peerScope: UInt64 { StableHash.hash(key) }
}

package enum CacheLookupResult: Sendable {
    case hit(CachedResponse)
    /// A cache miss: the caller must fetch from the backend, revalidating the stale response if there is one.
    case fetchFromBackend(CacheFill, CachedResponse?)
    /// A cache miss for which the caller must fetch the response from the cache of the node at index `node` in
    /// `CacheOwnerMap`. The `CachedResponse` is the stale response, if there is one.
    case fetchFromPeer(CacheFill, CachedResponse?, node: Int)
    /// The caller may serve the stale response, and must revalidate it in the background (RFC 5861 section 3).
    case refresh(CacheFill, CachedResponse)
    /// Another request is already fetching this response into the cache. The caller can repeat the lookup with a
    /// `waiter` to wait for it.
    case locked
    case waiting
    /// The request bypasses the cache.
    case pass(CacheRefusal)
}
