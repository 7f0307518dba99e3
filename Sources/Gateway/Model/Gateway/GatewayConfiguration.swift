import HTTP
import Posix
import VirtualIPModel

/// The parsed gateway file: the replicated part of the configuration, which is the same on every node.
///
/// A value returned by `GatewayConfiguration.read` is consistent: names are unique, every route's upstream exists, and
/// every number is in range.
package struct GatewayConfiguration: Equatable, Sendable {
    /// The virtual IP addresses, at most `Limit.virtualAddresses`. Only the Raft leader serves them, unless
    /// `spreadsAddresses` or `isAnycast` is set.
    package var virtualAddresses: [IPAddress]
    /// Whether the virtual addresses are distributed across the nodes. Each address is still held by only one node.
    package var spreadsAddresses: Bool
    package var withoutQuorum = WithoutQuorumPolicy.release
    /// The time for which a new holder does not reset the connections of a holder that has fallen silent.
    package var pauseTolerance = GatewayConfiguration.defaultPauseTolerance
    /// Whether every fit node holds every virtual address, and routers distribute the clients.
    package var isAnycast = false
    /// The ports that serve clients. There is at least one listener, and listener names and ports are unique.
    package var listeners: [Listener]
    /// The routes of the main file, followed by those of each part that has any.
    package var routesByFile: [RoutesOfFile]
    /// The settings of `routeDefaults` that also shape the 404 for a request without a route.
    package var unmatchedBehavior = RouteBehavior.none
    /// The named groups of backends. Names are unique. An upstream that no route uses is allowed, and its backends are
    /// still health-checked.
    package var upstreams: [Upstream]
    /// The client limits, timeouts and trusted proxies, which apply to all listeners.
    package var clients: ClientPolicy
    /// The request ID and trace context settings. They apply to all requests, even those that match no route.
    package var tracing: TracingPolicy
    package var traceExport: TraceExportSettings?
    /// The rate limits that routes can refer to. Their names are unique.
    package var rateLimits: [RateLimit]
    /// The auth providers that routes can refer to. Their names are unique.
    package var authProviders: [AuthProvider]
    package var partGrants: [PartGrant] = []

    /// The replicated state omits this value, so changing it changes the meaning of stored configurations.
    package static let defaultPauseTolerance = Nanoseconds.seconds(1)
    package static let maxPauseTolerance = Nanoseconds.seconds(10)

    package init(
        virtualAddresses: [IPAddress] = [], spreadsAddresses: Bool = false, listeners: [Listener], routes: [Route],
        upstreams: [Upstream],
        clients: ClientPolicy = .standard, tracing: TracingPolicy = .standard, rateLimits: [RateLimit] = [],
        authProviders: [AuthProvider] = []
    ) {
        self.virtualAddresses = virtualAddresses
        self.spreadsAddresses = spreadsAddresses
        self.listeners = listeners
        routesByFile = routes.byFile
        self.upstreams = upstreams
        self.clients = clients
        self.tracing = tracing
        self.rateLimits = rateLimits
        self.authProviders = authProviders
    }

    /// The maximum number of each kind of item in one gateway file.
    package enum Limit {
        package static let virtualAddresses = maxVirtualAddresses
        package static let listeners = 16
        package static let routes = 10_000
        package static let parts = 1_000
        /// The maximum number of routes in the main file and all parts together.
        package static let routesOfAllFiles = 100_000
        package static let policies = 100
        package static let rateLimits = 100
        package static let authProviders = 32
        /// The maximum number of host and path combinations, summed over all routes.
        package static let hostPathPairs = 100_000
        package static let upstreams = 1_000
        package static let backendsPerUpstream = 1_000
    }
}

/// A port that serves clients, on the virtual addresses and on each node's own address.
package struct Listener: Equatable, Sendable {
    package var name: String
    package var port: UInt16
    /// The TLS settings, or nil if the gateway does not terminate TLS.
    package var tls: ListenerTLS?
    /// The name of a TLS listener to which this listener redirects its requests, or nil to serve them.
    package var redirectTo: String?
    /// The networks of the load balancers that may connect, each of which must send a PROXY header. If the list is
    /// empty, anyone may connect and the PROXY protocol is off.
    package var proxyProtocolSources: [IPNetwork]
    /// Whether the listener serves HTTP/2. If nil, it does so only with TLS.
    package var http2: Bool?
    /// Where the listener's TCP connections go, or nil if it serves HTTP.
    package var forwarding: TCPForwarding?

    package init(
        name: String, port: UInt16, tls: ListenerTLS? = nil, redirectTo: String? = nil,
        proxyProtocolSources: [IPNetwork] = [],
        http2: Bool? = nil, forwarding: TCPForwarding? = nil
    ) {
        self.name = name
        self.port = port
        self.tls = tls
        self.redirectTo = redirectTo
        self.proxyProtocolSources = proxyProtocolSources
        self.http2 = http2
        self.forwarding = forwarding
    }

    package var supportsHTTP2: Bool { http2 ?? (tls != nil && forwarding == nil) }
}
