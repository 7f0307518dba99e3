import HTTP
import Posix
import VirtualIPModel

/// The parsed gateway file: the replicated part of the configuration, which is the same on every node.
///
/// A value returned by `GatewayConfiguration.read` is consistent: names are unique, every route's upstream exists, and
/// every number is in range.
package struct GatewayConfiguration: Equatable, Sendable {
    /// The virtual IP addresses, at most `Limit.virtualAddresses`. Only the Raft leader serves them, unless
    /// `addressRules`, `spreadsAddresses` or `isAnycast` is set.
    package var virtualAddresses: [IPAddress]
    /// Whether the file says `virtualAddresses: []`, and so has not just forgotten the key.
    package var declaresNoAddresses: Bool = false
    /// Has an entry for each virtual address with `needs` or `prefer`.
    package var addressRules: [IPAddress: AddressRule] = [:]
    /// Has an entry for each virtual address with `interface` or a prefix length.
    package var addressNetworks: [IPAddress: AddressNetwork] = [:]
    /// Whether the virtual addresses are distributed across the nodes. Each address is still held by only one node.
    package var spreadsAddresses: Bool
    package var withoutQuorum = WithoutQuorumPolicy.release
    /// The time for which a new holder does not reset the connections of a holder that has fallen silent.
    /// Nil if the file leaves it to the default, which depends on the feature level.
    package var pauseTolerance: Nanoseconds?
    /// Whether every fit node holds every virtual address, and routers distribute the clients.
    package var isAnycast = false
    /// The ports that serve clients. Names are unique, and so is each port on an address.
    package var listeners: [Listener]
    /// The routes of the main file, followed by those of each part that has any.
    package var routesByFile: [RoutesOfFile]
    /// The settings of `routeDefaults` that also shape the 404 for a request without a route.
    @Indirect package var unmatchedBehavior: RouteBehavior = .none
    /// The named groups of backends. Names are unique. An upstream that no route uses is allowed, and its backends are
    /// still health-checked.
    package var upstreams: [Upstream]
    /// The client limits, timeouts and trusted proxies, which apply to all listeners.
    package var clients: ClientPolicy
    /// The request ID and trace context settings. They apply to all requests, even those that match no route.
    package var tracing: TracingPolicy
    @Indirect package var traceExport: TraceExportSettings? = nil
    @Indirect package var notifications: NotificationSettings = NotificationSettings()
    /// The rate limits that routes can refer to. Their names are unique.
    package var rateLimits: [RateLimit]
    /// The auth providers that routes can refer to. Their names are unique.
    package var authProviders: [AuthProvider]
    package var partGrants: [PartGrant] = []

    /// The replicated state omits this value, so changing it changes the meaning of stored configurations.
    package static let legacyPauseTolerance = Nanoseconds.seconds(1)
    /// Applies from feature level 5, because all nodes must agree on the tolerance.
    package static let defaultPauseTolerance = Nanoseconds.seconds(3)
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
        package static let listeners = 256
        /// The maximum number of ports of all listeners, counted once for each of their addresses.
        package static let listenerPorts = 2_048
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

/// The conditions for the holder of one virtual address.
package struct AddressRule: Equatable, Sendable {
    /// The upstreams that must have a healthy backend, as the holder sees them.
    package var needs: [String]
    /// The name of the node to which the address returns.
    package var preferredNode: String?
    /// Whether only a node that meets `needs` may hold the address, even if that leaves it without a holder.
    package var isExclusive: Bool

    package init(needs: [String] = [], preferredNode: String? = nil, isExclusive: Bool = false) {
        self.needs = needs
        self.preferredNode = preferredNode
        self.isExclusive = isExclusive
    }
}

extension GatewayConfiguration {
    package var neededUpstreams: Set<String> { Set(addressRules.values.flatMap(\.needs)) }
}
