import HTTP
import Model
import Posix

/// One host and path of a route, as it competes with the other routes of its file.
struct RouteCandidate {
    let key: RouteKey
    let route: Route
    private let pattern: PathPattern

    static func all(of routes: [Route]) -> [RouteCandidate] {
        routes.flatMap { route in route.keys.map { RouteCandidate(key: $0, route: route, pattern: $0.pattern) } }
    }

    func sharesRequests(with other: RouteCandidate) -> Bool {
        guard includesHost(of: other) || other.includesHost(of: self), !route.excludes(other.route) else {
            return false
        }
        return pattern.overlaps(
            other.pattern, isExact: Versions(other.key.isExact, key.isExact),
            ignoresCase: !route.isCaseSensitive || !other.route.isCaseSensitive)
    }

    /// Whether this candidate matches all requests that the other two share.
    func includesRequests(of one: RouteCandidate, and other: RouteCandidate) -> Bool {
        let both: [RouteCandidate] = [one, other]
        return both.contains(where: includesHost) && both.contains(where: includesPath)
            && both.contains { key.match == .all || key.match == $0.key.match }
            && both.contains { route.listeners.isEmpty || route.listeners == $0.route.listeners }
    }

    /// Whether this candidate wins the requests that it shares with `other`, whatever their order in the file.
    func outranks(_ other: RouteCandidate) -> Bool {
        if route.priority != other.route.priority { return route.priority > other.route.priority }
        let differInHost: Bool = key.host != other.key.host
        if differInHost, !route.everyHost, !other.route.everyHost { return other.includesHost(of: self) }
        if pathRank != other.pathRank { return other.pathRank.lexicographicallyPrecedes(pathRank) }
        return differInHost ? other.includesHost(of: self) : route.rank > other.route.rank
    }

    func includesHost(of other: RouteCandidate) -> Bool { key.host == .any || key.host.covers(other.key.host) }

    private func includesPath(of other: RouteCandidate) -> Bool {
        if key.isExact { return other.key.isExact && key.path == other.key.path }
        return other.pattern.prefixSegments.starts(with: pattern.prefixSegments)
    }

    /// A literal precedes a parameter, and that the end of the path. Then exactness and regular expressions count.
    private var pathRank: [Int] {
        let segments: [Int] = pattern.prefixSegments.map { if case .literal = $0 { 2 } else { 1 } }
        let expressions: Int = pattern.segments.count { if case .parameter(_, .some) = $0 { true } else { false } }
        return segments + [0, key.isExact ? 1 : 0, expressions]
    }
}
