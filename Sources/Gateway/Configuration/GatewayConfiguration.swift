import Posix
import VirtualIP

/// What the gateway serves: the replicated part of the configuration, equal on every node.
///
/// A value of this type that came from `GatewayConfiguration.read` is consistent: names are unique, every route's
/// upstream exists, and every number is in its range.
package struct GatewayConfiguration: Equatable, Sendable {
    /// Held by the elected node and by no other, unless they are spread; at most `Limit.virtualAddresses`.
    package var virtualAddresses: [IPAddress]
    /// Each is then held by one of the nodes.
    package var spreadsAddresses: Bool
    /// At least one; names and ports are unique.
    package var listeners: [Listener]
    /// In the file's order, which does not matter for routing: see `Route`.
    package var routes: [Route]
    /// Names are unique. An upstream that no route uses is allowed, and its backends are checked all the same.
    package var upstreams: [Upstream]
    /// The same for all listeners.
    package var clients: ClientPolicy
    /// The same for all requests, also for those that no route takes.
    package var tracing: TracingPolicy
    /// Names are unique.
    package var rateLimits: [RateLimit]
    /// Names are unique.
    package var authProviders: [AuthProvider]

    package init(
        virtualAddresses: [IPAddress] = [], spreadsAddresses: Bool = false, listeners: [Listener], routes: [Route],
        upstreams: [Upstream],
        clients: ClientPolicy = .standard, tracing: TracingPolicy = .standard, rateLimits: [RateLimit] = [],
        authProviders: [AuthProvider] = []
    ) {
        self.virtualAddresses = virtualAddresses
        self.spreadsAddresses = spreadsAddresses
        self.listeners = listeners
        self.routes = routes
        self.upstreams = upstreams
        self.clients = clients
        self.tracing = tracing
        self.rateLimits = rateLimits
        self.authProviders = authProviders
    }

    /// Upper limits on what one file may ask for.
    package enum Limit {
        package static let virtualAddresses = VirtualIPClaim.addressLimit
        package static let listeners = 16
        package static let routes = 10_000
        package static let policies = 100
        package static let rateLimits = 100
        package static let authProviders = 32
        /// Pairs of host and path of all routes.
        package static let places = 100_000
        package static let upstreams = 1_000
        package static let backendsPerUpstream = 1_000
    }
}

/// A port on which clients are served, on the virtual addresses and on each node's own address.
package struct Listener: Equatable, Sendable {
    package var name: String
    package var port: UInt16
    /// Nil: plain HTTP.
    package var tls: ListenerTLS?
    /// The name of a secured listener to which clients of this one are sent; nil: they are served.
    package var redirectTo: String?
    /// The only peers that may connect: proxies that say first whose connection it is. Empty: anybody connects.
    package var proxies: [IPNetwork]
    /// Nil: where there is TLS.
    package var http2: Bool?

    package init(
        name: String, port: UInt16, tls: ListenerTLS? = nil, redirectTo: String? = nil, proxies: [IPNetwork] = [],
        http2: Bool? = nil
    ) {
        self.name = name
        self.port = port
        self.tls = tls
        self.redirectTo = redirectTo
        self.proxies = proxies
        self.http2 = http2
    }

    package var speaksHTTP2: Bool { http2 ?? (tls != nil) }
}
