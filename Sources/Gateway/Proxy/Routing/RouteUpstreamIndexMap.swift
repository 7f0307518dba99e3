import Model

/// Assigns each route its indices in `RoutingTable.targets`. A target is an upstream, or a copy of one with a route's
/// own timeouts and retries.
struct RouteUpstreamIndexMap {
    struct UpstreamOverride: Hashable {
        /// The index of the upstream in the configuration.
        let upstream: Int32
        let policy: RouteUpstreamOverrides
    }

    /// The indices in `RoutingTable.targets` that one route uses.
    struct RouteTargets {
        /// The indices in `RoutingTable.targets` of the upstreams that serve the route's requests, in the order in
        /// which the route lists them.
        var upstreams: [Int32]
        /// The index in `RoutingTable.targets` of the upstream that receives mirrored requests, or -1 if the route has
        /// no mirror.
        var mirror: Int32
        /// The index in `RoutingTable.targets` of the forward-auth server's upstream, or -1 if the route has none.
        var forwardAuth: Int32 = -1
    }

    /// The copies of upstreams with a route's own timeouts and retries, which follow all upstreams in
    /// `RoutingTable.targets`. Routes with the same upstream and settings share one.
    private(set) var overrides: [UpstreamOverride] = []
    /// The indices in `RoutingTable.targets` that each route uses, in configuration order.
    private(set) var targets: [RouteTargets] = []
    private let upstreams: [String: Int32]
    private var overrideIndices: [UpstreamOverride: Int32] = [:]

    init(_ configuration: GatewayConfiguration) {
        let names = configuration.upstreams.map(\.name)
        upstreams = Dictionary(uniqueKeysWithValues: names.enumerated().map { ($1, Int32($0)) })
        var forwardAuthUpstreams: [String: String] = [:]
        for provider in configuration.authProviders {
            if case .forward(let settings) = provider.kind { forwardAuthUpstreams[provider.name] = settings.upstream }
        }
        for route in configuration.routes {
            let forwardAuth = route.behavior.auth.lazy.compactMap { forwardAuthUpstreams[$0.description] }.first
            targets.append(
                RouteTargets(
                    upstreams: route.upstreams.map { target(of: $0, route.policy) },
                    mirror: route.behavior.mirror.map { target(of: $0.upstream, .none) } ?? -1,
                    forwardAuth: forwardAuth.map { target(of: $0, .none) } ?? -1))
        }
    }

    private mutating func target(of name: String, _ policy: RouteUpstreamOverrides) -> Int32 {
        guard let upstream = upstreams[name] else { preconditionFailure("a route names an unknown upstream") }
        if policy == .none { return upstream }
        let key = UpstreamOverride(upstream: upstream, policy: policy)
        if let index = overrideIndices[key] { return index }
        let index = Int32(upstreams.count + overrides.count)
        overrideIndices[key] = index
        overrides.append(key)
        return index
    }
}
