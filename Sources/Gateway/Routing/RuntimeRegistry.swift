import Posix
import Synchronization

/// Owns the state that outlives routing tables: the counters of backends, upstreams, routes and rate limits, and the
/// JWT issuers.
///
/// Workers use this state without retaining it. A runtime is released only when no table refers to it, every worker has
/// adopted a later table, and it has no request in flight. A worker does not touch a backend's counters after finishing
/// its last request there.
package struct RuntimeRegistry: ~Copyable {
    private struct Entry<Runtime> {
        let runtime: Runtime
        let id: UInt32
        /// The generation of the newest routing table that refers to the runtime.
        var generation: UInt64
    }

    private var backends: [BackendKey: Entry<BackendRuntime>] = [:]
    private var upstreams: [String: Entry<UpstreamRuntime>] = [:]
    private var routes: [String: Entry<RouteRuntime>] = [:]
    private var limits: [String: Entry<RateLimitStats>] = [:]
    private var issuers: [String: Entry<JWTIssuer>] = [:]
    private var freeIDs: [UInt32] = []
    private var nextID: UInt32 = 0
    private let firstStep: Int
    let workers: Int

    /// - Parameters:
    ///   - roundRobinOffset: The position at which round robin starts. A different offset on each node keeps the nodes
    ///     from sending their first requests to the same backend.
    ///   - workers: The number of workers that serve clients.
    package init(firstStep: Int, workers: Int) {
        self.firstStep = firstStep
        self.workers = workers
    }

    mutating func backend(_ key: BackendKey, generation: UInt64) -> (BackendRuntime, UInt32) {
        if let held = backends[key] {
            backends[key]!.generation = generation
            return (held.runtime, held.id)
        }
        let id = freeIDs.popLast() ?? nextID
        if id == nextID { nextID += 1 }
        let runtime = BackendRuntime()
        backends[key] = Entry(runtime: runtime, id: id, generation: generation)
        return (runtime, id)
    }

    mutating func upstream(_ name: String, generation: UInt64) -> UpstreamRuntime {
        if let held = upstreams[name] {
            upstreams[name]!.generation = generation
            return held.runtime
        }
        // The peer cache worker needs a block of counters too.
        let runtime = UpstreamRuntime(firstStep: firstStep, workers: workers + 1)
        upstreams[name] = Entry(runtime: runtime, id: 0, generation: generation)
        return runtime
    }

    /// - Parameter label: The route's label, which is unique within a routing table.
    mutating func route(_ label: String, generation: UInt64) -> RouteRuntime {
        let runtime = routes[label]?.runtime ?? RouteRuntime(workers: workers)
        routes[label] = Entry(runtime: runtime, id: 0, generation: generation)
        return runtime
    }

    mutating func limit(_ name: String, generation: UInt64) -> RateLimitStats {
        let tally = limits[name]?.runtime ?? RateLimitStats()
        limits[name] = Entry(runtime: tally, id: 0, generation: generation)
        return tally
    }

    /// Returns the issuer for a JWT auth provider, or nil for any other kind of provider. A change of settings creates
    /// a new issuer.
    mutating func issuer(of provider: AuthProvider, generation: UInt64) -> JWTIssuer? {
        guard case .token(let settings) = provider.kind else { return nil }
        let known = issuers[provider.name]?.runtime
        let issuer = known?.settings == settings ? known : nil
        let present = issuer ?? JWTIssuer(name: provider.name, settings)
        issuers[provider.name] = Entry(runtime: present, id: 0, generation: generation)
        return present
    }

    /// Returns the runtime of a backend that is in a current or recent routing table.
    package func runtime(_ key: BackendKey) -> BackendRuntime? { backends[key]?.runtime }

    /// Returns the statistics of an upstream that is in a current or recent routing table.
    package func measures(upstream: String) -> UpstreamStats? { upstreams[upstream]?.runtime.measures }

    /// Returns the statistics of a route that is in a current or recent routing table.
    package func measures(route label: String) -> RouteStats? { routes[label]?.runtime.measures }

    /// Returns the number of requests that a rate limit has refused, or would have refused in a dry run.
    package func refusals(limit name: String) -> UInt64 {
        limits[name]?.runtime.refused.pointee.load(ordering: .relaxed) ?? 0
    }

    func gate(of upstream: String) -> UnsafeMutablePointer<UpstreamGate>? { upstreams[upstream]?.runtime.gate }

    /// Returns the reason why a backend is currently avoided or ejected after failed requests, or nil if it is neither.
    package func avoidance(_ key: BackendKey, at now: Instant) -> BackendAvoidance? {
        runtime(key)?.avoidance(at: now)
    }

    /// Releases the runtimes that no routing table since `oldestAdopted` refers to and no request is using.
    mutating func sweep(oldestAdopted: UInt64) {
        for (key, held) in backends where held.generation < oldestAdopted {
            guard held.runtime.counters.pointee.activeRequests.load(ordering: .acquiring) == 0 else { continue }
            backends[key] = nil
            freeIDs.append(held.id)
        }
        for (name, held) in upstreams where held.generation < oldestAdopted { upstreams[name] = nil }
        for (label, held) in routes where held.generation < oldestAdopted { routes[label] = nil }
        for (name, held) in limits where held.generation < oldestAdopted { limits[name] = nil }
        for (name, held) in issuers where held.generation < oldestAdopted { issuers[name] = nil }
    }
}
