import Posix

/// The response cache settings of a route.
package struct CachePolicy: Hashable, Sendable {
    /// The parts of a request that go into the cache key in addition to scheme, host and path.
    package struct Key: Hashable, Sendable {
        package var query: Bool
        /// The names of the request headers that are part of the cache key.
        package var headers: [String]
        /// The names of the query parameters that are not part of the cache key. A final `*` matches any ending.
        package var ignoreQuery: [String]

        package init(query: Bool = true, headers: [String] = [], ignoreQuery: [String] = []) {
            self.ignoreQuery = ignoreQuery
            self.query = query
            self.headers = headers
        }
    }

    /// The cookies that do not make a request personal.
    package enum IgnoredCookies: Hashable, Sendable {
        case all
        /// A final `*` in a name matches any ending.
        case named([String])

        package var names: [String] {
            switch self {
            case .all: []
            case .named(let names): names
            }
        }
    }

    /// The maximum size of a response body that is cached.
    package var objectBytes: Int
    /// The freshness lifetime of responses without caching headers. If zero, such responses are not cached.
    package var lifetime: Nanoseconds
    /// The longest freshness lifetime that is derived from `Last-Modified`. If zero, none is.
    package var heuristicLifetime: Nanoseconds
    /// How long a response without `stale-if-error` is served stale while the backend fails.
    package var staleIfError: Nanoseconds
    package var key: Key
    package var ignoreCookies: IgnoredCookies
    /// Whether a response is cached despite `Set-Cookie`, which is then removed.
    package var ignoreSetCookie: Bool
    /// Whether a cache miss is fetched through the cluster node that is responsible for caching its URL, instead of
    /// directly from a backend.
    package var allowsPeerFetch: Bool

    package init(
        objectBytes: Int = CachePolicy.defaultObjectBytes, lifetime: Nanoseconds = .zero,
        heuristicLifetime: Nanoseconds = .zero, staleIfError: Nanoseconds = .zero, key: Key = Key(),
        ignoreCookies: IgnoredCookies = .named([]), ignoreSetCookie: Bool = false, allowsPeerFetch: Bool = true
    ) {
        self.objectBytes = objectBytes
        self.lifetime = lifetime
        self.heuristicLifetime = heuristicLifetime
        self.staleIfError = staleIfError
        self.key = key
        self.ignoreCookies = ignoreCookies
        self.ignoreSetCookie = ignoreSetCookie
        self.allowsPeerFetch = allowsPeerFetch
    }

    package static let defaultObjectBytes = 1 << 20
}

extension Route {
    /// The request headers that are part of the cache key. Those that `requestHeaders` builds from a header, a query
    /// parameter or a cookie are among them, because the key may well ignore their source.
    package var cacheKeyHeaders: [String] {
        let listed = behavior.cache?.key.headers ?? []
        let derived = behavior.requestHeaders.lines.filter { line in
            line.value.captures.contains { $0.source != .pathParameter }
                && !listed.contains { $0.lowercased() == line.name.lowercased() }
        }
        return listed + derived.map(\.name)
    }
}
