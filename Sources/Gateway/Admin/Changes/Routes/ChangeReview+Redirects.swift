import Model

extension ChangeReview {
    mutating func judgeRedirects(_ context: RouteContext) {
        let changes: [RouteChange] = context.difference.routes.filter { change in
            change.new?.redirect != nil && change.old?.action != change.new?.action
        }
        let finders: Versions<RouteFinder> = context.survey.finders
        let followers: Versions<RedirectFollower> = finders.map(RedirectFollower.init)
        for change in changes {
            judge(followers.map { $0.destinations(of: change.sample) }, of: change.requests, wasNamed: change.wasNamed)
        }
        if context.difference.configurations.differ(in: \.listeners) {
            for scope in finders.new.index.places(where: { $0.redirect != nil }).map(finders.new.index.scope) {
                context.survey.sampler.search(within: [scope]) { request in
                    judge(followers.map { $0.destinations(of: request) }, of: scope.key, wasNamed: false)
                    return []
                }
            }
        }
        for change in changes where change.wasNamed {
            guard let old = change.old?.redirect, let new = change.new?.redirect else { continue }
            let redirect = Versions(old, new)
            judgeLosses(
                of: "the redirect of \(change.requests)",
                ["the path": redirect.turnsOff(\.keepsPath), "the query": redirect.turnsOff(\.keepsQuery)])
        }
    }

    private mutating func judge(
        _ destinations: Versions<[RedirectFollower.Destination]>, of requests: RouteKey, wasNamed: Bool
    ) {
        let wasServed: Bool = destinations.old.contains(.served)
        for destination in destinations.new where !destinations.old.contains(destination) {
            switch destination {
            case .loop:
                let text: String = "\(requests) will redirect in a loop"
                if wasServed { dangers.append(text) } else { harms.append(text) }
            case .unserved(let url):
                let text: String = "\(requests) will redirect to \(url), which is not served"
                if wasServed { harms.append(text) } else { warnings.append(text) }
            case .otherServer(let host) where wasServed && wasNamed:
                harms.append("\(requests) will redirect to \(host), for which the gateway has no route")
            case .otherServer, .served: break
            }
        }
    }
}
