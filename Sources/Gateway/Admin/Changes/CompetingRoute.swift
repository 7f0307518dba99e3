import HTTP
import Model
import Posix

/// One host and path of a route, as it competes with the other routes.
struct CompetingRoute {
    let key: RouteKey
    let route: Route
    /// Its place in the order of the files and their routes, which decides a tie.
    let position: Int
    private let pattern: PathPattern

    static func all(of routes: [Route]) -> [CompetingRoute] {
        routes.enumerated().flatMap { position, route in
            route.keys.map { CompetingRoute(key: $0, route: route, position: position, pattern: $0.pattern) }
        }
    }

    func sharesRequests(with other: CompetingRoute) -> Bool {
        guard includesHost(of: other) || other.includesHost(of: self), !route.excludes(other.route) else {
            return false
        }
        return pattern.overlaps(
            other.pattern, isExact: Versions(other.key.isExact, key.isExact),
            ignoresCase: !route.isCaseSensitive || !other.route.isCaseSensitive)
            && expressionAllowsPath(of: other) && other.expressionAllowsPath(of: self)
    }

    /// Whether this route matches all requests that the other two share.
    func includesRequests(of one: CompetingRoute, and other: CompetingRoute) -> Bool {
        let both: [CompetingRoute] = [one, other]
        return both.contains(where: includesHost) && both.contains(where: includesPath)
            && both.contains { key.match == .all || key.match == $0.key.match }
            && both.contains { route.listeners.isEmpty || route.listeners == $0.route.listeners }
    }

    /// Whether this route wins the requests that it shares with `other`.
    func outranks(_ other: CompetingRoute) -> Bool {
        if route.isConfined, other.reservesRequests { return false }
        if route.part == other.route.part, route.priority != other.route.priority {
            return route.priority > other.route.priority
        }
        let differInHost: Bool = key.host != other.key.host
        if differInHost, !route.everyHost, !other.route.everyHost { return other.includesHost(of: self) }
        if pathRank != other.pathRank { return other.pathRank.lexicographicallyPrecedes(pathRank) }
        if differInHost { return other.includesHost(of: self) }
        return route.rank == other.route.rank ? position < other.position : route.rank > other.route.rank
    }

    func includesHost(of other: CompetingRoute) -> Bool { key.host == .any || key.host.covers(other.key.host) }

    func includesPath(of other: CompetingRoute) -> Bool {
        if key.isExact { return other.key.isExact && key.path == other.key.path }
        return other.pattern.prefixSegments.starts(with: pattern.prefixSegments)
    }

    private var reservesRequests: Bool {
        let coversAllPaths: Bool = key.path == "/" && !key.isExact && key.match.path == nil
        return route.everyHost && Route.reservesRequests(priority: route.priority, coversAllPaths: coversAllPaths)
    }

    /// Returns false only if `match.path` certainly excludes all paths of `other`.
    private func expressionAllowsPath(of other: CompetingRoute) -> Bool {
        guard let source = key.match.path, other.pattern.parameters.isEmpty, other.route.isCaseSensitive,
            let regex = try? LinearRegex(source), route.isCaseSensitive || !regex.requiresUppercase
        else { return true }
        let path: String = route.isCaseSensitive ? other.key.path : other.key.path.lowercased()
        if regex.matches(path) { return true }
        return !other.key.isExact && regex.example(startingWith: path.hasSuffix("/") ? path : path + "/") != nil
    }

    /// A literal precedes a parameter, and that the end of the path. Then exactness and regular expressions count.
    private var pathRank: [Int] {
        let segments: [Int] = pattern.prefixSegments.map { if case .literal = $0 { 2 } else { 1 } }
        let expressions: Int = pattern.segments.count { if case .parameter(_, .some) = $0 { true } else { false } }
        return segments + [0, key.isExact ? 1 : 0, expressions]
    }
}

extension PathPattern {
    fileprivate func overlaps(_ old: PathPattern, isExact: Versions<Bool>, ignoresCase: Bool) -> Bool {
        let (own, others) = (prefixSegments, old.prefixSegments)
        if isExact.new && own.count < others.count || isExact.old && others.count < own.count { return false }
        return zip(own, others).allSatisfy { pair in
            switch pair {
            case (.literal(let text), .literal(let other)):
                ignoresCase ? text.lowercased() == other.lowercased() : text == other
            case (.literal(let text), .parameter(_, let regex)), (.parameter(_, let regex), .literal(let text)):
                regex.flatMap { try? LinearRegex($0) }?.matches(text) != false
            case (.parameter, .parameter): true
            }
        }
    }
}
