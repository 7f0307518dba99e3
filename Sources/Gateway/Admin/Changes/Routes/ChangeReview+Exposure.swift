import Model
import Posix

/// Finds the requests that will pass without a credential or an address that they need now.
extension ChangeReview {
    mutating func judgeExposure(_ change: RouteChange, as requests: NamedRequests, _ context: RouteContext) {
        guard let before = change.choices.old, let after = change.choices.new, after.guardedBy == nil,
            after.route.errorStatus == nil
        else { return }
        let route: Versions<Route> = Versions(before.guardedBy ?? before.route, after.route)
        if let status = route.old.errorStatus {
            if status < 500 { return judgeLiftedRefusal(route, change, as: requests, context) }
            // A maintenance page protects nothing, whatever rules it has inherited.
            if route.differ(in: \.priority) { return }
        }
        let isEdit: Bool = change.isEdit && before.guardedBy == nil
        guard isEdit || route.new.servesContent,
            let opening = context.access.opening(route.map(\.behavior), isEdit: isEdit)
        else { return }
        if isEdit { return dangers.append(opening.description(for: "\(requests)")) }
        let hint: String =
            before.key.host == .any && after.key.host != .any && !before.route.everyHost && context.isAddition(change)
            ? "; give the protected route `everyHost: true`, or the host a route with these rules" : ""
        let text: String =
            "requests for \(requests) will go to the route \(after.key), which lacks the access rules that they need now "
            + "(\(opening.key))\(hint)"
        // Whoever removes a service expects its paths to fall to the route above, which is no more open than before.
        let endsService: Bool =
            context.isRemoval(change) && !context.isAddition(change) && !context.difference.sharesBackends(route)
        if endsService { harms.append(text) } else { dangers.append(text) }
    }

    private mutating func judgeLiftedRefusal(
        _ route: Versions<Route>, _ change: RouteChange, as requests: NamedRequests, _ context: RouteContext
    ) {
        guard let refusal = change.choices.old?.key else { return }
        let isRemoval: Bool = context.isRemoval(change)
        let isWritten: Bool = change.isEdit || context.isAddition(change)
        // Such refusals only say that nothing is there yet.
        let isPlaceholder: Bool =
            refusal.match == .all && (refusal.isWholeSite || route.old.errorStatus == 404 && change.isNamed)
        let isDanger: Bool =
            route.old.refusesAll && route.new.servesContent && !route.new.admitsOnlyKnownClients
            && !(isWritten && isPlaceholder) && !context.isNewSite(change)
        let text: String =
            isRemoval
            ? "this removes the route that refuses \(requests): its requests will be served"
            : "requests for \(requests) will be served by a route that lacks the access rules which refuse them now"
        if isDanger { dangers.append(text) } else if isRemoval, change.wasNamed { harms.append(text) }
    }

    /// Finds protected content that a route makes available to requests which have had no route to it.
    mutating func judgeSecondWaysIn(_ context: RouteContext) {
        let old: RouteIndex = context.survey.finders.old.index
        let moved: Set<RouteScope> = Set(context.difference.routing.movedScopes)
        let listeners: [Versions<Listener>] = context.survey.listeners.filter { pair in pair.new.redirectTo == nil }
        var seen: Set<RouteIndex.Place> = []
        for door in context.difference.routes.compactMap(\.choices.new)
        where door.route.servesContent && moved.contains(door.scope) && seen.insert(door.place).inserted {
            if context.isAdded(door.key) { judgeAlias(door.route, door.scope, listeners, context) }
            if door.route.admitsOnlyKnownClients { continue }
            for place in old.places(overlapping: door.key) {
                judgeConditions(of: old[place], old.scope(at: place), lostBy: door, listeners, context)
            }
        }
    }

    /// A further name of a site leaves those paths open whose routes do not have that name.
    private mutating func judgeAlias(
        _ site: Route, _ alias: RouteScope, _ listeners: [Versions<Listener>], _ context: RouteContext
    ) {
        let finders: Versions<RouteFinder> = context.survey.finders
        for host in site.hosts where host != alias.key.host {
            var known: RouteScope = alias
            known.key.host = host
            if context.isAdded(known.key) { continue }
            for place in finders.old.index.places(overlapping: known.key) {
                // The routes that match the alias too are among the changes.
                if finders.old.index[place].hosts.contains(where: { $0.includes(alias.key.host) }) { continue }
                let isOpen: Bool = listeners.contains { listener in
                    context.isBypassed(place, of: finders.old, on: listener.old.name, within: [known]) { request in
                        var renamed: SampleRequest = request
                        renamed.host = alias.key.host.sample
                        return finders.new.choice(for: renamed, on: listener.new.name)
                    }
                }
                guard isOpen else { continue }
                let path: String = finders.old.index.scope(at: place).key.path
                dangers.append("the access rules of \(path) will not apply to the new host \(alias.key.host)")
            }
        }
    }

    /// `listeners`, `match.clients` and a secret in `match` keep a route private without any access rule.
    private mutating func judgeConditions(
        of rule: Route, _ scope: RouteScope, lostBy door: RouteFinder.Choice, _ listeners: [Versions<Listener>],
        _ context: RouteContext
    ) {
        let losesListeners: Bool = scope.key == door.key && !rule.listeners.isEmpty && door.route.listeners.isEmpty
        guard losesListeners || rule.match.isPrivate && !door.route.match.isPrivate,
            context.difference.sharesBackends(Versions(rule, door.route))
        else { return }
        var area: RouteScope = scope
        area.key.match = RouteMatchConditions(methods: rule.match.methods, path: rule.match.path)
        var isOpen: Bool = false
        for listener in listeners {
            context.survey.sampler.search(within: [door.scope, area]) { request in
                let choices: Versions<RouteFinder.Choice?> = context.survey.choices(for: request, on: listener)
                // A private variant of a public route, such as a canary for the office, may be promoted.
                let wasPublic: Bool =
                    choices.old.map { old in
                        context.difference.sharesBackends(Versions(old.route, door.route))
                            || old.route.servesContent && old.key.path == scope.key.path
                    } == true
                isOpen = isOpen || choices.new?.route == door.route && choices.new?.guardedBy == nil && !wasPublic
                return choices.scopes
            }
        }
        guard isOpen else { return }
        let requests: RouteKey = door.key.intersection(area.key)
        dangers.append(
            losesListeners
                ? "\(requests) will be served on all listeners, instead of only \(listing(rule.listeners))"
                : "\(requests) will be served to every client, instead of only those that match \(rule.match)")
    }
}

extension RouteMatchConditions {
    /// Whether a stranger cannot meet the conditions.
    fileprivate var isPrivate: Bool {
        if !clients.isEmpty, !clients.contains(where: \.isVast) { return true }
        return (headers + query + cookies).contains { condition in
            switch condition.test {
            case .secret: true
            case .equal: CredentialMask.suggestsCredential(condition.name)
            case .present, .absent, .prefix, .regex: false
            }
        }
    }
}
