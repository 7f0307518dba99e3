import Posix
import Synchronization

/// Owns what outlives a routing table: what is counted of backends, upstreams and routes, by name.
///
/// Workers refer to both without retaining them. A runtime is let go only when no table names it any more, every
/// worker has adopted a later table, and no request is under way at it; a worker does not touch a backend's
/// counters after it has ended its last request there.
package struct RuntimeRegistry: ~Copyable {
    private struct Held<Runtime> {
        let runtime: Runtime
        let id: UInt32
        /// The newest table that names it.
        var generation: UInt64
    }

    private var backends: [BackendKey: Held<BackendRuntime>] = [:]
    private var upstreams: [String: Held<UpstreamRuntime>] = [:]
    private var routes: [String: Held<RouteRuntime>] = [:]
    private var limits: [String: Held<LimitTally>] = [:]
    private var issuers: [String: Held<TokenIssuer>] = [:]
    private var freeIDs: [UInt32] = []
    private var nextID: UInt32 = 0
    private let firstStep: Int
    let workers: Int

    /// `firstStep` is where round robin begins; a different one on each node keeps the nodes from sending their
    /// first requests to the same backend. `workers` is how many will count.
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
        backends[key] = Held(runtime: runtime, id: id, generation: generation)
        return (runtime, id)
    }

    mutating func upstream(_ name: String, generation: UInt64) -> UpstreamRuntime {
        if let held = upstreams[name] {
            upstreams[name]!.generation = generation
            return held.runtime
        }
        // With the one that serves other nodes.
        let runtime = UpstreamRuntime(firstStep: firstStep, workers: workers + 1)
        upstreams[name] = Held(runtime: runtime, id: 0, generation: generation)
        return runtime
    }

    /// - Parameter label: of the route; no two of a table have the same.
    mutating func route(_ label: String, generation: UInt64) -> RouteRuntime {
        let runtime = routes[label]?.runtime ?? RouteRuntime(workers: workers)
        routes[label] = Held(runtime: runtime, id: 0, generation: generation)
        return runtime
    }

    mutating func limit(_ name: String, generation: UInt64) -> LimitTally {
        let tally = limits[name]?.runtime ?? LimitTally()
        limits[name] = Held(runtime: tally, id: 0, generation: generation)
        return tally
    }

    /// Nil for auth providers that are for something else than tokens. One whose settings have changed is another issuer.
    mutating func issuer(of provider: AuthProvider, generation: UInt64) -> TokenIssuer? {
        guard case .token(let settings) = provider.kind else { return nil }
        let known = issuers[provider.name]?.runtime
        let issuer = known?.settings == settings ? known : nil
        let present = issuer ?? TokenIssuer(name: provider.name, settings)
        issuers[provider.name] = Held(runtime: present, id: 0, generation: generation)
        return present
    }

    /// The runtime of a backend that some table names or named of late.
    package func runtime(_ key: BackendKey) -> BackendRuntime? { backends[key]?.runtime }

    /// What was counted of an upstream that some table names or named of late.
    package func measures(upstream: String) -> UpstreamMeasures? { upstreams[upstream]?.runtime.measures }

    /// What was counted of a route that some table has or had of late.
    package func measures(route label: String) -> RouteMeasures? { routes[label]?.runtime.measures }

    /// Requests that a limit has refused, or would have.
    package func refusals(limit name: String) -> UInt64 {
        limits[name]?.runtime.refused.pointee.load(ordering: .relaxed) ?? 0
    }

    func gate(of upstream: String) -> UnsafeMutablePointer<UpstreamGate>? { upstreams[upstream]?.runtime.gate }

    /// How traffic showed that the backend fails, while it is avoided for that.
    package func avoidance(_ key: BackendKey, at now: Instant) -> BackendAvoidance? {
        runtime(key)?.avoidance(at: now)
    }

    /// Lets go of what no table since `oldestAdopted` names and no request uses.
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
