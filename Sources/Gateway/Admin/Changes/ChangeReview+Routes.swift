import HTTP
import Model
import Posix

extension ChangeReview {
    mutating func judgeRoutes(
        _ difference: ConfigurationDifference, _ forecast: BackendForecast, _ networks: NetworkRuleComparison
    ) {
        let configuration = difference.configurations.new
        var newRoutes: [(requests: RouteKey, route: Route)] = []
        for change in difference.routes {
            describe(change)
            if let new = change.new, change.isNamed, !change.wasNamed { newRoutes.append((change.requests, new)) }
            guard let old = change.old else { continue }
            guard change.wasNamed else {
                if let new = change.new {
                    judgeTakeover(of: change.requests, Versions(old, new), forecast, difference)
                }
                continue
            }
            if let loss = Self.loss(of: old, in: change),
                old.upstreams.isEmpty || old.upstreams.contains(where: { !forecast.serving($0).isEmpty })
            {
                harms.append(loss)
            }
            guard let new = change.new, new.errorStatus == nil else { continue }
            let route = Versions(old, new)
            if let status = old.errorStatus, status < 500, !change.isNamed {
                harms.append("this removes the route that refuses \(change.requests): its requests will be served")
            }
            if old.behavior != new.behavior { judgeAccess(route.map(\.behavior), "\(change.requests)", networks) }
            judgeLimits(route, change.requests, configuration)
            if route.sharesContent { judgeHandling(route, change.requests) }
            if route.differ(in: \.behavior.mirror?.upstream) { judgeMirror(of: new, change.requests, difference) }
            if old.action == new.action { judgeReach(route, change.requests, configuration) }
        }
        judgePrecedence(difference)
        judgeNewHosts(newRoutes, configuration)
    }

    /// Judges a new route for requests that a wider one has handled so far.
    private mutating func judgeTakeover(
        of requests: RouteKey, _ route: Versions<Route>, _ forecast: BackendForecast,
        _ difference: ConfigurationDifference
    ) {
        let (old, new) = (route.old, route.new)
        // A default route does not really serve a host that is only being set up.
        let wasServed: Bool = (requests.host == .any || !old.hosts.contains(.any)) && old.errorStatus == nil
        if route.map(\.behavior).losesProtection, difference.sharesBackends(route) {
            harms.append("the new route \(requests) lacks the access rules that protect its requests now")
        }
        guard wasServed else { return }
        if old.upstreams.contains(where: { !forecast.serving($0).isEmpty }), !new.upstreams.isEmpty,
            !new.upstreams.contains(where: forecast.willServe)
        {
            harms.append("this sends \(requests) to \(new.target), which has no working backend")
        }
        if route.sharesContent {
            judgeLimits(route, requests, difference.configurations.new)
            if old.behavior.rewrite.changesRequests, !new.behavior.rewrite.changesRequests {
                harms.append("the new route \(requests) lacks the rewrite that its requests get now: they may get 404")
            }
        }
        guard old.paths.contains(requests.path), old.action != new.action else { return }
        if let status = new.errorStatus, SampleRequest.ordinary.contains(where: { $0.meets(requests.match) }) {
            harms.append("\(requests) matches ordinary requests: they will get \(status)")
        } else if requests.match != .all, requests.match.methods.isEmpty, SampleRequest.page.meets(requests.match) {
            harms.append("\(requests) matches ordinary requests: they will go to \(new.target)")
        }
    }

    private mutating func judgeMirror(of route: Route, _ requests: RouteKey, _ difference: ConfigurationDifference) {
        guard let mirror = route.behavior.mirror, let copies = difference.upstreams.new[mirror.upstream] else { return }
        let serving: [String] = route.upstreams.flatMap { difference.upstreams.new[$0]?.entries ?? [] }
        if !Set(serving).isDisjoint(with: copies.entries) {
            harms.append("\(requests) will be mirrored to its own backends: they will get requests twice")
        }
    }

    private mutating func describe(_ change: RouteChange) {
        let subject = change.requests.subject
        if let old = change.old, let new = change.new, old.part == new.part, old.priority != new.priority,
            old.target != new.target, change.wasNamed != change.isNamed
        {
            // A route with a priority, such as a maintenance page, hides other routes without removing them.
            return effects.append("sends \(subject) to \(new.target) instead of \(old.target)")
        }
        guard change.wasNamed, change.isNamed, let old = change.old, let new = change.new else {
            if change.wasNamed { effects.append("removes \(subject)") }
            if change.isNamed { effects.append("adds \(subject)") }
            return
        }
        let (route, behavior) = (Versions(old, new), Versions(old.behavior, new.behavior))
        let hasNewTarget = route.differ(in: \.target)
        if hasNewTarget, old.part == new.part {
            effects.append("sends \(subject) to \(new.target) instead of \(old.target)")
        }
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

    /// Says how requests lose the route that names them. The author of a part must not learn of other files' routes.
    private static func loss(of old: Route, in change: RouteChange) -> String? {
        let requests = change.requests
        guard old.errorStatus == nil else { return nil }
        guard let new = change.new else { return "this removes \(requests.subject): its requests will get 404" }
        if let status = new.errorStatus { return "requests for \(requests) will get \(status) instead of being served" }
        guard old.action != new.action else { return nil }
        if case .respond = new.action, !old.upstreams.isEmpty || old.files != nil {
            return "requests for \(requests) will get a fixed response instead of being served"
        }
        let isEdit = change.isNamed && old.part == new.part && new.priority <= old.priority
        // A route with conditions, such as that of a canary, may end in favour of the general one.
        let endsVariant =
            requests.match != .all && requests.match.path == nil && new.hosts.contains(requests.host)
            && new.paths == old.paths
        if isEdit || endsVariant { return nil }
        let targets = old.part == new.part ? "\(new.target) instead of \(old.target)" : "a route of another file"
        return "requests for \(requests) will go to \(targets)"
    }
}

extension RouteKey {
    fileprivate var subject: String {
        host != .any && path == "/" && !isExact && match == .all ? "host \(host)" : "route \(self)"
    }
}

extension Versions<Route> {
    var sharesContent: Bool {
        !Set(old.upstreams).isDisjoint(with: new.upstreams) || old.files != nil && new.files != nil
    }
}

extension Versions<RouteBehavior> {
    var losesProtection: Bool {
        let rules: Versions<[Bool]> = map {
            [!$0.auth.isEmpty, !$0.allow.isEmpty, !$0.deny.isEmpty, !$0.consumers.isEmpty, !$0.clientSubjects.isEmpty]
        }
        let admitsGroups: Versions<Bool> = map { behavior in behavior.consumers.contains { $0.contains("group:") } }
        if !old.consumers.isEmpty, !admitsGroups.old, admitsGroups.new { return true }
        return zip(rules.old, rules.new).contains { had, has in had && !has }
    }
}

extension Route {
    var errorStatus: Int? {
        if case .respond(let response) = action, response.status >= 400 { response.status } else { nil }
    }

    fileprivate var target: String {
        switch action {
        case .upstream(let name): "upstream \(name)"
        case .split(let shares): listing(shares.map { "\($0.upstream) (weight \($0.weight))" })
        case .redirect: "a redirect"
        case .respond(let response): "a fixed \(response.status) response"
        case .files(let files): "the files in \(files.root)"
        }
    }
}
