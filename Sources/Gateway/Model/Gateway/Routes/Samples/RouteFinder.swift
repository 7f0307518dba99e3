import Posix

/// The proxy's router, as the modules that do not depend on the proxy see it.
package protocol SampleRouter: AnyObject, SendableMetatype {
    init(_ routes: [Route], of configuration: GatewayConfiguration)

    /// Returns indices in the routes and in the winner's paths, and the index of a route for whose access rules the request is
    /// refused.
    func answer(_ request: SampleRequest, on listener: String) -> (route: Int, path: Int, guardedBy: Int?)?
}

/// Asks the router which route of a configuration gets a request.
package final class RouteFinder {
    package struct Choice: Sendable {
        package let place: RouteIndex.Place
        package let route: Route
        package let scope: RouteScope
        /// A route whose access rules the request would skip, so that it gets 400.
        package let guardedBy: Route?

        package var key: RouteKey { scope.key }
    }

    /// A router for some routes, with the place of each.
    private typealias Compiled = (router: any SampleRouter, places: [RouteIndex.Place])

    /// The costs in steps of a `WorkBudget`.
    private enum Cost {
        static let question: Int = 20
        static let route: Int = 10
        static let router: Int = 50
    }

    package let configuration: GatewayConfiguration
    package let index: RouteIndex
    private let routerType: any SampleRouter.Type
    private let budget: WorkBudget
    /// What may still be spent on routers for single requests, before one for all routes is cheaper.
    private var allowance: Int

    private lazy var whole: Compiled = compile(
        configuration.routesByFile.enumerated().flatMap { file, entry in
            entry.routes.indices.map { route in RouteIndex.Place(file: file, route: route, host: 0, path: 0) }
        })

    /// The areas that decide which part may get a request, as routes of their owners.
    package private(set) lazy var grantedAreas: [Route] = {
        var areas: [Route] = configuration.partGrants.map { grant in
            Route(name: grant.name, hosts: grant.hosts, paths: grant.paths, action: .respond(FixedRouteResponse()))
        }
        if areas.contains(where: { area in area.hosts.contains { host in host.exactName == nil } }) {
            areas += index.reservedHosts.filter { host in host != .any }.sorted { $0.description < $1.description }.map
            {
                Route(hosts: [$0], paths: ["/"], action: .respond(FixedRouteResponse()))
            }
        }
        for index in areas.indices { areas[index].isCaseSensitive = false }
        return areas
    }()

    package init(_ configuration: GatewayConfiguration, _ routerType: any SampleRouter.Type, within budget: WorkBudget)
    {
        self.configuration = configuration
        self.routerType = routerType
        self.budget = budget
        index = RouteIndex(configuration.routesByFile.map(\.routes), within: budget)
        allowance = configuration.routesByFile.reduce(0) { sum, file in sum + file.routes.count * Cost.route }
    }

    /// Returns nil if no route matches, or if the budget is exhausted.
    package func choice(for request: SampleRequest, on listener: String) -> Choice? {
        guard budget.spend(Cost.question) else { return nil }
        let (router, places): Compiled = allowance > 0 ? compile(for: request) : whole
        guard let (position, path, guardedBy) = router.answer(request, on: listener) else { return nil }
        let route: Route = index[places[position]]
        let hosts: [Int] = route.hosts.indices.filter { route.hosts[$0].includes(.exact(request.host)) }
        let host: Int = hosts.min { route.hosts[$1].includes(route.hosts[$0]) } ?? 0
        let place: RouteIndex.Place = RouteIndex.Place(
            file: places[position].file, route: places[position].route, host: host, path: path)
        return Choice(
            place: place, route: route, scope: index.scope(at: place), guardedBy: guardedBy.map { index[places[$0]] })
    }

    /// Routes that cannot match a request make no difference to it, unless they keep its host from a grant.
    private func compile(for request: SampleRequest) -> Compiled {
        let host: HostPattern = .exact(request.host)
        var places: [RouteIndex.Place] = index.places(
            overlapping: RouteKey(host: host, path: request.path, isExact: true))
        if !configuration.partGrants.isEmpty { places += index.places(reserving: host) }
        let routes: Set<RouteIndex.Place> = Set(
            places.map { place in RouteIndex.Place(file: place.file, route: place.route, host: 0, path: 0) })
        allowance -= Cost.router + routes.reduce(0) { $0 + index[$1].paths.count * index[$1].hosts.count * Cost.route }
        return compile(routes.sorted())
    }

    private func compile(_ places: [RouteIndex.Place]) -> Compiled {
        let routes: [Route] = places.map { place in
            var route: Route = index[place]
            if route.match != .all { route.match = route.match.forSamples }
            return route
        }
        return (routerType.init(routes, of: configuration), places)
    }
}
