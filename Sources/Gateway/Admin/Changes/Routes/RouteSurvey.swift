import Model

/// The routers of both versions of a configuration, and the means to make requests for them.
struct RouteSurvey {
    let budget: WorkBudget
    let sampler: RequestSampler
    let finders: Versions<RouteFinder>

    init(_ configurations: Versions<GatewayConfiguration>, _ router: any SampleRouter.Type, steps: Int) {
        let budget: WorkBudget = WorkBudget(steps: steps)
        self.budget = budget
        sampler = RequestSampler(within: budget)
        finders = configurations.map { configuration in RouteFinder(configuration, router, within: budget) }
    }

    /// Each HTTP listener with the one whose clients it gets, or with itself if it is new. Of listeners that no route tells
    /// apart, only the first is listed.
    var listeners: [Versions<Listener>] {
        let (old, new): (GatewayConfiguration, GatewayConfiguration) = (
            finders.old.configuration, finders.new.configuration
        )
        let lists: [[String]] = Array(Set((old.routesByFile + new.routesByFile).flatMap(\.listenerLists)))
        var seen: Set<[[Bool]]> = []
        return new.httpListeners.flatMap { listener -> [Versions<Listener>] in
            let former: [Listener] = old.httpListeners.filter { new.successor(of: $0)?.name == listener.name }
            return (former.isEmpty ? [listener] : former).map { predecessor in Versions(predecessor, listener) }
        }
        .filter { pair in
            let names: [String?] = [pair.old.name, pair.old.redirectTo, pair.new.name, pair.new.redirectTo]
            return seen.insert(lists.map { list in names.map { name in name.map(list.contains) == true } }).inserted
        }
    }

    /// Returns the routes that answer a request before and after the change, once it has followed a listener's redirect.
    func choices(for request: SampleRequest, on listener: Versions<Listener>) -> Versions<RouteFinder.Choice?> {
        func choice(by finder: RouteFinder, on listener: Listener) -> RouteFinder.Choice? {
            let own: RouteFinder.Choice? = finder.choice(for: request, on: listener.name)
            guard let target = listener.redirectTo, own?.route.precedesRedirects != true else { return own }
            return finder.choice(for: request, on: target)
        }
        return Versions(choice(by: finders.old, on: listener.old), choice(by: finders.new, on: listener.new))
    }
}

extension Versions<RouteFinder.Choice?> {
    var scopes: [RouteScope] { [old?.scope, new?.scope].compactMap(\.self) }
}
