import Posix

/// Which responses of backends a route keeps for others.
package struct CachePolicy: Hashable, Sendable {
    /// What tells requests for different responses apart, beside scheme, host and path.
    package struct Key: Hashable, Sendable {
        package var query: Bool
        /// Names of fields of requests.
        package var headers: [String]

        package init(query: Bool = true, headers: [String] = []) {
            self.query = query
            self.headers = headers
        }
    }

    /// The longest body that is kept.
    package var objectBytes: Int
    /// For which responses are fresh that do not say; zero: they are not kept.
    package var lifetime: Nanoseconds
    package var key: Key
    /// Whether requests with cookies get what is kept for all.
    package var ignoreCookies: Bool
    /// Whether the node that owns a URL fetches it for the others.
    package var askOtherNodes: Bool

    package init(
        objectBytes: Int = CachePolicy.standardObjectBytes, lifetime: Nanoseconds = .zero,
        key: Key = Key(),
        ignoreCookies: Bool = false, askOtherNodes: Bool = true
    ) {
        self.objectBytes = objectBytes
        self.lifetime = lifetime
        self.key = key
        self.ignoreCookies = ignoreCookies
        self.askOtherNodes = askOtherNodes
    }

    package static let standardObjectBytes = 1 << 20
}
