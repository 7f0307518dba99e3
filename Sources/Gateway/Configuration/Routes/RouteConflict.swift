import HTTP
import Model

/// A route that cannot be added to the earlier ones with the same host and path.
struct RouteConflict: Equatable {
    enum Kind: Equatable {
        /// The two routes match exactly the same requests, so the later one would get none.
        case duplicate(key: String)
        /// So many routes share one host and path that testing each request against all of their conditions would be
        /// too slow.
        case tooMany(key: String)
    }

    /// The index of the earlier conflicting route in the file. `second` is the index of the later one.
    var first: Int
    var second: Int
    var kind: Kind

    func problem(firstOnLine line: Int) -> (message: String, hint: String) {
        switch kind {
        case .duplicate(let key): ("\(quoted(key)) is listed twice", "the first is on line \(line)")
        case .tooMany(let key):
            (
                "there are more than \(RouteConflict.maxRoutesPerKey) routes for \(quoted(key))",
                "use fewer routes, and let the backend distinguish the requests"
            )
        }
    }

    static let maxRoutesPerKey = 256

    /// Returns the conflicts among the routes, at most one for each route.
    static func find(in routes: [Route]) -> [RouteConflict] {
        var entriesByKey: [HostPathKey: [Entry]] = [:]
        entriesByKey.reserveCapacity(routes.count)
        var conflicts: [RouteConflict] = []
        for (index, route) in routes.enumerated() {
            var found: RouteConflict?
            for path in route.paths {
                let segments = PathPattern(route.isCaseSensitive ? path : path.lowercased()).segments
                let entry = Entry(index: index, rank: route.rank, regexes: PathPattern(path).segments.map(\.regex))
                let shape = segments.map { if case .literal(let text) = $0 { text } else { "{}" } }
                for host in route.hosts {
                    let key = HostPathKey(host: host, path: "/" + shape.joined(separator: "/"), type: route.pathType)
                    found = found ?? conflict(of: entry, at: key, with: entriesByKey[key] ?? [], in: routes)
                    entriesByKey[key, default: []].append(entry)
                }
            }
            if let found { conflicts.append(found) }
        }
        return conflicts
    }

    /// Returns the pairs of routes with paths that differ only in their percent-encoding, such as `/a:b` and `/a%3Ab`.
    static func differingInEncoding(in routes: [Route]) -> [(first: Int, second: Int)] {
        guard routes.contains(where: { $0.paths.contains { $0.utf8.contains(.percent) } }) else { return [] }
        var firsts: [HostPathKey: (index: Int, path: String)] = [:]
        var pairs: [(first: Int, second: Int)] = []
        for (index, route) in routes.enumerated() {
            for path in route.paths {
                let decoded = path.split(separator: "/").map { PercentEncoding.decode($0) ?? String($0) }
                for host in route.hosts {
                    let key = HostPathKey(host: host, path: decoded.joined(separator: "\n"), type: route.pathType)
                    let first = firsts[key] ?? (index, path)
                    firsts[key] = first
                    if first.path != path, first.index != index, pairs.last?.second != index,
                        !routes[first.index].excludes(route)
                    {
                        pairs.append((first.index, index))
                    }
                }
            }
        }
        return pairs
    }

    private struct Entry {
        var index: Int
        var rank: Int
        var regexes: [String?]
    }

    private static func conflict(of entry: Entry, at key: HostPathKey, with others: [Entry], in routes: [Route])
        -> RouteConflict?
    {
        if others.count >= maxRoutesPerKey {
            return RouteConflict(first: others[0].index, second: entry.index, kind: .tooMany(key: key.description))
        }
        let route = routes[entry.index]
        let same: Entry? = others.first { other in
            other.rank == entry.rank && other.regexes == entry.regexes && !routes[other.index].excludes(route)
                && routes[other.index].hasConditions(of: route)
        }
        return same.map { RouteConflict(first: $0.index, second: entry.index, kind: .duplicate(key: key.description)) }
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
    fileprivate func hasConditions(of other: Route) -> Bool {
        func normalized(_ match: RouteMatchConditions) -> RouteMatchConditions {
            var match = match
            match.methods = match.methods.sorted()
            match.headers = match.headers.map { .init(name: $0.name.lowercased(), test: $0.test) }.sorted {
                $0.name < $1.name
            }
            return match
        }
        return priority == other.priority && isCaseSensitive == other.isCaseSensitive
            && Set(listeners) == Set(other.listeners) && normalized(match) == normalized(other.match)
    }
}
