import HTTP
import Model
import Posix

extension ChangeReview {
    /// Finds routes that newly take some requests from a protected route. `RouteChange` pairs two routes only
    /// if one of them names exactly the requests that move.
    mutating func judgePrecedence(_ difference: ConfigurationDifference) {
        let edited: Versions<[Route]> = RouteChange.editedRoutes(difference.configurations)
        if edited.old.elementsEqual(edited.new, by: { $0.matchesSameRequests(as: $1) }) { return }
        let hosts: Set<HostPattern> = Set(edited.new.flatMap(\.hosts))
        let concernsAllHosts: Bool = hosts.contains { !$0.isSingleName }
        let routes: Versions<[Route]> = difference.configurations.map { configuration in
            configuration.routesByFile.flatMap { file in
                file.routes.filter { route in
                    concernsAllHosts || route.hosts.contains { !$0.isSingleName || hosts.contains($0) }
                }
            }
        }
        guard routes.old.contains(where: \.isProtected) else { return }
        var comparison: PrecedenceComparison = PrecedenceComparison(routes, difference)
        for (winner, loser) in comparison.takeovers() {
            harms.append("\(winner) lacks the access rules of \(loser), and will take requests from it")
        }
    }
}

private struct PrecedenceComparison {
    private struct Entry {
        let now: CompetingRoute
        let before: CompetingRoute?

        var isEdited: Bool { before?.route.matchesSameRequests(as: now.route) != true }

        /// Only routes with conditions can tie.
        var hasMoved: Bool { isEdited || now.key.match != .all && before?.position != now.position }
    }

    private let candidates: Versions<[CompetingRoute]>
    private let difference: ConfigurationDifference
    private let pairedRoutes: [RouteKey: [RouteChange]]
    private var comparisonsLeft: Int = 200_000

    init(_ routes: Versions<[Route]>, _ difference: ConfigurationDifference) {
        candidates = routes.map(CompetingRoute.all)
        self.difference = difference
        pairedRoutes = Dictionary(grouping: difference.routes, by: \.requests)
    }

    mutating func takeovers() -> [(winner: RouteKey, loser: RouteKey)] {
        let entries: [Entry] = matchVersions()
        let protected: [Entry] = entries.filter { $0.before?.route.isProtected == true }
        let moved: [Entry] = protected.filter(\.hasMoved)
        var found: [(winner: RouteKey, loser: RouteKey)] = []
        // The edited routes come first, in case the comparisons run out.
        let winners: [Entry] = entries.filter(\.isEdited) + entries.filter { !$0.isEdited }
        for winner in winners where !winner.now.route.upstreams.isEmpty || winner.now.route.files != nil {
            for loser in winner.hasMoved ? protected : moved {
                comparisonsLeft -= 1
                if comparisonsLeft < 0 { return found }
                guard winner.now.outranks(loser.now), winner.now.sharesRequests(with: loser.now),
                    uncovers(winner, loser), !isJudgedElsewhere(winner, loser), movesRequests(to: winner, from: loser)
                else { continue }
                found.append((winner.now.key, loser.now.key))
                break
            }
        }
        return found
    }

    private func matchVersions() -> [Entry] {
        func withoutConditions(_ candidate: CompetingRoute) -> RouteKey {
            var key: RouteKey = candidate.key
            key.match = .all
            return key
        }
        let former: [RouteKey: [CompetingRoute]] = Dictionary(grouping: candidates.old, by: \.key)
        let keys: Set<RouteKey> = Set(candidates.new.map(\.key))
        let replaced: [RouteKey: [CompetingRoute]] = Dictionary(
            grouping: candidates.old.filter { !keys.contains($0.key) }, by: withoutConditions)
        return candidates.new.map { candidate in
            let options: [CompetingRoute] = former[candidate.key] ?? replaced[withoutConditions(candidate)] ?? []
            let before: CompetingRoute? =
                options.first { $0.route.listeners == candidate.route.listeners } ?? options.first
            return Entry(now: candidate, before: before)
        }
    }

    private func uncovers(_ winner: Entry, _ loser: Entry) -> Bool {
        let route: Versions<Route> = Versions(loser.now.route, winner.now.route)
        if route.old.refusesAll {
            // A new site, or a new path below a plain refusal, is an intended exception.
            let isBelow: Bool =
                loser.now.key.match == .all && loser.now.includesPath(of: winner.now)
                && !winner.now.includesPath(of: loser.now)
            return winner.before != nil || !isBelow && !isNewSite(winner, beside: loser)
        }
        guard difference.sharesBackends(route) else { return false }
        if route.map(\.behavior).losesProtection { return true }
        // A new and more specific route has lists of its own on purpose.
        if winner.before == nil, !route.differ(in: \.priority) { return false }
        let behavior: Versions<RouteBehavior> = route.map(\.behavior)
        let admitsMoreNetworks: Bool =
            !behavior.old.allow.isEmpty
            && !Versions(Array(behavior.new.allow), Array(behavior.old.allow)).uncovered.isEmpty
        let admitsMoreConsumers: Bool = !behavior.old.consumers.isEmpty && !behavior.map(\.consumers).added.isEmpty
        let admitsMoreCredentials: Bool = !behavior.old.auth.isEmpty && !behavior.map(\.auth).added.isEmpty
        return admitsMoreNetworks || admitsMoreConsumers || admitsMoreCredentials
    }

    private func isNewSite(_ winner: Entry, beside loser: Entry) -> Bool {
        winner.before == nil && !winner.now.includesHost(of: loser.now) && !loser.now.route.everyHost
    }

    private func isJudgedElsewhere(_ winner: Entry, _ loser: Entry) -> Bool {
        if isNewSite(winner, beside: loser), winner.now.key.path == "/", winner.now.route.part == loser.now.route.part {
            return true
        }
        return [winner, loser].flatMap { pairedRoutes[$0.now.key] ?? [] }.contains { change in
            change.old == loser.before?.route && change.new == winner.now.route
        }
    }

    /// No request moves if another route, or the winner itself, had all of them before. Nor if a third one gets them now.
    private mutating func movesRequests(to winner: Entry, from loser: Entry) -> Bool {
        guard let before = loser.before else { return false }
        comparisonsLeft -= candidates.new.count
        func isHidden(_ candidate: CompetingRoute, among others: [CompetingRoute]) -> Bool {
            others.contains { $0.includesRequests(of: winner.now, and: loser.now) && $0.outranks(candidate) }
        }
        return !isHidden(before, among: candidates.old) && !isHidden(winner.now, among: candidates.new)
    }
}

extension HostPattern {
    fileprivate var isSingleName: Bool { if case .exact = self { true } else { false } }
}

extension Route {
    var refusesAll: Bool { [401, 403, 404].contains(errorStatus) }

    var isProtected: Bool { refusesAll || Versions(behavior, RouteBehavior.none).losesProtection }
}
