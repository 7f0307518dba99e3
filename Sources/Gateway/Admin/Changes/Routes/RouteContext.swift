import Model

/// What the judgements of routes share.
final class RouteContext {
    /// The routes that serve one upstream or directory.
    struct Site {
        private(set) var hosts: Set<HostPattern> = []
        /// The places that have access rules and rewrite the path, each with the path that the backends get.
        private(set) var rewrittenRules: [(place: RouteIndex.Place, target: String)] = []

        fileprivate mutating func add(_ place: RouteIndex.Place, of route: Route) {
            hosts.insert(route.hosts[place.host])
            guard let target = route.behavior.rewrite.literalTarget?.path, route.hasAccessRules else { return }
            rewrittenRules.append((place, target))
        }
    }

    let difference: ConfigurationDifference
    let forecast: BackendForecast
    let networks: NetworkRuleComparison
    let access: AccessComparison
    let survey: RouteSurvey
    private let addedKeys: Set<RouteKey>
    private let removedKeys: Set<RouteKey>
    /// The new routes for a whole host that a wider route has served with the same backends.
    private let namedSites: Set<RouteKey>

    /// The listeners that serve routes themselves, each with its former version.
    private(set) lazy var listeners: [Versions<Listener>] = survey.listeners.filter { pair in pair.new.redirectTo == nil
    }

    /// How the old routes serve each upstream and directory.
    private lazy var formerSites: [String: Site] = {
        let index: RouteIndex = survey.finders.old.index
        var sites: [String: Site] = [:]
        for place in index.places(where: \.servesContent) {
            let route: Route = index[place]
            for content in route.contents { sites[content, default: Site()].add(place, of: route) }
        }
        return sites
    }()

    init(_ difference: ConfigurationDifference, _ forecast: BackendForecast) {
        let configurations: Versions<GatewayConfiguration> = difference.configurations
        self.difference = difference
        self.forecast = forecast
        networks = NetworkRuleComparison(near: configurations.new.virtualAddresses)
        access = AccessComparison(configurations.map(\.authProviders))
        survey = difference.survey()
        (removedKeys, addedKeys) = (Set(difference.routing.keys.old), Set(difference.routing.keys.new))
        namedSites = Set(
            difference.routes.compactMap { change -> RouteKey? in
                guard let old = change.choices.old, let new = change.choices.new, old.key.isWholeSite,
                    new.key.isWholeSite, difference.sharesBackends(Versions(old.route, new.route))
                else { return nil }
                return new.key
            })
    }

    func formerSites(of route: Route) -> [Site] { route.contents.compactMap { content in formerSites[content] } }

    func isAdded(_ key: RouteKey) -> Bool { addedKeys.contains(key) }

    /// Whether the requests go to a route that the change adds.
    func isAddition(_ change: RouteChange) -> Bool { change.choices.new.map { isAdded($0.key) } == true }

    /// Whether the requests had a route that the change removes.
    func isRemoval(_ change: RouteChange) -> Bool { change.choices.old.map { removedKeys.contains($0.key) } == true }

    /// Whether a host is only being set up, which a default route has not really served.
    func isNewSite(_ change: RouteChange) -> Bool {
        guard let old = change.choices.old, let new = change.choices.new else { return false }
        return isAddition(change) && old.key.host == .any && new.key.host != .any && !old.route.everyHost
            && new.key.isWholeSite && !namedSites.contains(new.key)
    }

    /// Whether the requests of a protected route reach its content through `substitute`, with fewer rules.
    func bypasses(_ rule: Route, through substitute: RouteFinder.Choice?) -> Bool {
        guard let substitute, substitute.guardedBy == nil, substitute.route.servesContent else { return false }
        if rule.refusesAll { return !substitute.route.admitsOnlyKnownClients }
        let route: Versions<Route> = Versions(rule, substitute.route)
        return difference.sharesBackends(route)
            && ![nil, .ban].contains(access.opening(route.map(\.behavior), isEdit: false))
    }

    /// Whether some request that a protected route wins on a listener can bypass it by a detour.
    func isBypassed(
        _ place: RouteIndex.Place, of finder: RouteFinder, on listener: String, within others: [RouteScope] = [],
        by detour: (SampleRequest) -> RouteFinder.Choice?
    ) -> Bool {
        let rule: Route = finder.index[place]
        guard rule.refusesAll || rule.hasAccessRules else { return false }
        var isFound: Bool = false
        survey.sampler.search(within: [finder.index.scope(at: place)] + others) { request in
            guard !isFound, let winner = finder.choice(for: request, on: listener) else { return [] }
            guard winner.route == rule else { return [winner.scope] }
            let substitute: RouteFinder.Choice? = detour(request)
            isFound = bypasses(rule, through: substitute)
            return substitute.map { [$0.scope] } ?? []
        }
        return isFound
    }
}

extension Route {
    /// No name of an upstream starts with a slash, as a directory does.
    fileprivate var contents: [String] { upstreams + (files.map { [$0.root] } ?? []) }
}

extension RouteKey {
    var isWholeSite: Bool { path == "/" && !isExact && match.path == nil }
}
