import Model

/// Judges whether the servers work on which requests will newly depend.
extension ChangeReview {
    /// Judges requests that a route takes from another one. An upstream that replaces another in the same route is judged
    /// together with its settings.
    mutating func judgeBackends(
        _ route: Versions<Route>, _ requests: NamedRequests, isNewSite: Bool = false, _ context: RouteContext
    ) {
        guard context.forecast.isServing(route.old), !route.new.upstreams.isEmpty,
            !route.new.upstreams.contains(where: context.forecast.willServe)
        else { return }
        // The backends of a new site may register once it has a route.
        let awaitsBackends: Bool =
            isNewSite
            && route.new.upstreams.allSatisfy { context.difference.upstreams.new[$0]?.backends.isEmpty == true }
        let isEssential: Bool = route.new.upstreams.contains { name in context.forecast.isEssential(name).new }
        report(
            "this sends \(requests) to \(route.new.target), which has no working backend",
            isDanger: isEssential && !awaitsBackends)
    }

    /// Judges the upstreams of a split that get more of its requests, as a canary does that is promoted.
    mutating func judgeShares(_ route: Versions<Route>, _ requests: NamedRequests, _ context: RouteContext) {
        guard route.old.action.shares != nil, context.forecast.isServing(route.old) else { return }
        for name in route.new.upstreams where !context.forecast.willServe(name) {
            let share: Versions<Double> = route.map { route in route.share(of: name) }
            guard share.old > 0, share.new > share.old else { continue }
            report(
                "this sends more of \(requests) to \(name), which has no working backend",
                isDanger: context.forecast.isEssential(name).new)
        }
    }

    mutating func judgeAuthServers(_ route: Versions<Route>, _ requests: NamedRequests, _ context: RouteContext) {
        let added: [AuthMethod] = route.map(\.behavior.auth).added
        for provider in context.difference.configurations.new.authProviders
        where added.contains(.provider(provider.name)) {
            for name in provider.upstreams where !context.forecast.willServe(name) {
                dangers.append("\(requests) will depend on the auth server \(name), which has no working backend")
            }
        }
    }

    mutating func judgeMirror(of route: Route, _ requests: NamedRequests, _ difference: ConfigurationDifference) {
        guard let mirror = route.behavior.mirror, let copies = difference.upstreams.new[mirror.upstream] else { return }
        let serving: [String] = route.upstreams.flatMap { difference.upstreams.new[$0]?.entries ?? [] }
        if !Set(serving).isDisjoint(with: copies.entries) {
            harms.append("\(requests) will be mirrored to its own backends: they will get requests twice")
        }
    }
}

extension BackendForecast {
    fileprivate func isServing(_ route: Route) -> Bool { route.upstreams.contains { name in !serving(name).isEmpty } }
}

extension Route {
    fileprivate func share(of upstream: String) -> Double {
        guard let shares = action.shares else { return upstreams.contains(upstream) ? 1 : 0 }
        let own: Int = shares.first { share in share.upstream == upstream }?.weight ?? 0
        return Double(own) / Double(shares.map(\.weight).reduce(0, +))
    }
}
