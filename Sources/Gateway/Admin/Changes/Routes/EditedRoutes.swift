import Model

/// The hosts and paths in which the routes of two configurations differ. Only their requests can be handled differently.
struct EditedRoutes {
    /// All that the router needs to know about one host and path of a route.
    private struct Standing: Hashable {
        let scope: RouteScope
        let listeners: [String]
        let priority: Int
        let everyHost: Bool
        let isConfined: Bool
    }

    /// The scopes that only one version has, or that compete differently.
    private(set) var moved: Versions<[RouteScope]> = Versions([], [])
    /// The scopes that compete as before, but whose route does something else.
    private(set) var modified: [(scope: RouteScope, route: Versions<Route>)] = []

    init(_ configurations: Versions<GatewayConfiguration>) {
        let files: Versions<[String: [Route]]> = configurations.map { configuration in
            Dictionary(configuration.routesByFile.map { ($0.name, $0.routes) }) { first, _ in first }
        }
        for name in Set(files.old.keys).union(files.new.keys).sorted() where files.differ(in: { $0[name] }) {
            var (old, new): (ArraySlice<Route>, ArraySlice<Route>) = (
                files.old[name, default: []][...], files.new[name, default: []][...]
            )
            while !old.isEmpty, old.first == new.first { (old, new) = (old.dropFirst(), new.dropFirst()) }
            while !old.isEmpty, old.last == new.last { (old, new) = (old.dropLast(), new.dropLast()) }
            add(Versions(old, new))
        }
    }

    private mutating func add(_ routes: Versions<ArraySlice<Route>>) {
        let entries: Versions<[(standing: Standing, route: Int)]> = routes.map(Self.standings)
        let positions: [Standing: Int] = Dictionary(zip(entries.old.map(\.standing), 0...)) { first, _ in first }
        var isKept: [Bool] = Array(repeating: false, count: entries.old.count)
        var lastKeptRoute: Int = 0
        for (standing, index) in entries.new {
            // The order decides ties, so a route that has overtaken another one competes differently.
            guard let position = positions[standing], !isKept[position], entries.old[position].route >= lastKeptRoute
            else {
                moved.new.append(standing.scope)
                continue
            }
            (isKept[position], lastKeptRoute) = (true, entries.old[position].route)
            let route: Versions<Route> = Versions(routes.old[lastKeptRoute], routes.new[index])
            if route.old != route.new { modified.append((standing.scope, route)) }
        }
        moved.old += zip(entries.old, isKept).filter { _, isKept in !isKept }.map(\.0.standing.scope)
    }

    private static func standings(of routes: ArraySlice<Route>) -> [(standing: Standing, route: Int)] {
        zip(routes, routes.indices).flatMap { route, index in
            route.scopes.map { scope in
                let standing: Standing = Standing(
                    scope: scope, listeners: route.listeners, priority: route.priority, everyHost: route.everyHost,
                    isConfined: route.isConfined)
                return (standing, index)
            }
        }
    }
}
