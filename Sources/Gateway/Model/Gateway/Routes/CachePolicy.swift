import Posix

/// The response cache settings of a route.
package struct CachePolicy: Hashable, Sendable {
    /// The parts of a request that go into the cache key in addition to scheme, host and path.
    package struct Key: Hashable, Sendable {
        package var query: Bool
        /// The names of the request headers that are part of the cache key.
        package var headers: [String]

        package init(query: Bool = true, headers: [String] = []) {
            self.query = query
            self.headers = headers
        }
    }

    /// The maximum size of a response body that is cached.
    package var objectBytes: Int
    /// The freshness lifetime of responses that do not state one. If zero, such responses are not cached.
    package var lifetime: Nanoseconds
    package var key: Key
    /// Whether requests with cookies may be served from the shared cache.
    package var ignoreCookies: Bool
    /// Whether a cache miss is fetched through the cluster node that is responsible for caching its URL, instead of
    /// directly from a backend.
    package var allowsPeerFetch: Bool

    package init(
        objectBytes: Int = CachePolicy.defaultObjectBytes, lifetime: Nanoseconds = .zero,
        key: Key = Key(),
        ignoreCookies: Bool = false, allowsPeerFetch: Bool = true
    ) {
        self.objectBytes = objectBytes
        self.lifetime = lifetime
        self.key = key
        self.ignoreCookies = ignoreCookies
        self.allowsPeerFetch = allowsPeerFetch
    }

    package static let defaultObjectBytes = 1 << 20
}
