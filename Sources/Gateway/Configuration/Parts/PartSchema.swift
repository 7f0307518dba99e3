import Model
import Posix

extension Schema where Value == GatewayConfiguration {
    private struct Contents: Sendable {
        var routes: [Route]
        var upstreams: [Upstream]
        var rateLimits: [RateLimit]
    }

    private static let contents = Schema<Contents>.object(
        SchemaField<[Route]>.optional(
            "routes", .routes.withoutAssertedIdentities, default: [], parts: .allowed, "The part's routes."),
        SchemaField<[Upstream]>.upstreams, SchemaField<[RateLimit]>.rateLimits, SchemaField<[String]>.policies,
        make: { routes, upstreams, limits, _ in Contents(routes: routes, upstreams: upstreams, rateLimits: limits) }
    ).preprocessed(BackendURLs.resolve).preprocessed(RouteInheritance.resolve)

    /// The schema of a part. The result has the main file's settings and those of its upstreams that the part uses, so
    /// that every check of a gateway file also works on a part.
    static let part = Schema(contents.shape) { node, reader in
        guard let scope = reader.part?.scope else { preconditionFailure("a part is read in a scope") }
        for key in ["upstreams", "rateLimits", "policies"] {
            reader.part?.ownNames["\(key)[].name"] = Set(
                node[key]?.listElements.compactMap { $0["name"]?.string } ?? [])
        }
        guard let contents = contents.read(node, &reader) else { return nil }
        let part = configuration(of: contents, in: scope, requiring: RequiredAccess.lists(in: scope, reader))
        RequiredAccess.warnOfLockOuts(in: part.routes, of: node, &reader)
        PartGrantCheck(scope, file: node)?.report(part, to: &reader)
        return part
    }.withRoutingRules.confinedToGrant

    /// This comes after all rules, because they pair each route with its source.
    private var confinedToGrant: Schema {
        Schema(shape) { node, reader in
            guard let part = read(node, &reader) else { return nil }
            return reader.part.flatMap(PartConfinement.init)?.confine(part) ?? part
        }
    }

    private static func configuration(of contents: Contents, in scope: PartScope, requiring lists: [AccessLists])
        -> GatewayConfiguration
    {
        var part = scope.shared.base
        part.routes = contents.routes.map { $0.moved(into: scope, requiring: lists) }
        let own = contents.upstreams + GatewayConfiguration.upstreams(namedByAddressIn: contents.routes)
        part.upstreams = own.map { upstream in
            var upstream = upstream
            upstream.name = PartName.qualified(upstream.name, in: scope.name)
            upstream.grantedNetworks = scope.grant?.backends
            // A part cannot know which other upstreams on its hosts are sticky.
            if upstream.sticky?.cookie == StickySessionSettings.standardCookie {
                let cookie: String = StickySessionSettings.standardCookie(of: upstream.name)
                upstream.sticky?.cookie = cookie
            }
            return upstream
        }
        part.upstreams += Set(part.routes.flatMap(\.upstreamsAndMirror)).sorted().compactMap {
            scope.shared.upstreams[$0]
        }
        part.rateLimits += contents.rateLimits.map { limit in
            var limit = limit
            limit.name = PartName.qualified(limit.name, in: scope.name)
            return limit
        }
        return part
    }
}

extension Route {
    /// Marks the route as a part's. Each part has its own upstreams for the backends that its routes name by address.
    fileprivate func moved(into scope: PartScope, requiring lists: [AccessLists]) -> Route {
        func qualified(_ upstream: String) -> String {
            upstream.contains(":") ? PartName.qualified(upstream, in: scope.name) : upstream
        }
        var route = self
        (route.part, route.isConfined) = (scope.name, scope.grant != nil)
        route.policyNames += scope.grant?.requiredPolicies.filter { !policyNames.contains($0) } ?? []
        if !lists.isEmpty { route.behavior.requiredLists = lists + behavior.requiredLists }
        switch action {
        case .upstream(let name): route.action = .upstream(qualified(name))
        case .split(let shares):
            route.action = .split(shares.map { WeightedUpstream(upstream: qualified($0.upstream), weight: $0.weight) })
        case .redirect, .respond, .files: break
        }
        if let mirror = behavior.mirror { route.behavior.mirror?.upstream = qualified(mirror.upstream) }
        return route
    }
}
