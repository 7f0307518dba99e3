import Model

/// What a change does to the routing of requests, as the router of each version has answered.
package struct RouteDifference: Sendable {
    /// One entry for each pair of routes between which requests move.
    package private(set) var changes: [RouteChange] = []
    /// The hosts, paths and conditions that only one version has a route for.
    private(set) var keys: Versions<[RouteKey]>
    /// The added keys that win no request.
    private(set) var idleKeys: Set<RouteKey> = []
    /// The edits of routes that win no request now, but may do so after the next change.
    private(set) var idleEdits: [(key: RouteKey, route: Versions<Route>)] = []
    /// The scopes that are new, or compete differently.
    let movedScopes: [RouteScope]
    /// False if the budget has not sufficed, so that changes may be missing.
    package private(set) var isComplete: Bool = true

    init(_ survey: RouteSurvey) {
        let edited: EditedRoutes = EditedRoutes(survey.finders.map(\.configuration))
        var search: ChangeSearch = ChangeSearch(survey)
        for listener in survey.listeners { search.run(edited, on: listener) }
        changes = search.changes
        movedScopes = edited.moved.new
        isComplete = !survey.budget.isExhausted
        let moved: Versions<[RouteKey]> = edited.moved.map { scopes in scopes.map(\.key) }
        // Another route may have the same key, with another priority or other listeners.
        let kept: Set<RouteKey> = Set(changes.filter(\.isEdit).map(\.requests))
        keys = Versions(moved.removed, moved.added).map { keys in keys.filter { key in !kept.contains(key) } }
        guard isComplete else { return }
        idleKeys = Set(keys.new).subtracting(changes.compactMap(\.choices.new?.key))
        idleEdits = edited.modified.filter { edit in !kept.contains(edit.scope.key) }.map { ($0.scope.key, $0.route) }
    }
}

/// Looks for requests that the two routers treat differently: within each edited route, and within each of its overlaps.
private struct ChangeSearch {
    private struct Outcome: Hashable {
        let places: [RouteIndex.Place?]
        let refusals: [Bool]
    }

    private enum Finding: Comparable { case noChange, knownChange, newChange }

    private(set) var changes: [RouteChange] = []
    private let survey: RouteSurvey
    /// Whether a third route can decide between two others, as one does that hides a route of its own file.
    private let hasThirdParties: Bool
    private let grantedAreas: RouteIndex
    private var outcomes: Set<Outcome> = []
    private var seenOnListener: Set<Outcome> = []
    private var sampledOverlaps: Set<Set<RouteScope>> = []
    /// Overlapping routes lead to the same few requests again and again.
    private var answers: [SampleRequest: (finding: Finding, deciders: [RouteScope])] = [:]

    init(_ survey: RouteSurvey) {
        self.survey = survey
        grantedAreas = RouteIndex(
            [survey.finders.old.grantedAreas, survey.finders.new.grantedAreas], within: survey.budget)
        let files: Versions<[RoutesOfFile]> = survey.finders.map(\.configuration.routesByFile)
        hasThirdParties =
            (files.old + files.new).contains { file in
                file.routes.contains(where: \.overridesSpecificity)
            } || !survey.finders.old.configuration.partGrants.isEmpty
            || !survey.finders.new.configuration.partGrants.isEmpty
    }

    mutating func run(_ edited: EditedRoutes, on listener: Versions<Listener>) {
        (seenOnListener, sampledOverlaps, answers) = ([], [], [:])
        let indices: Versions<RouteIndex> = survey.finders.map(\.index)
        for scope in edited.moved.old { explore(scope, against: [indices.new], on: listener) }
        for scope in edited.moved.new { explore(scope, against: [indices.old], on: listener) }
        for scope in changedAreas + scopesTied(to: listener) {
            explore(scope, against: [indices.old, indices.new], on: listener)
        }
        for edit in edited.modified { sample([edit.scope], on: listener) }
    }

    /// The areas that a part gains or loses.
    private var changedAreas: [RouteScope] {
        let areas: Versions<[Route]> = survey.finders.map(\.grantedAreas)
        return (areas.removed + areas.added).flatMap(\.scopes)
    }

    /// Unedited routes matter if the clients of a port arrive at another listener.
    private func scopesTied(to listener: Versions<Listener>) -> [RouteScope] {
        guard listener.differ(in: \.name) || listener.differ(in: \.redirectTo) else { return [] }
        return survey.finders.new.configuration.routes.filter { route in !route.listeners.isEmpty }.flatMap(\.scopes)
    }

    private mutating func explore(_ scope: RouteScope, against rivals: [RouteIndex], on listener: Versions<Listener>) {
        sample([scope], on: listener)
        // Such a route can move requests between two others, although neither shows a change with it alone.
        let needed: Finding = hasThirdParties && overridesSpecificity(scope) ? .noChange : .knownChange
        for rival in scopes(in: rivals, overlapping: scope.key) where rival != scope {
            deepen([scope, rival], at: scope.key.intersection(rival.key), after: needed, on: listener)
        }
    }

    private func overridesSpecificity(_ scope: RouteScope) -> Bool {
        [survey.finders.old.index, survey.finders.new.index].contains { index in
            index.places(overlapping: scope.key).contains { place in
                index[place].overridesSpecificity && index.scope(at: place) == scope
            }
        }
    }

    /// Samples an overlap. If that shows at least what is `needed`, a further route may turn it into another change. Beyond
    /// three routes, only new changes lead further, so that their combinations do not multiply.
    private mutating func deepen(
        _ met: [RouteScope], at overlap: RouteKey, after needed: Finding, on listener: Versions<Listener>
    ) {
        guard let finding = sample(met, on: listener), finding >= needed, hasThirdParties else { return }
        let indices: [RouteIndex] = [survey.finders.old.index, survey.finders.new.index]
        for third in scopes(in: indices, overlapping: overlap) where !met.contains(third) {
            let narrower: RouteKey = overlap.intersection(third.key)
            if narrower != overlap, sampledOverlaps.insert(Set(met + [third])).inserted {
                deepen(met + [third], at: narrower, after: .newChange, on: listener)
            }
        }
    }

    private func scopes(in indices: [RouteIndex], overlapping key: RouteKey) -> [RouteScope] {
        var seen: Set<RouteScope> = []
        return (indices + [grantedAreas]).flatMap { index in index.places(overlapping: key).map(index.scope) }
            .filter { scope in seen.insert(scope).inserted }
    }

    /// Records the changes of requests that are within all the scopes. Returns nil if there is no such request.
    @discardableResult
    private mutating func sample(_ met: [RouteScope], on listener: Versions<Listener>) -> Finding? {
        var finding: Finding?
        var avoided: Set<[RouteScope]> = []
        let sampler: RequestSampler = survey.sampler
        sampler.search(within: met) { request in
            let answer: (finding: Finding, deciders: [RouteScope]) = answers[request] ?? ask(request, on: listener)
            if hasThirdParties { answers[request] = (min(answer.finding, .knownChange), answer.deciders) }
            finding = max(finding ?? .noChange, answer.finding)
            // The ways to avoid several routes multiply, so each combination of routes is avoided only once.
            return avoided.insert(answer.deciders).inserted ? answer.deciders : []
        }
        return finding
    }

    private mutating func ask(_ request: SampleRequest, on listener: Versions<Listener>) -> (Finding, [RouteScope]) {
        let choices: Versions<RouteFinder.Choice?> = survey.choices(for: request, on: listener)
        let deciders: [RouteScope] = choices.scopes + (hasThirdParties ? bystanders(of: request) : [])
        guard !survey.budget.isExhausted,
            let change = RouteChange(choices, of: request, on: listener.map { $0.redirectTo ?? $0.name })
        else { return (.noChange, deciders) }
        let outcome: Outcome = Outcome(
            places: [choices.old?.place, choices.new?.place],
            refusals: [choices.old?.guardedBy != nil, choices.new?.guardedBy != nil])
        if outcomes.insert(outcome).inserted { changes.append(change) }
        return (seenOnListener.insert(outcome).inserted ? .newChange : .knownChange, deciders)
    }

    /// A route can lose, and still decide the winner: its priority hides a route of its own file that would have won, or its
    /// host lets a route with `everyHost` compete. A granted area decides as well, by keeping other parts out.
    private func bystanders(of request: SampleRequest) -> [RouteScope] {
        let key: RouteKey = RouteKey(host: .exact(request.host), path: request.path, isExact: true)
        let routes: [RouteScope] = [survey.finders.old.index, survey.finders.new.index].flatMap {
            index -> [RouteScope] in
            let places: [RouteIndex.Place] = index.places(overlapping: key)
            return places.contains { place in index[place].overridesSpecificity } ? places.map(index.scope) : []
        }
        return (routes + scopes(in: [], overlapping: key)).filter { scope in
            survey.sampler.request(request, isWithin: scope)
        }
    }
}

extension Route {
    fileprivate var overridesSpecificity: Bool { everyHost || priority != 0 }
}
