import HTTP
import Model

/// The plans and the router for the routes of all files. Successive routing tables share this object while no route
/// changes, and otherwise the files that have not changed.
package final class CompiledRoutes {
    /// Everything besides the routes themselves that their plans and the router are compiled from.
    struct Environment {
        var providers: [AuthProvider]
        var issuers: [String: JWTIssuer]
        var rateLimits: [RateLimit]
        var limits: [String: RateLimitWithStats]
        var clients: CompiledClientPolicy
        var workers: Int
        var grants: [PartGrant]

        fileprivate func hasSameGlobalSettings(as other: Environment) -> Bool {
            providers == other.providers && clients.maxBodyBytes == other.clients.maxBodyBytes
        }
    }

    /// The compiled routes of the main file or of one part.
    package final class File {
        let matching: RouteFileMatchers
        fileprivate let plans: [UnsafePointer<RoutePlan>]
        fileprivate let peerPlans: [UnsafePointer<RoutePlan>]
        /// An index in `plans` for the hash of each route's label.
        fileprivate let planIndices: [UInt64: Int]
        fileprivate let counters: [String: RouteCountersOwner]
        /// The targets with a route's own timeouts or retries.
        fileprivate let overrides: Set<RouteUpstreamIndexMap.Target>
        /// The rate limits that the routes use. This also keeps their statistics alive.
        private let limits: [RateLimitWithStats]
        private let issuers: [String: JWTIssuer]
        private let arena = MemoryArena()

        /// - Parameter previous: The file's previous version, whose counters the routes continue.
        fileprivate init(
            _ routes: [Route], _ environment: Environment, _ targets: inout RouteUpstreamIndexMap, previous: File?
        ) {
            var (plans, counters): ([RoutePlan], [String: RouteCountersOwner]) = ([], [:])
            for route in routes {
                let label = route.label
                let owner = counters[label] ?? previous?.counters[label] ?? .init(workers: environment.workers)
                counters[label] = owner
                let routeTargets = targets.targets(of: route, providers: environment.providers)
                for path in route.paths {
                    plans.append(
                        RoutePlan(
                            route, path: path, targets: routeTargets, clients: environment.clients, runtime: owner,
                            limits: environment.limits, providers: environment.providers,
                            issuers: environment.issuers, in: arena))
                }
            }
            self.plans = plans.map { [arena] plan in arena.copy(plan) }
            peerPlans = plans.map { [arena] plan in arena.copy(plan.forPeers) }
            let labelHashes: [UInt64] = plans.map { plan in StableHash.hash(plan.label) }
            planIndices = Dictionary(zip(labelHashes, plans.indices)) { first, _ in first }
            self.counters = counters
            limits = Set(routes.flatMap(\.behavior.rateLimits)).compactMap { environment.limits[$0] }
            issuers = environment.issuers
            matching = RouteFileMatchers(routes, rateLimits: limits.map(\.limit), providers: environment.providers)
            overrides = Set(
                routes.filter { $0.policy != .none }.flatMap { route in
                    route.upstreams.map { RouteUpstreamIndexMap.Target(upstream: $0, policy: route.policy) }
                })
        }

        fileprivate func isCompiled(from routes: [Route], _ environment: Environment) -> Bool {
            limits.allSatisfy { environment.limits[$0.limit.name]?.limit == $0.limit } && matching.routes == routes
        }
    }

    let router: Router
    /// The compiled policies for each path of each route, in configuration order. They are too large to copy for
    /// every change, so they stay in their files.
    let plans: UnsafeBufferPointer<UnsafePointer<RoutePlan>>
    /// The plans for the worker that serves other nodes' cache fetches.
    let peerPlans: UnsafeBufferPointer<UnsafePointer<RoutePlan>>
    let usesCache: Bool
    /// The files by `PartName`.
    package let files: [String: File]
    private let routes: [RoutesOfFile]
    private let environment: Environment
    private let overrides: Set<RouteUpstreamIndexMap.Target>
    private let arena = MemoryArena()

    /// Compiles what has changed since `previous`, and updates `targets` for the result.
    static func compile(
        _ configuration: GatewayConfiguration, _ environment: Environment, _ targets: inout RouteUpstreamIndexMap,
        previous: CompiledRoutes?
    ) -> CompiledRoutes {
        let (routes, upstreams) = (configuration.routesByFile, configuration.upstreams.map(\.name))
        let reusable = previous?.environment.hasSameGlobalSettings(as: environment) == true ? previous : nil
        if let reusable, reusable.routes == routes,
            reusable.environment.rateLimits == environment.rateLimits, reusable.environment.grants == environment.grants
        {
            targets.reset(to: upstreams, keeping: reusable.overrides)
            return reusable
        }
        let unchanged = routes.map { file in
            reusable?.files[file.name].flatMap { $0.isCompiled(from: file.routes, environment) ? $0 : nil }
        }
        targets.reset(to: upstreams, keeping: Set(unchanged.flatMap { $0?.overrides ?? [] }))
        let files = zip(routes, unchanged).map { file, compiled in
            compiled ?? File(file.routes, environment, &targets, previous: previous?.files[file.name])
        }
        return CompiledRoutes(routes, files, environment)
    }

    private init(_ routes: [RoutesOfFile], _ files: [File], _ environment: Environment) {
        self.routes = routes
        self.environment = environment
        self.files = Dictionary(zip(routes.map(\.name), files)) { first, _ in first }
        router = Router(files.map(\.matching), grants: environment.grants, in: arena)
        plans = arena.copy(files.flatMap(\.plans))
        peerPlans = arena.copy(files.flatMap(\.peerPlans))
        usesCache = routes.contains(where: \.usesCache)
        overrides = Set(files.flatMap(\.overrides))
    }

    func plan(labelHash: UInt64) -> RoutePlan? {
        for file in files.values { if let index = file.planIndices[labelHash] { return file.plans[index].pointee } }
        return nil
    }

    func counters(route label: String) -> RouteCountersOwner? { files[PartName.owner(of: label)]?.counters[label] }

    func stats(route label: String) -> RouteStats? { counters(route: label)?.stats }

    var totals: [(label: String, totals: RouteTotals)] {
        files.values.flatMap { file in file.counters.map { label, owner in (label, owner.totals) } }
    }

    func served(route label: String) -> ServedRequests? { counters(route: label)?.served }

    func labels(of ids: Set<CountersID>) -> [CountersID: String] {
        var labels: [CountersID: String] = [:]
        for file in files.values {
            for (label, owner) in file.counters where ids.contains(CountersID(owner.counters)) {
                labels[CountersID(owner.counters)] = label
            }
        }
        return labels
    }
}
