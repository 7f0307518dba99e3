import HTTP
import Model
import Posix

extension ChangeReview {
    /// Finds routes that newly take some requests from a protected route of their file. `RouteChange` pairs two routes only
    /// if one of them names exactly the requests that move.
    mutating func judgePrecedence(_ difference: ConfigurationDifference) {
        for file in difference.configurations.new.routesByFile {
            guard let old = difference.configurations.old.routesByFile.first(where: { $0.name == file.name }),
                old.routes != file.routes, old.routes.contains(where: \.isProtected)
            else { continue }
            var comparison: PrecedenceComparison = PrecedenceComparison(Versions(old.routes, file.routes), difference)
            for (winner, loser) in comparison.takeovers() {
                harms.append("\(winner) lacks the access rules of \(loser), and will take requests from it")
            }
        }
    }
}

private struct PrecedenceComparison {
    private struct Entry {
        let now: RouteCandidate
        let before: RouteCandidate?

        var hasMoved: Bool {
            before?.route.priority != now.route.priority || before?.route.everyHost != now.route.everyHost
        }
    }

    private let candidates: Versions<[RouteCandidate]>
    private let difference: ConfigurationDifference
    private let pairedRoutes: [RouteKey: [RouteChange]]
    private var comparisonsLeft: Int = 200_000

    init(_ file: Versions<[Route]>, _ difference: ConfigurationDifference) {
        candidates = file.map(RouteCandidate.all)
        self.difference = difference
        pairedRoutes = Dictionary(grouping: difference.routes, by: \.requests)
    }

    mutating func takeovers() -> [(winner: RouteKey, loser: RouteKey)] {
        let entries: [Entry] = matchVersions()
        let protected: [Entry] = entries.filter { $0.before?.route.isProtected == true }
        let moved: [Entry] = protected.filter(\.hasMoved)
        var found: [(winner: RouteKey, loser: RouteKey)] = []
        for winner in entries where !winner.now.route.upstreams.isEmpty || winner.now.route.files != nil {
            for loser in winner.hasMoved ? protected : moved {
                comparisonsLeft -= 1
                if comparisonsLeft < 0 { return found }
                guard winner.now.sharesRequests(with: loser.now), winner.now.outranks(loser.now),
                    uncovers(winner, loser), !isJudgedElsewhere(winner, loser), movesRequests(to: winner, from: loser)
                else { continue }
                found.append((winner.now.key, loser.now.key))
                break
            }
        }
        return found
    }

    private func matchVersions() -> [Entry] {
        let former: [RouteKey: [RouteCandidate]] = Dictionary(grouping: candidates.old, by: \.key)
        return candidates.new.map { candidate in
            let before: RouteCandidate? = former[candidate.key]?.first {
                $0.route.listeners == candidate.route.listeners
                    && $0.route.isCaseSensitive == candidate.route.isCaseSensitive
            }
            return Entry(now: candidate, before: before)
        }
    }

    private func uncovers(_ winner: Entry, _ loser: Entry) -> Bool {
        let route: Versions<Route> = Versions(loser.now.route, winner.now.route)
        if difference.uncovers(route) { return true }
        // A new and more specific route has lists of its own on purpose.
        if winner.before == nil, !route.differ(in: \.priority) { return false }
        let behavior: Versions<RouteBehavior> = route.map(\.behavior)
        let admitsMoreNetworks: Bool =
            !behavior.old.allow.isEmpty
            && !Versions(Array(behavior.new.allow), Array(behavior.old.allow)).uncovered.isEmpty
        let admitsMoreConsumers: Bool = !behavior.old.consumers.isEmpty && !behavior.map(\.consumers).added.isEmpty
        return (admitsMoreNetworks || admitsMoreConsumers) && difference.sharesBackends(route)
    }

    private func isJudgedElsewhere(_ winner: Entry, _ loser: Entry) -> Bool {
        let isNewSite: Bool =
            winner.before == nil && !winner.now.includesHost(of: loser.now) && !loser.now.route.everyHost
        if isNewSite, winner.now.key.path == "/" || loser.now.route.refusesAll { return true }
        return [winner, loser].flatMap { pairedRoutes[$0.now.key] ?? [] }.contains { change in
            change.old == loser.before?.route && change.new == winner.now.route
        }
    }

    /// No request moves if another route, or the winner itself, had all of them before. Nor if a third one gets them now.
    private mutating func movesRequests(to winner: Entry, from loser: Entry) -> Bool {
        guard let before = loser.before else { return false }
        comparisonsLeft -= candidates.new.count
        func isHidden(_ candidate: RouteCandidate, among others: [RouteCandidate]) -> Bool {
            others.contains { $0.includesRequests(of: winner.now, and: loser.now) && $0.outranks(candidate) }
        }
        return !isHidden(before, among: candidates.old) && !isHidden(winner.now, among: candidates.new)
    }
}

extension Route {
    var refusesAll: Bool { [401, 403, 404].contains(errorStatus) }

    fileprivate var isProtected: Bool { refusesAll || Versions(behavior, RouteBehavior.none).losesProtection }
}
