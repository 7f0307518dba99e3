import HTTP
import Model
import Posix

extension ChangeReview {
    /// Finds routes whose `priority` newly takes some requests from a protected route. `RouteChange` pairs only those that
    /// take all of them with a literal path.
    mutating func judgePriorities(_ difference: ConfigurationDifference) {
        for file in difference.configurations.new.routesByFile {
            guard let old = difference.configurations.old.routesByFile.first(where: { $0.name == file.name }),
                old.routes != file.routes, file.routes.contains(where: { $0.priority != 0 })
            else { continue }
            judgePriorities(in: Versions(old.routes, file.routes), difference)
        }
    }

    private mutating func judgePriorities(in file: Versions<[Route]>, _ difference: ConfigurationDifference) {
        let former: [RouteKey: [RouteLookup.Entry]] = Dictionary(grouping: file.old.flatMap(\.entries), by: \.key)
        let ranks: [RouteRank] = file.new.flatMap(\.entries).map { RouteRank($0, formerly: former[$0.key] ?? []) }
        let protected: [RouteRank] = ranks.filter(\.wasProtected)
        let moved: [RouteRank] = protected.filter(\.hasMoved)
        var comparisonsLeft: Int = 200_000
        for winner in ranks where !winner.route.upstreams.isEmpty || winner.route.files != nil {
            let candidates: ArraySlice<RouteRank> = (winner.hasMoved ? protected : moved).prefix(comparisonsLeft)
            comparisonsLeft -= candidates.count
            let loser: RouteRank? = candidates.first { other in
                winner.newlyOutranks(other) && difference.uncovers(Versions(other.route, winner.route))
            }
            guard let loser, !difference.routes.contains(where: { $0.old == loser.route && $0.new == winner.route })
            else { continue }
            harms.append(
                "\(winner.key) lacks the access rules of \(loser.key), and takes requests from it by its priority")
        }
    }
}

/// One host and path of a route, with its priority before the change.
private struct RouteRank {
    let key: RouteKey
    let route: Route
    let wasProtected: Bool
    /// Nil if no route has matched these requests.
    private let formerPriority: Int?

    init(_ entry: RouteLookup.Entry, formerly namesakes: [RouteLookup.Entry]) {
        let former: Route? = namesakes.map(\.route).first {
            $0.listeners == entry.route.listeners && $0.isCaseSensitive == entry.route.isCaseSensitive
        }
        key = entry.key
        route = entry.route
        formerPriority = former?.priority
        wasProtected = namesakes.contains {
            $0.route.refusesAll || Versions($0.route.behavior, RouteBehavior.none).losesProtection
        }
    }

    var hasMoved: Bool { formerPriority != route.priority }

    func newlyOutranks(_ other: RouteRank) -> Bool {
        guard route.priority > other.route.priority else { return false }
        if let formerPriority, formerPriority > other.formerPriority ?? other.route.priority { return false }
        return sharesHost(with: other) && !route.excludes(other.route) && sharesPath(with: other)
    }

    private func sharesHost(with other: RouteRank) -> Bool {
        key.enclosingHosts.contains(other.key.host) || other.key.enclosingHosts.contains(key.host)
    }

    private func sharesPath(with other: RouteRank) -> Bool {
        key.pattern.overlaps(
            other.key.pattern, isExact: Versions(other.key.isExact, key.isExact),
            ignoresCase: !route.isCaseSensitive || !other.route.isCaseSensitive)
    }
}

extension Route {
    fileprivate var entries: [RouteLookup.Entry] { keys.map { ($0, self) } }

    var refusesAll: Bool { [401, 403].contains(errorStatus) }
}
