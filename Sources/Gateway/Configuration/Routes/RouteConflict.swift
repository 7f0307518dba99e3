/// A conflict between two routes that match the same requests equally well. File order never breaks the tie, so this is
/// an error.
struct RouteConflict: Equatable {
    enum Kind: Equatable {
        /// The two routes have the same host, path, conditions and listeners.
        case same(place: String)
        case ambiguous
        /// One host and path has too many routes to compare each request with all of them.
        case tooMany(place: String)
    }

    /// The index of the earlier conflicting route in the file. `second` is the index of the later one.
    var first: Int
    var second: Int
    var kind: Kind

    func wrong(firstOnLine line: Int) -> String {
        switch kind {
        case .same(let place): "\(quoted(place)) is listed twice"
        case .ambiguous: "matches the same requests as the route on line \(line), and neither is more specific"
        case .tooMany(let place): "there are more than \(RouteConflict.mostPerPlace) routes for \(quoted(place))"
        }
    }

    func right(firstOnLine line: Int) -> String {
        switch kind {
        case .same: "the first is on line \(line)"
        case .ambiguous: "add a condition to the match of one of them"
        case .tooMany: "use fewer routes, and let the backend distinguish the requests"
        }
    }

    static let mostPerPlace = 256

    /// Returns the conflicts among the routes, at most one for each route.
    static func find(in routes: [Route]) -> [RouteConflict] {
        var places: [HostPathKey: [Int]] = [:]
        places.reserveCapacity(routes.count)
        var ties: [RouteConflict] = []
        for (index, route) in routes.enumerated() {
            var found: RouteConflict?
            for place in route.places {
                if found == nil { found = tie(of: index, at: place, with: places[place] ?? [], in: routes) }
                places[place, default: []].append(index)
            }
            if let found { ties.append(found) }
        }
        return ties
    }

    private static func tie(of index: Int, at place: HostPathKey, with others: [Int], in routes: [Route]) -> RouteConflict? {
        guard let first = others.first else { return nil }
        if others.count >= mostPerPlace {
            return RouteConflict(first: first, second: index, kind: .tooMany(place: place.description))
        }
        let (route, rank) = (routes[index], routes[index].rank)
        guard let other = others.first(where: { routes[$0].rank == rank && !routes[$0].excludes(route) }) else {
            return nil
        }
        let isSame = routes[other].match == route.match && routes[other].listeners == route.listeners
        return RouteConflict(first: other, second: index, kind: isSame ? .same(place: place.description) : .ambiguous)
    }
}

/// The host, path and path type under which a route is looked up.
private struct HostPathKey: Hashable, CustomStringConvertible {
    var host: HostPattern
    var path: String
    var type: Route.PathType

    var description: String { "\(host) \(path)" }
}

extension Route {
    fileprivate var places: [HostPathKey] {
        hosts.flatMap { host in paths.map { HostPathKey(host: host, path: $0, type: pathType) } }
    }
}
