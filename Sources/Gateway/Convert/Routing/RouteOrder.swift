/// Turns routes of which the first match wins into those of a gateway file, where the most specific one wins. It removes
/// the routes that change nothing, and gives a priority only to those that need one.
struct RouteOrder {
    private var routes: [Route?]
    /// For each route, the later ones that may match the same requests.
    private let rivals: [[Int]]

    private static let maxComparisons = 600_000

    static func arrange(_ routes: [Route]) -> [(route: Route, path: RoutePath, priority: Int)] {
        guard let rivals = rivals(among: routes) else {
            return routes.enumerated().map { ($1, RoutePath($1.match, includesBarePath: false), routes.count - 1 - $0) }
        }
        var order = RouteOrder(routes: routes, rivals: rivals)
        order.removeUnreachable()
        order.removeNeedless()
        let paths = order.paths()
        var priorities = routes.map { _ in 0 }
        for index in routes.indices.reversed() where order.routes[index] != nil {
            for later in rivals[index] where order.routes[later] != nil {
                let wins = isMoreSpecific(
                    (routes[index].match, paths[index]), than: (routes[later].match, paths[later]))
                let needsConfirmation = mayEvade((routes[index], paths[index]), (routes[later], paths[later]))
                priorities[index] = max(priorities[index], priorities[later] + (wins && !needsConfirmation ? 0 : 1))
            }
        }
        return routes.indices.compactMap { index in order.routes[index].map { ($0, paths[index], priorities[index]) } }
    }

    /// Whether `validate` may ask for a priority, because the first route takes requests from the second one's access rules.
    private static func mayEvade(_ first: (route: Route, path: RoutePath), _ second: (route: Route, path: RoutePath))
        -> Bool
    {
        let (own, other): (Action, Action) = (first.route.action, second.route.action)
        guard other.restrictsAccess, !own.refuses else { return false }
        let isCanary: Bool =
            first.path.depth == second.path.depth && !first.route.match.fields.isEmpty
            && (own.access != other.access || own.settings["consumers"] != other.settings["consumers"])
            && !other.refuses
        return second.path.regex != nil || second.path.depth > first.path.depth || isCanary
    }

    /// Returns nil if comparing the routes would take too long.
    private static func rivals(among routes: [Route]) -> [[Int]]? {
        let matches = routes.map { $0.match.pattern == nil ? $0.match.with($0.match.path.widened) : $0.match }
        var (byHost, general, rivals): ([String: [Int]], [Int], [[Int]]) = ([:], [], [])
        var comparisons = 0
        for (index, match) in matches.enumerated().reversed() {
            let names = match.hosts.flatMap { $0.contains { $0.hasPrefix("*") } ? nil : $0 }
            let candidates =
                names.map { Set($0.flatMap { byHost[$0] ?? [] } + general).sorted() } ?? Array(index + 1..<routes.count)
            comparisons += candidates.count * (1 + match.fields.count * match.fields.count)
            guard comparisons <= maxComparisons else { return nil }
            rivals.append(candidates.filter { match.overlaps(matches[$0]) })
            if let names {
                for name in names { byHost[name, default: []].append(index) }
            } else {
                general.append(index)
            }
        }
        return rivals.reversed()
    }

    /// Several earlier routes may each take some of a route's hosts, as certbot's redirects do.
    private mutating func removeUnreachable() {
        var remainingHosts = routes.map { $0?.match.hosts ?? ["*"] }
        for index in routes.indices {
            guard var match = routes[index]?.match else { continue }
            let hosts = match.hosts ?? ["*"]
            match.hosts = nil
            for later in rivals[index] where routes[later].map({ match.covers($0.match) }) == true {
                remainingHosts[later].removeAll { host in hosts.contains { Match.host($0, covers: host) } }
                if remainingHosts[later].isEmpty { routes[later] = nil }
            }
        }
    }

    private mutating func removeNeedless() {
        for index in routes.indices.reversed() {
            guard let route = routes[index] else { continue }
            let later = rivals[index].lazy.compactMap { [routes] in routes[$0] }.filter {
                route.match.overlaps($0.match)
            }
            let decisive = later.first { $0.action != route.action || $0.match.covers(route.match) }
            if decisive?.action == route.action { routes[index] = nil }
        }
    }

    /// A route for `/api/` needs no expression that excludes `/api` if an earlier route takes that path.
    private mutating func paths() -> [RoutePath] {
        var includesBarePath = routes.map { _ in false }
        for index in routes.indices {
            guard let route = routes[index] else { continue }
            for later in rivals[index] {
                guard let other = routes[later], let bare = other.match.path.bare.map(other.match.with),
                    route.match.covers(bare)
                else { continue }
                includesBarePath[later] = true
                let isNext = routes[index + 1..<later].allSatisfy { $0 == nil }
                if isNext, route.match == bare, route.action == other.action, bare.pattern == nil {
                    routes[index] = nil
                }
            }
        }
        return zip(routes, includesBarePath).map { RoutePath($0?.match ?? Match(listeners: []), includesBarePath: $1) }
    }

    /// Whether the gateway prefers the first route even without a priority. In doubt, it does not.
    private static func isMoreSpecific(
        _ first: (match: Match, path: RoutePath), than second: (match: Match, path: RoutePath)
    ) -> Bool {
        let (own, others) = (first.match.hosts ?? ["*"], second.match.hosts ?? ["*"])
        if own.contains(where: { wide in others.contains { $0 != wide && Match.host(wide, covers: $0) } }) {
            return false
        }
        if !own.contains(where: others.contains) { return true }
        guard second.path.depth == 0 || first.path.isPlain && second.path.isPlain else { return false }
        if first.path.depth != second.path.depth { return first.path.depth > second.path.depth }
        if first.path.isExact != second.path.isExact { return first.path.isExact }
        func hasConditions(_ match: Match, _ path: RoutePath) -> Bool {
            path.regex != nil || match.methods != nil || match.clients != nil || !match.fields.isEmpty
        }
        return hasConditions(first.match, first.path) && !hasConditions(second.match, second.path)
            && first.match.listeners == second.match.listeners
    }
}
