/// Where the routes of a configuration lead: to upstreams, or to copies of some with a policy of the route's.
struct TargetPlan {
    struct Copy: Hashable {
        /// The place of the upstream.
        let upstream: Int32
        let policy: RoutePolicy
    }

    /// Of one route.
    struct Targets {
        /// Of the upstreams that answer its requests, in its order.
        var upstreams: [Int32]
        /// -1 without one.
        var mirror: Int32
        /// Of who decides on its requests; -1 without one.
        var forward: Int32 = -1
    }

    /// They come behind all upstreams. Routes with the same policy share one.
    private(set) var copies: [Copy] = []
    /// Of each route, in the configuration's order.
    private(set) var targets: [Targets] = []
    private let upstreams: [String: Int32]
    private var places: [Copy: Int32] = [:]

    init(_ configuration: GatewayConfiguration) {
        let names = configuration.upstreams.map(\.name)
        upstreams = Dictionary(uniqueKeysWithValues: names.enumerated().map { ($1, Int32($0)) })
        var deciding: [String: String] = [:]
        for provider in configuration.authProviders {
            if case .forward(let settings) = provider.kind { deciding[provider.name] = settings.upstream }
        }
        for route in configuration.routes {
            let forward = route.behavior.auth.lazy.compactMap { deciding[$0.description] }.first
            targets.append(
                Targets(
                    upstreams: route.upstreams.map { target(of: $0, route.policy) },
                    mirror: route.behavior.mirror.map { target(of: $0.upstream, .none) } ?? -1,
                    forward: forward.map { target(of: $0, .none) } ?? -1))
        }
    }

    private mutating func target(of name: String, _ policy: RoutePolicy) -> Int32 {
        guard let upstream = upstreams[name] else { preconditionFailure("every route has its upstreams") }
        if policy == .none { return upstream }
        let copy = Copy(upstream: upstream, policy: policy)
        if let place = places[copy] { return place }
        let place = Int32(upstreams.count + copies.count)
        places[copy] = place
        copies.append(copy)
        return place
    }
}
