import Model
import Posix
import Synchronization

/// Owns the state that outlives routing tables: the counters of backends, upstreams, routes and rate limits, and the
/// JWT issuers.
///
/// Workers use this state without retaining it. An entry is released only when no table refers to it, every worker has
/// adopted a later table, and it has no request in flight. A worker does not touch a backend's counters after finishing
/// its last request there.
package struct CrossReloadStateRegistry: ~Copyable {
    private struct Entry<Runtime> {
        let runtime: Runtime
        let id: UInt32
        /// The generation of the newest routing table that refers to this registry entry. The entry can be released
        /// once all workers use later tables.
        var generation: UInt64
    }

    private var backends: [BackendKey: Entry<BackendCountersOwner>] = [:]
    private var upstreams: [String: Entry<SharedUpstreamState>] = [:]
    /// The routes of the newest routing table, which the next one reuses.
    private var routes: CompiledRoutes?
    private(set) var targets = RouteUpstreamIndexMap()
    private var limits: [String: Entry<RateLimitStats>] = [:]
    private var issuers: [String: Entry<JWTIssuer>] = [:]
    private var tcpListeners: [String: TCPListenerState] = [:]
    private var freeIDs: [UInt32] = []
    private var nextID: UInt32 = 0
    private let roundRobinOffset: Int
    let workers: Int

    /// - Parameters:
    ///   - roundRobinOffset: The position at which round robin starts. A different offset on each node keeps the nodes
    ///     from sending their first requests to the same backend.
    ///   - workers: The number of workers that serve clients.
    package init(roundRobinOffset: Int, workers: Int) {
        self.roundRobinOffset = roundRobinOffset
        self.workers = workers
    }

    mutating func registerBackend(_ key: BackendKey, generation: UInt64) -> (BackendCountersOwner, UInt32) {
        if let entry = backends[key] {
            backends[key]!.generation = generation
            return (entry.runtime, entry.id)
        }
        let id = freeIDs.popLast() ?? nextID
        if id == nextID { nextID += 1 }
        let runtime = BackendCountersOwner()
        backends[key] = Entry(runtime: runtime, id: id, generation: generation)
        return (runtime, id)
    }

    mutating func registerUpstream(_ name: String, generation: UInt64) -> SharedUpstreamState {
        if let entry = upstreams[name] {
            upstreams[name]!.generation = generation
            return entry.runtime
        }
        // Allocate one extra block of upstream counters for the worker that serves other nodes' cache fetches.
        let runtime = SharedUpstreamState(roundRobinOffset: roundRobinOffset, workers: workers + 1)
        upstreams[name] = Entry(runtime: runtime, id: 0, generation: generation)
        return runtime
    }

    /// Compiles the files whose routes have changed, and updates `targets`.
    mutating func registerRoutes(of configuration: GatewayConfiguration, _ environment: CompiledRoutes.Environment)
        -> CompiledRoutes
    {
        let compiled = CompiledRoutes.compile(configuration, environment, &targets, previous: routes)
        routes = compiled
        return compiled
    }

    mutating func registerTCPListener(_ name: String) -> TCPListenerState {
        let state = tcpListeners[name] ?? TCPListenerState(name: name, workers: workers)
        tcpListeners[name] = state
        return state
    }

    /// Returns the statistics of a listener that forwards TCP, or did so earlier.
    package func stats(tcpListener name: String) -> TCPListenerStats? { tcpListeners[name]?.stats }

    mutating func registerRateLimit(_ name: String, generation: UInt64) -> RateLimitStats {
        let stats = limits[name]?.runtime ?? RateLimitStats()
        limits[name] = Entry(runtime: stats, id: 0, generation: generation)
        return stats
    }

    /// Returns the issuer for a JWT auth provider, or nil for any other kind of provider. A change of settings creates
    /// a new issuer.
    mutating func registerIssuer(of provider: AuthProvider, generation: UInt64) -> JWTIssuer? {
        guard case .jwt(let settings) = provider.kind else { return nil }
        let existing = issuers[provider.name]?.runtime
        let reusable = existing?.settings == settings ? existing : nil
        let current = reusable ?? JWTIssuer(name: provider.name, settings)
        issuers[provider.name] = Entry(runtime: current, id: 0, generation: generation)
        return current
    }

    /// Returns the counters and passive health state of a backend that is in a current or recent routing table.
    package func runtime(_ key: BackendKey) -> BackendCountersOwner? { backends[key]?.runtime }

    /// Returns the statistics of an upstream that is in a current or recent routing table.
    package func stats(upstream: String) -> UpstreamStats? { upstreams[upstream]?.runtime.stats }

    /// Returns the statistics of a route that is in the newest routing table.
    package func stats(route label: String) -> RouteStats? { routes?.stats(route: label) }

    package var routeTotals: [(label: String, totals: RouteTotals)] { routes?.totals ?? [] }

    package func served(route label: String) -> ServedRequests? { routes?.served(route: label) }

    package func served(upstream: String) -> ServedRequests? { upstreams[upstream]?.runtime.served }

    func routeLabels(of ids: Set<CountersID>) -> [CountersID: String] {
        ids.isEmpty ? [:] : routes?.labels(of: ids) ?? [:]
    }

    func upstreamNames(of ids: Set<CountersID>) -> [CountersID: String] {
        if ids.isEmpty { return [:] }
        let all = upstreams.lazy.map { (CountersID($0.value.runtime.counters), $0.key) }
        return Dictionary(uniqueKeysWithValues: all.filter { ids.contains($0.0) })
    }

    /// Returns the number of requests that a rate limit has refused, or would have refused in a dry run.
    package func refusals(limit name: String) -> UInt64 {
        limits[name]?.runtime.refused.pointee.load(ordering: .relaxed) ?? 0
    }

    func gate(of upstream: String) -> UnsafeMutablePointer<UpstreamConcurrencyGate>? {
        upstreams[upstream]?.runtime.gate
    }

    /// Returns the reason why a backend is currently avoided or ejected after failed requests, or nil if it is neither.
    package func avoidance(_ key: BackendKey, at now: Instant) -> BackendAvoidanceReason? {
        runtime(key)?.avoidance(at: now)
    }

    /// Turns the ejection of a backend that has stopped into an avoidance, which the next passed check ends. Its new
    /// process is not to blame for the failures of the old one.
    package func recordStopped(_ key: BackendKey, at now: Instant) {
        backends[key]?.runtime.counters.pointee.forgetPromptCloses()
        guard let entry = backends[key], case let end = entry.runtime.counters.pointee.ejectionEnd(), end > now else {
            return
        }
        entry.runtime.counters.pointee.avoid(until: end)
        entry.runtime.counters.pointee.endEjection(at: now)
        upstreams[key.upstream]?.runtime.outliers.withLock { $0.endEjection(of: entry.id, at: now) }
    }

    /// Releases the counters and other state that no routing table since generation `oldestAdopted` refers to. A
    /// backend's state is kept while it has requests in flight.
    mutating func sweep(oldestAdopted: UInt64) {
        for (key, entry) in backends where entry.generation < oldestAdopted {
            guard entry.runtime.counters.pointee.activeRequests.load(ordering: .acquiring) == 0 else { continue }
            backends[key] = nil
            freeIDs.append(entry.id)
        }
        for (name, entry) in upstreams where entry.generation < oldestAdopted { upstreams[name] = nil }
        for (name, entry) in limits where entry.generation < oldestAdopted { limits[name] = nil }
        for (name, entry) in issuers where entry.generation < oldestAdopted { issuers[name] = nil }
    }
}

extension CrossReloadStateRegistry {
    /// Returns the status of the upstream's queue, or nil if the queue is empty.
    package func queue(of upstream: Upstream) -> UpstreamQueueStatus? {
        guard let gate = gate(of: upstream.name), gate.pointee.queueLength > 0 else { return nil }
        return UpstreamQueueStatus(
            upstream: upstream.name, waiting: gate.pointee.queueLength,
            isUpstreamFull: !gate.pointee.hasCapacity(upstream.limits))
    }
}
