import HTTP
import Posix

/// The properties of a request that the response cache needs for a lookup.
package struct CacheLookupRequest {
    /// The primary cache key, which is the request's public URL.
    var key: UnsafeRawBufferPointer
    var hash: UInt64
    /// The normalized request path, against which cache purges by path are matched.
    var path: UnsafeRawBufferPointer
    var host: UnsafeRawBufferPointer
    var scope: UInt64
    /// The secondary cache key: the scheme, host, port and prefix that the forwarding headers tell the backend; see
    /// `ForwardedURLCacheKey`.
    var forwardedURL = UnsafeRawBufferPointer.empty
    var coding: ContentCoding?
    var hasCredentials: Bool
    /// Whether the backend's response to this request could be stored in the cache.
    var mayFill: Bool
    /// Whether the cache lookup is for another node's request. Such a request is never served a stale response, because
    /// that node has a stale copy of its own.
    package var isPeerRequest = false
    /// The cluster nodes from whose caches the response could be fetched instead of from the backend.
    var owners = CacheOwnerMap.none
    var listener: UInt64 = 0
    var allowsPeerFetch = true
    /// The request to resume if another request is already filling the cache, or nil if the caller does not want to
    /// wait.
    package var waiter: SuspendedRequestHandle?

    package init(
        key: UnsafeRawBufferPointer, hash: UInt64, path: UnsafeRawBufferPointer = .empty,
        host: UnsafeRawBufferPointer = .empty, scope: UInt64 = 0, coding: ContentCoding? = nil,
        hasCredentials: Bool = false, mayFill: Bool = true
    ) {
        self.key = key
        self.hash = hash
        self.path = path
        self.host = host
        self.scope = scope
        self.coding = coding
        self.hasCredentials = hasCredentials
        self.mayFill = mayFill
    }

    /// A hash of the route's cache scope and both cache keys. Another node serves this request from its cache only if
    /// it computes the same value, which shows that it interprets the request identically.
    var peerScope: UInt64 { mix(mix(scope ^ StableHash.hash(key)) ^ StableHash.hash(forwardedURL)) }
}

package enum CacheLookupResult: Sendable {
    case hit(CachedResponse)
    /// A cache miss: the caller must fetch from the backend, revalidating the stale response if there is one.
    case fetchFromBackend(CacheFill, CachedResponse?)
    /// A cache miss for which the caller must fetch the response from the cache of the node at index `node` in
    /// `CacheOwnerMap`. The `CachedResponse` is the stale response, if there is one.
    case fetchFromPeer(CacheFill, CachedResponse?, node: Int)
    /// Another request is already fetching this response into the cache. The caller can repeat the lookup with a
    /// `waiter` to wait for it.
    case locked
    case waiting
    /// The request bypasses the cache.
    case pass
}
