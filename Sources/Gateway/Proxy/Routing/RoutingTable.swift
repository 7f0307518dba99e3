import HTTP
import Model
import Posix
import Synchronization
import TLS

/// Everything that a worker needs to route a request: the routes, the upstreams and the backends that currently accept
/// requests.
///
/// A table is immutable. The control thread builds a new one when the configuration, an administrative mode or a health
/// verdict changes, and each worker adopts it between two iterations of its event loop.
package final class RoutingTable: @unchecked Sendable {
    /// A number that increases with each routing table that this process builds.
    package let generation: UInt64
    package let upstreams: UnsafeBufferPointer<CompiledUpstream>
    /// The destinations of routes: all upstreams, and copies for routes that override timeouts or retries.
    let targets: UnsafeBufferPointer<CompiledUpstream>
    package let routes: CompiledRoutes
    /// The policies for the 404 of a request without a route, or nil if there are none.
    let unmatchedPlan: UnsafePointer<RoutePlan>?
    package let upstreamNames: [String]
    /// The bytes of `upstreamNames`, which workers can read without reference counting.
    let upstreamLabels: UnsafeBufferPointer<UnsafeRawBufferPointer>
    let clients: CompiledClientPolicy
    /// Whether any route masks query parameters in the access log.
    let hidesQueries: Bool
    let tracing: CompiledTracingPolicy
    package let consumers: APIConsumerDirectory
    let cacheOwners: CacheOwnerMap
    /// One past the highest backend ID (`CompiledBackend.runtimeID`) in use. A worker sizes its array of connection
    /// pools by this.
    package let runtimeIDBound: Int
    let router: Router
    let tcpListeners: UnsafeBufferPointer<CompiledTCPListener>
    let listeners: [Listener]
    let tunnels: TunnelDirectory
    private let upstreamOwners: [CompiledUpstreamOwner]
    private let unmatchedCounters: RouteCountersOwner
    let issuers: [String: JWTIssuer]
    let authProviders: [AuthProvider]
    /// The groups that sessions must keep. It is empty without an OpenID Connect provider.
    let namedGroups: Set<String>
    private let arena: MemoryArena
    /// The number of workers for which counters are allocated.
    let workers: Int

    /// - Parameters:
    ///   - oldestAdopted: The generation of the oldest table that a worker still uses.
    ///   - now: The time at which recovered backends return to service.
    ///   - securityTable: The TLS clients for upstreams. A TLS upstream without an entry is unusable.
    ///   - lastResortBackends: The usable backends that health checks cannot reach.
    ///   - consumers: The consumers that can authenticate on protected routes.
    ///   - cachePeers: The nodes that fetch cached responses from each other.
    ///   - socketPolicy: The Unix sockets that this node may connect to.
    ///   - adminPorts: The ports on which authenticated requests get the rights of the node's user.
    ///   - isUsable: Whether a backend accepts requests, given its administrative mode and health verdict.
    package init(
        _ configuration: GatewayConfiguration, generation: UInt64, registry: inout CrossReloadStateRegistry,
        oldestAdopted: UInt64, now: Instant = .now(), securityTable: UpstreamTLSClientTable = .none,
        lastResortBackends: Set<BackendKey> = [], consumers: APIConsumerDirectory = .none,
        cachePeers: CachePeers = .none, socketPolicy: UnixSocketPolicy = .unrestricted,
        adminPorts: ControlPorts = .none, isUsable: (BackendKey) -> Bool
    ) {
        arena = MemoryArena()
        var bound = 0
        upstreamOwners = configuration.upstreams.enumerated().map { index, upstream in
            let isNew = registry.gate(of: upstream.name) == nil
            let upstreamRuntime = registry.registerUpstream(upstream.name, generation: generation)
            var runtimes: [BackendCountersOwner] = []
            var tlsClients: [TLSClientContext] = []
            let slots = upstream.backends.map { backend -> CompiledBackend in
                let key = BackendKey(upstream: upstream.name, address: backend.address)
                let security = securityTable.security(of: upstream, named: backend.serverName)
                if let client = security.client, tlsClients.last != client { tlsClients.append(client) }
                let (runtime, id) = registry.registerBackend(key, generation: generation)
                runtimes.append(runtime)
                bound = max(bound, Int(id) + 1)
                // The backends of a new upstream count as usable since time zero, so that they skip slow start.
                let isUsable = isUsable(key) && security.isUsable
                runtime.record(
                    !isUsable ? .unusable : lastResortBackends.contains(key) ? .lastResort : .healthy,
                    since: isNew && !lastResortBackends.contains(key) ? .zero : now)
                return CompiledBackend(
                    address: CompiledBackendAddress(backend.address, socketPolicy), weight: Int32(backend.weight),
                    isUsable: isUsable, isBackup: backend.isBackup,
                    isAdminPort: adminPorts.areReached(by: backend.address), counters: runtime.counters,
                    tlsClient: security.client.map(Unmanaged.passUnretained), version: upstream.version,
                    runtimeID: id)
            }
            let candidates: Int = upstream.algorithm == .failover ? slots.count { $0.isUsable } : slots.count
            let compiled = CompiledUpstream(
                upstream, index: Int32(index), backends: slots, runtime: upstreamRuntime,
                emptySince: upstreamRuntime.recordBackendCount(
                    candidates, areExpected: !upstream.names.isEmpty || !upstream.kubernetes.isEmpty, at: now))
            return CompiledUpstreamOwner(compiled, state: upstreamRuntime, backends: runtimes, tlsClients: tlsClients)
        }
        let tables = upstreamOwners.map(\.compiled)
        let limits = configuration.rateLimits.map { limit in
            (
                limit.name,
                RateLimitWithStats(limit: limit, stats: registry.registerRateLimit(limit.name, generation: generation))
            )
        }
        let issuers = configuration.authProviders.compactMap { provider in
            registry.registerIssuer(of: provider, generation: generation).map { (provider.name, $0) }
        }
        self.issuers = Dictionary(issuers) { first, _ in first }
        hidesQueries = configuration.routesByFile.contains(where: \.hidesQueries)
        clients = CompiledClientPolicy(configuration.clients, listeners: configuration.listeners)
        routes = registry.registerRoutes(
            of: configuration,
            CompiledRoutes.Environment(
                providers: configuration.authProviders, issuers: self.issuers, rateLimits: configuration.rateLimits,
                limits: Dictionary(limits) { first, _ in first }, clients: clients, workers: registry.workers,
                grants: configuration.partGrants))
        cacheOwners = CacheOwnerMap(cachePeers, for: routes.usesCache ? configuration.listeners : [], in: arena) {
            [arena] key in
            let (runtime, id) = registry.registerBackend(key, generation: generation)
            _ = arena.keep(runtime)
            bound = max(bound, Int(id) + 1)
            return (runtime.counters, id)
        }
        tcpListeners = CompiledTCPListener.compile(configuration.listeners, &registry, in: arena)
        listeners = configuration.listeners
        tunnels = TunnelDirectory(configuration, &registry)
        for member in cachePeers.members { _ = arena.keep(member.tlsClient) }
        registry.sweep(oldestAdopted: oldestAdopted)
        self.generation = generation
        self.consumers = consumers
        authProviders = configuration.authProviders
        namedGroups = authProviders.contains { $0.oidc != nil } ? configuration.namedGroups : []
        unmatchedCounters = RouteCountersOwner(workers: registry.workers)
        workers = registry.workers
        runtimeIDBound = bound
        upstreamNames = configuration.upstreams.map(\.name)
        upstreamLabels = arena.copy(upstreamNames.map { [arena] in arena.copy($0) })
        upstreams = allocateCopy(tables)
        let tablesByName = Dictionary(zip(upstreamNames, tables)) { first, _ in first }
        targets = allocateCopy(
            registry.targets.targets.map { target in
                // No route leads to a free index, so any upstream can fill it.
                guard let target else { return tables[0] }
                guard let table = tablesByName[target.upstream] else {
                    preconditionFailure("a route names an unknown upstream")
                }
                return target.policy == .none ? table : table.overridden(by: target.policy)
            })
        tracing = CompiledTracingPolicy(configuration.tracing, recordsSpans: configuration.traceExport != nil)
        unmatchedPlan = RoutePlan.unmatched(
            configuration.unmatchedBehavior, providers: configuration.authProviders, clients: clients,
            counters: unmatchedCounters, in: arena)
        router = routes.router
    }

    private static let empty: RoutingTable = {
        var registry = CrossReloadStateRegistry(roundRobinOffset: 0, workers: 1)
        return RoutingTable(
            GatewayConfiguration(listeners: [], routes: [], upstreams: []), generation: 0, registry: &registry,
            oldestAdopted: 0, isUsable: { _ in false })
    }()

    /// Creates a table without routes, whose only target is one of `table`; see `StreamTable`.
    init(target: Int32, of table: RoutingTable, in arena: MemoryArena) {
        var upstream = table.targets[Int(target)]
        let name = table.upstreamNames[Int(upstream.index)]
        upstreamOwners = [table.upstreamOwners[Int(upstream.index)]]
        upstream.index = 0
        upstreams = allocateCopy([upstream])
        targets = allocateCopy([upstream])
        upstreamNames = [name]
        upstreamLabels = arena.copy([arena.copy(name)])
        generation = table.generation
        runtimeIDBound = table.runtimeIDBound
        workers = table.workers
        self.arena = arena

        routes = Self.empty.routes
        router = Self.empty.router
        tunnels = Self.empty.tunnels
        tcpListeners = Self.empty.tcpListeners
        unmatchedCounters = Self.empty.unmatchedCounters
        unmatchedPlan = nil
        clients = CompiledClientPolicy(.standard)
        tracing = CompiledTracingPolicy(.standard, recordsSpans: false)
        hidesQueries = false
        consumers = .none
        cacheOwners = .none
        listeners = []
        issuers = [:]
        authProviders = []
        namedGroups = []
    }

    deinit {
        upstreams.deallocate()
        targets.deallocate()
        clients.deallocate()
        tracing.deallocate()
    }

    /// Returns the object that owns a backend's counters and passive health state, given the indices of its upstream
    /// and of the backend within it. This is too slow for the hot path.
    func runtime(upstream: Int32, backend: Int32) -> BackendCountersOwner {
        upstreamOwners[Int(upstream)].backends[Int(backend)]
    }

    /// Returns the object that owns the counters, retry budget and queue of the upstream at this index in `upstreams`.
    /// Do not call this on the hot path.
    func runtime(upstream: Int32) -> SharedUpstreamState { upstreamOwners[Int(upstream)].state }

    /// Finds the index in `targets` that corresponds to an upstream of an older routing table: the copy of the named
    /// upstream with the same timeouts and retries, or else the upstream itself. Returns nil if the upstream no longer
    /// exists. This is too slow for the hot path.
    func target(matching previous: CompiledUpstream, of name: String) -> Int32? {
        guard let upstream = upstreamNames.firstIndex(of: name) else { return nil }
        func index(like model: CompiledUpstream) -> Int? {
            targets.firstIndex { target in
                target.index == Int32(upstream) && target.timeouts == model.timeouts
                    && target.retries == model.retries && target.retry == model.retry
            }
        }
        return (index(like: previous) ?? index(like: upstreams[upstream])).map { Int32($0) }
    }
}
