import HTTP
import Model

/// A conflict between two routes that match the same requests equally well. File order never breaks the tie, so this is
/// an error.
struct RouteConflict: Equatable {
    enum Kind: Equatable {
        /// The two routes have the same host, path, conditions and listeners.
        case duplicate(key: String)
        case ambiguous
        /// So many routes share one host and path that testing each request against all of their conditions would be
        /// too slow.
        case tooMany(key: String)
    }

    /// The index of the earlier conflicting route in the file. `second` is the index of the later one.
    var first: Int
    var second: Int
    var kind: Kind

    func message(firstOnLine line: Int) -> String {
        switch kind {
        case .duplicate(let key): "\(quoted(key)) is listed twice"
        case .ambiguous: "matches the same requests as the route on line \(line), and neither is more specific"
        case .tooMany(let key): "there are more than \(RouteConflict.maxRoutesPerKey) routes for \(quoted(key))"
        }
    }

    func hint(firstOnLine line: Int) -> String {
        switch kind {
        case .duplicate: "the first is on line \(line)"
        case .ambiguous: "add a condition to the match of one of them"
        case .tooMany: "use fewer routes, and let the backend distinguish the requests"
        }
    }

    static let maxRoutesPerKey = 256

    /// Returns the conflicts among the routes, at most one for each route.
    static func find(in routes: [Route]) -> [RouteConflict] {
        var routesByKey: [HostPathKey: [Int]] = [:]
        routesByKey.reserveCapacity(routes.count)
        var conflicts: [RouteConflict] = []
        for (index, route) in routes.enumerated() {
            var found: RouteConflict?
            for key in route.hostPathKeys {
                if found == nil { found = conflict(of: index, at: key, with: routesByKey[key] ?? [], in: routes) }
                routesByKey[key, default: []].append(index)
            }
            if let found { conflicts.append(found) }
        }
        return conflicts
    }

    private static func conflict(of index: Int, at key: HostPathKey, with others: [Int], in routes: [Route])
        -> RouteConflict?
    {
        guard let first = others.first else { return nil }
        if others.count >= maxRoutesPerKey {
            return RouteConflict(first: first, second: index, kind: .tooMany(key: key.description))
        }
        let (route, rank) = (routes[index], routes[index].rank)
        guard let other = others.first(where: { routes[$0].rank == rank && !routes[$0].excludes(route) }) else {
            return nil
        }
        let isDuplicate = routes[other].match == route.match && routes[other].listeners == route.listeners
        return RouteConflict(
            first: other, second: index, kind: isDuplicate ? .duplicate(key: key.description) : .ambiguous)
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
    fileprivate var hostPathKeys: [HostPathKey] {
        hosts.flatMap { host in paths.map { HostPathKey(host: host, path: $0, type: pathType) } }
    }
}
