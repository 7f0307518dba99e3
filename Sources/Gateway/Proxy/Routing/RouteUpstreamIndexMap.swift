import Model

/// Assigns the indices in `RoutingTable.targets`. A target is an upstream, or a copy of one with a route's own timeouts
/// and retries.
///
/// Compiled routes contain these indices and outlive routing tables, so a target keeps its index while it is in use.
struct RouteUpstreamIndexMap {
    struct Target: Hashable {
        let upstream: String
        var policy = RouteUpstreamOverrides.none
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

    /// The target at each index, or nil if the index is free.
    private(set) var targets: [Target?] = []
    private var indices: [Target: Int32] = [:]
    private var freeIndices: [Int32] = []

    /// Gives each upstream an index, and frees those of all other targets except `overrides`.
    mutating func reset(to upstreams: [String], keeping overrides: Set<Target>) {
        let names = Set(upstreams)
        for case (let index, let target?) in targets.enumerated() {
            if target.policy == .none ? names.contains(target.upstream) : overrides.contains(target) { continue }
            (targets[index], indices[target]) = (nil, nil)
        }
        while targets.last == .some(nil) { targets.removeLast() }
        freeIndices = targets.indices.reversed().filter { targets[$0] == nil }.map { Int32($0) }
        for name in upstreams { _ = index(of: Target(upstream: name)) }
    }

    mutating func targets(of route: Route, providers: [AuthProvider]) -> RouteTargets {
        let forwardAuth = providers.lazy.compactMap { provider -> String? in
            guard case .forward(let settings) = provider.kind, route.behavior.auth.contains(.provider(provider.name))
            else { return nil }
            return settings.upstream
        }.first
        return RouteTargets(
            upstreams: route.upstreams.map { index(of: Target(upstream: $0, policy: route.policy)) },
            mirror: route.behavior.mirror.map { index(of: Target(upstream: $0.upstream)) } ?? -1,
            forwardAuth: forwardAuth.map { index(of: Target(upstream: $0)) } ?? -1)
    }

    func index(ofUpstream name: String) -> Int32 {
        guard let index = indices[Target(upstream: name)] else { preconditionFailure("the upstream is unknown") }
        return index
    }

    private mutating func index(of target: Target) -> Int32 {
        if let index = indices[target] { return index }
        let index = freeIndices.popLast() ?? Int32(targets.count)
        if index == targets.count { targets.append(nil) }
        (targets[Int(index)], indices[target]) = (target, index)
        return index
    }
}
