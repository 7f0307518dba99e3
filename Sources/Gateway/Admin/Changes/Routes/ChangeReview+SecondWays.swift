import Model
import Posix

/// Finds protected content that a change makes available to requests which have had no route to it.
extension ChangeReview {
    private static let maxHostsOfOneSite: Int = 4

    mutating func judgeSecondWaysIn(_ context: RouteContext) {
        let old: RouteIndex = context.survey.finders.old.index
        let moved: Set<RouteScope> = Set(context.difference.routing.movedScopes)
        var seen: Set<RouteIndex.Place> = []
        for change in context.difference.routes {
            guard let door = change.choices.new, door.route.servesContent,
                moved.contains(door.scope) || change.old?.action != door.route.action
                    || change.old?.behavior.rewrite != door.route.behavior.rewrite,
                seen.insert(door.place).inserted
            else { continue }
            judgeRewrite(of: door, reachedBy: change.sample, context)
            if context.isAdded(door.key) { judgeAliases(of: door, context) }
            for site in context.formerSites(of: door.route) { judgeNewHost(of: door, for: site, context) }
            if door.route.admitsOnlyKnownClients { continue }
            judgeRewrittenRules(behind: door, reachedBy: change.sample, context)
            for place in old.places(overlapping: door.key) {
                judgeConditions(of: old[place], old.scope(at: place), lostBy: door, context)
            }
        }
        judgeRulesBehindOtherFiles(context)
    }

    /// A further name of a site leaves those paths open whose routes do not have that name.
    private mutating func judgeAliases(of door: RouteFinder.Choice, _ context: RouteContext) {
        for host in door.route.hosts where host != door.key.host {
            var known: RouteKey = door.key
            known.host = host
            if context.isAdded(known) { continue }
            for place in context.survey.finders.old.index.places(overlapping: known) {
                guard let text = Self.loss(of: place, onHostOf: door, unlessOpenOn: [], context) else { continue }
                dangers.append(text)
            }
        }
    }

    /// Backends that get a further host may serve the same site under it. They certainly do if it includes the site's name.
    private mutating func judgeNewHost(
        of door: RouteFinder.Choice, for site: RouteContext.Site, _ context: RouteContext
    ) {
        if site.hosts.contains(door.key.host) { return }
        let old: RouteIndex = context.survey.finders.old.index
        // Backends with more hosts than this serve many sites, which says that they tell them apart.
        let others: [HostPattern] =
            site.hosts.count > Self.maxHostsOfOneSite ? [] : site.hosts.sorted { $0.description < $1.description }
        let places: [RouteIndex.Place] = ([door.key.host] + others).flatMap { host in
            old.places(overlapping: RouteKey(host: host, path: door.key.path, isExact: door.key.isExact))
        }
        for place in Set(places).sorted() {
            let host: HostPattern = old.host(at: place)
            let isSiteRefusal: Bool = door.key.host.includes(host) && !old.scope(at: place).key.isWholeSite
            guard site.hosts.contains(host), !door.route.hosts.contains(host), !old[place].refusesAll || isSiteRefusal
            else { continue }
            guard let text = Self.loss(of: place, onHostOf: door, unlessOpenOn: others, context) else { continue }
            guard door.key.host.includes(host) else {
                return warnings.append("\(text), which has the same backends as \(host)")
            }
            dangers.append(text)
        }
    }

    /// Says so if a request for a protected route gets the same content with fewer rules when it has the door's host.
    private static func loss(
        of place: RouteIndex.Place, onHostOf door: RouteFinder.Choice, unlessOpenOn others: [HostPattern],
        _ context: RouteContext
    ) -> String? {
        let finders: Versions<RouteFinder> = context.survey.finders
        let rule: Route = finders.old.index[place]
        // The routes that match the new host too are among the changes.
        if rule.hosts.contains(where: { host in host.includes(door.key.host) }) { return nil }
        var area: RouteScope = door.scope
        area.key.host = .any
        let isOpen: Bool = context.listeners.contains { listener in
            context.isBypassed(place, of: finders.old, on: listener.old.name, within: [area]) { request in
                func choice(by finder: RouteFinder, on listener: Listener, for host: HostPattern) -> RouteFinder.Choice?
                {
                    var renamed: SampleRequest = request
                    renamed.host = host.sample
                    return finder.choice(for: renamed, on: listener.name)
                }
                let wasOpen: Bool = others.contains { host in
                    context.bypasses(rule, through: choice(by: finders.old, on: listener.old, for: host))
                }
                return wasOpen ? nil : choice(by: finders.new, on: listener.new, for: door.key.host)
            }
        }
        let host: String = door.key.host == .any ? "other hosts" : "the new host \(door.key.host)"
        return isOpen
            ? "the access rules of \(finders.old.index.scope(at: place).key.path) will not apply to \(host)" : nil
    }

    /// A rewrite gives the backends paths for which the gateway has not checked the rules.
    private mutating func judgeRewrite(
        of door: RouteFinder.Choice, reachedBy sample: SampleRequest, _ context: RouteContext
    ) {
        guard let (base, keepsRest) = door.route.behavior.rewrite.literalTarget else { return }
        let finders: Versions<RouteFinder> = context.survey.finders
        var target: RouteScope = door.scope
        (target.key.path, target.key.isExact) = (base, door.key.isExact || !keepsRest)
        target.key.match.path = nil
        var (shared, refusals): ([RouteIndex.Place], [RouteIndex.Place]) = ([], [])
        var sharesBackends: [RouteAction: Bool] = [:]
        for place in finders.old.index.places(overlapping: target.key) {
            let route: Route = finders.old.index[place]
            if route.behavior.rewrite.changesPath { continue }
            let shares: Bool =
                sharesBackends[route.action] ?? context.difference.sharesBackends(Versions(route, door.route))
            sharesBackends[route.action] = shares
            if shares { shared.append(place) }
            if route.refusesAll, !finders.old.index.scope(at: place).key.isWholeSite { refusals.append(place) }
        }
        // The refusals of a host are about these backends only if it has a plain route to them.
        for place in shared.isEmpty ? [] : shared + refusals {
            judgeDetour(to: place, within: target, through: door, context) { path in
                target.key.isExact
                    ? sample.path : door.key.prefix(of: sample) + path.dropFirst(base == "/" ? 0 : base.count)
            }
        }
    }

    /// A wide route also gives the backends those paths that protected routes reach by a rewrite.
    private mutating func judgeRewrittenRules(
        behind door: RouteFinder.Choice, reachedBy sample: SampleRequest, _ context: RouteContext
    ) {
        let rewrite: RouteRewrite = door.route.behavior.rewrite
        let prefix: String = door.key.prefix(of: sample)
        guard !door.key.isExact, !rewrite.changesPath || rewrite.literalTarget?.keepsRest == true else { return }
        let base: [Substring] = (rewrite.literalTarget?.path ?? prefix).split(separator: "/")
        var area: RouteScope = door.scope
        (area.key.path, area.key.match.path) = ("/", nil)
        for (place, target) in context.formerSites(of: door.route).flatMap(\.rewrittenRules) {
            let segments: [Substring] = target.split(separator: "/")
            guard context.survey.budget.spend(1), segments.starts(with: base) else { continue }
            judgeDetour(to: place, within: area, through: door, context) { _ in
                prefix + "/" + segments.dropFirst(base.count).joined(separator: "/")
            }
        }
    }

    /// - Parameter outerPath: Returns the path by which the door reaches what the protected route serves for a path.
    private mutating func judgeDetour(
        to place: RouteIndex.Place, within area: RouteScope, through door: RouteFinder.Choice, _ context: RouteContext,
        outerPath: (String) -> String
    ) {
        let old: RouteFinder = context.survey.finders.old
        let isOpen: Bool = context.listeners.contains { listener in
            context.isBypassed(place, of: old, on: listener.old.name, within: [area]) { request in
                var outer: SampleRequest = request
                outer.path = outerPath(request.path)
                let choices: Versions<RouteFinder.Choice?> = context.survey.choices(for: outer, on: listener)
                let wasOpen: Bool =
                    choices.old?.route.behavior.rewrite == door.route.behavior.rewrite
                    && context.bypasses(old.index[place], through: choices.old)
                return choices.new?.route == door.route && !wasOpen ? choices.new : nil
            }
        }
        guard isOpen else { return }
        dangers.append(
            "through a rewrite, \(door.key) leads to \(old.index.scope(at: place).key), without its access rules")
    }

    /// The host counts before the path, so new rules without a host miss a site that another file serves. Within one file,
    /// that is an unsafe setting.
    private mutating func judgeRulesBehindOtherFiles(_ context: RouteContext) {
        let finder: RouteFinder = context.survey.finders.new
        guard finder.configuration.routesByFile.count > 1 else { return }
        for scope in context.difference.routing.movedScopes
        where scope.key.host.exactName == nil && context.isAdded(scope.key) {
            let places: [RouteIndex.Place] = finder.index.places(overlapping: scope.key)
            guard let own = places.first(where: { place in finder.index.scope(at: place) == scope }),
                finder.index[own].hasAccessRules, finder.index[own].servesContent
            else { continue }
            for place in places where place.file != own.file && !finder.index.host(at: place).includes(scope.key.host) {
                let site: RouteScope = finder.index.scope(at: place)
                guard site.key.depth < scope.key.depth else { continue }
                var isOpen: Bool = false
                for listener in context.listeners {
                    context.survey.sampler.search(within: [scope, site]) { request in
                        let winner: RouteFinder.Choice? = finder.choice(for: request, on: listener.new.name)
                        isOpen =
                            isOpen || winner?.place == place && context.bypasses(finder.index[own], through: winner)
                        return winner.map { [$0.scope] } ?? []
                    }
                }
                guard isOpen else { continue }
                dangers.append(
                    "the access rules of \(scope.key) will not apply to \(site.key.host), which another file sends to the "
                        + "same backends; give the route that host")
            }
        }
    }

    /// `listeners`, `match.clients` and a secret in `match` keep a route private without any access rule.
    private mutating func judgeConditions(
        of rule: Route, _ scope: RouteScope, lostBy door: RouteFinder.Choice,
        _ context: RouteContext
    ) {
        let losesListeners: Bool = scope.key == door.key && !rule.listeners.isEmpty && door.route.listeners.isEmpty
        guard losesListeners || rule.match.isPrivate && !door.route.match.isPrivate,
            context.difference.sharesBackends(Versions(rule, door.route))
        else { return }
        var area: RouteScope = scope
        area.key.match = RouteMatchConditions(methods: rule.match.methods, path: rule.match.path)
        var isOpen: Bool = false
        for listener in context.listeners {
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

extension RouteRewrite {
    fileprivate var changesPath: Bool { prefix != nil || path != nil }

    /// The path that backends get, and whether the rest of the request's path follows it. It is nil if it has other placeholders.
    var literalTarget: (path: String, keepsRest: Bool)? {
        guard let parts = (prefix ?? path)?.parts.filter({ part in part != .variable(.query) }) else { return nil }
        let keepsRest: Bool = prefix != nil || parts.last == .variable(.rest)
        var text: String = ""
        for part in parts.last == .variable(.rest) ? parts.dropLast() : parts[...] {
            guard case .text(let piece) = part else { return nil }
            text += piece
        }
        let segments: [Substring] = text.prefix { $0 != "?" }.split(separator: "/")
        return ("/" + segments.joined(separator: "/"), keepsRest)
    }
}
