import HTTP
import Model
import Posix

extension ChangeReview {
    mutating func judgeRoutes(_ context: RouteContext) {
        let routing: RouteDifference = context.difference.routing
        effects += routing.keys.old.map { key in "removes \(key.subject)" }
        effects += routing.keys.new.map { key in
            "adds \(key.subject)" + (routing.idleKeys.contains(key) ? ", which gets no requests" : "")
        }
        for changes in Self.groups(of: routing.changes, context) {
            var seen: Set<RouteKey> = []
            let keys: [RouteKey] = changes.map(\.requests).filter { key in seen.insert(key).inserted }
            judge(changes[0], as: NamedRequests(keys), context)
        }
        judgeIdleEdits(routing.idleEdits, context)
        judgeSecondWaysIn(context)
        judgeExposureBehindMaintenance(context)
    }

    mutating func judgeCompleteness(_ context: RouteContext) {
        guard !context.difference.routing.isComplete || context.survey.budget.isExhausted else { return }
        dangers.insert(
            "the edited routes overlap with too many others to compare them all, so this may open or break one; "
                + "apply fewer edits at once", at: 0)
    }

    /// Returns the changes about which there is something to say, together with those about which it is the same.
    private static func groups(of changes: [RouteChange], _ context: RouteContext) -> [[RouteChange]] {
        var groups: [[RouteChange]] = []
        var positions: [[[String]]: Int] = [:]
        for change in changes {
            var review: ChangeReview = ChangeReview()
            review.judge(change, as: NamedRequests(anonymous: change.requests), context)
            let verdict: [[String]] = [review.effects, review.harms, review.dangers, review.warnings]
            if verdict.allSatisfy(\.isEmpty) { continue }
            let position: Int = positions[verdict] ?? groups.count
            positions[verdict] = position
            if position == groups.count { groups.append([]) }
            groups[position].append(change)
        }
        return groups
    }

    private mutating func judge(_ change: RouteChange, as requests: NamedRequests, _ context: RouteContext) {
        describe(change, as: requests, context)
        judgeExposure(change, as: requests, context)
        guard let old = change.old, old.errorStatus == nil, change.choices.old?.guardedBy == nil else { return }
        let isServed: Bool = old.upstreams.isEmpty || old.upstreams.contains { !context.forecast.serving($0).isEmpty }
        if change.choices.new?.guardedBy != nil {
            return harms.append("requests for \(requests) will get 400, because they could skip another route's rules")
        }
        if let new = change.new, context.isAddition(change), !change.wasNamed {
            return judgeTakeover(change, Versions(old, new), as: requests, context)
        }
        if isServed, let loss = Self.loss(of: old, in: change, as: requests) { harms.append(loss) }
        guard let new = change.new, new.errorStatus == nil else { return }
        let route: Versions<Route> = Versions(old, new)
        if change.wasNamed { judgeShares(route, requests, context) } else { judgeBackends(route, requests, context) }
        judgeAuthServers(route, requests, context)
        if old.behavior != new.behavior { judgeRestrictions(route.map(\.behavior), "\(requests)", context) }
        judgeLimits(route, requests, context.difference.configurations.new)
        if route.sharesContent { judgeHandling(route, requests) }
        if route.differ(in: \.behavior.mirror?.upstream) { judgeMirror(of: new, requests, context.difference) }
    }

    /// Judges a new route for requests that a wider one has handled so far.
    private mutating func judgeTakeover(
        _ change: RouteChange, _ route: Versions<Route>, as requests: NamedRequests, _ context: RouteContext
    ) {
        let (old, new): (Route, Route) = (route.old, route.new)
        judgeBackends(route, requests, isNewSite: context.isNewSite(change), context)
        judgeAuthServers(route, requests, context)
        guard let before = change.choices.old?.key, !context.isNewSite(change) else { return }
        if route.sharesContent {
            judgeLimits(route, requests, context.difference.configurations.new)
            if old.behavior.rewrite.changesRequests, !new.behavior.rewrite.changesRequests {
                harms.append("the new route \(requests) lacks the rewrite that its requests get now: they may get 404")
            }
        }
        let key: RouteKey = requests.key
        guard before.path == key.path else { return }
        if before.host != key.host, !change.isNamed, old.action != new.action || old.behavior != new.behavior {
            return harms.append(
                "the route for \(before) will no longer apply to \(key.host); give it `everyHost: true`")
        }
        guard old.action != new.action else { return }
        let finder: RouteFinder = context.survey.finders.new
        if let status = new.errorStatus, BrowserRequest.reaches(change, with: BrowserRequest.ordinary, finder) {
            harms.append("\(requests) matches ordinary requests: they will get \(status)")
        } else if key.match != .all, key.match.methods.isEmpty,
            BrowserRequest.reaches(change, with: [BrowserRequest.page], finder)
        {
            harms.append("\(requests) matches ordinary requests: they will go to \(new.target)")
        }
    }

    /// The rules of a hidden route count, because no later review would see them go.
    private mutating func judgeIdleEdits(_ edits: [(key: RouteKey, route: Versions<Route>)], _ context: RouteContext) {
        if edits.isEmpty { return }
        effects.append("changes \(NamedRequests(edits.map(\.key)).subject), which gets no requests")
        for (key, route) in edits where route.new.errorStatus == nil {
            guard let opening = context.access.opening(route.map(\.behavior), isEdit: true) else { continue }
            dangers.append(opening.description(for: "\(key)") + ", as soon as it gets requests")
        }
    }

    private mutating func describe(_ change: RouteChange, as requests: NamedRequests, _ context: RouteContext) {
        let subject: String = requests.subject
        guard change.isEdit, let old = change.old, let new = change.new, old.part == new.part else {
            // It is no news that an added route takes requests from wider ones, or that a removed one leaves them.
            if context.isRemoval(change) || context.isAddition(change) && !change.wasNamed { return }
            return effects.append("sends \(subject) to \(change.destination)")
        }
        let (route, behavior) = (Versions(old, new), Versions(old.behavior, new.behavior))
        let hasNewTarget = route.differ(in: \.target)
        if hasNewTarget { effects.append("sends \(subject) to \(change.destination)") }
        describeChanges(
            of: subject,
            [
                "the response": !hasNewTarget && route.differ(in: \.action), "files": route.differ(in: \.filesFirst),
                "timeouts or retries": route.differ(in: \.policy), "rewrite": behavior.differ(in: \.rewrite),
                "requestHeaders": behavior.differ(in: \.requestHeaders),
                "responseHeaders": behavior.differ(in: \.responseHeaders),
                "securityHeaders": behavior.differ(in: \.securityHeaders), "auth": behavior.differ(in: \.auth),
                "the access lists": behavior.differ(in: \.accessLists), "cors": behavior.differ(in: \.cors),
                "errors": behavior.differ(in: \.errors), "the body limit": behavior.differ(in: \.bodyBytes),
                "accessLog": behavior.differ(in: \.accessLog), "mirror": behavior.differ(in: \.mirror),
                "rateLimits": behavior.differ(in: \.rateLimits), "compression": behavior.differ(in: \.compression),
                "cache": behavior.differ(in: \.cache), "buffering": behavior.differ(in: \.buffering),
            ])
    }

    /// Says how requests lose their route.
    private static func loss(of old: Route, in change: RouteChange, as requests: NamedRequests) -> String? {
        guard let new = change.new else { return "this removes \(requests.subject): its requests will get 404" }
        if let status = new.errorStatus { return "requests for \(requests) will get \(status) instead of being served" }
        guard old.action != new.action else { return nil }
        if case .respond = new.action, !old.upstreams.isEmpty || old.files != nil {
            return "requests for \(requests) will get a fixed response instead of being served"
        }
        let isEdit: Bool = change.isEdit && old.part == new.part && new.priority <= old.priority
        // A route with conditions, such as that of a canary, may end in favour of the general one.
        let endsVariant: Bool =
            old.match != .all && old.match.path == nil && new.hosts.contains(change.requests.host)
            && new.paths == old.paths
        return isEdit || endsVariant ? nil : "requests for \(requests) will go to \(change.destination)"
    }
}

extension RouteChange {
    /// Says where the requests go now. The author of a part must not learn of other files' routes.
    fileprivate var destination: String {
        guard let new = choices.new else { return "no route" }
        if new.guardedBy != nil { return "a refusal with 400" }
        guard let old else { return "a route instead of a 404 response" }
        guard old.part == new.route.part else { return "a route of another file" }
        guard old.target == new.route.target else { return "\(new.route.target) instead of \(old.target)" }
        return "the route \(new.key)"
    }
}

extension Versions<Route> {
    var sharesContent: Bool {
        !Set(old.upstreams).isDisjoint(with: new.upstreams) || old.files != nil && new.files != nil
    }
}

extension Route {
    var target: String {
        switch action {
        case .upstream(let name): "upstream \(name)"
        case .split(let shares): listing(shares.map { "\($0.upstream) (weight \($0.weight))" })
        case .redirect: "a redirect"
        case .respond(let response): "a fixed \(response.status) response"
        case .files(let files): "the files in \(files.root)"
        }
    }
}
