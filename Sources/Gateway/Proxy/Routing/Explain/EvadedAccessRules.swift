import HTTP
import Model
import Posix

/// A route whose access rules do not apply to requests that they are written for, so that another route serves those.
package struct EvadedAccessRule: Sendable {
    package let route: Int
    package let message: String
    package let hint: String
    /// A key with which the route itself says that it means this.
    package var confirmingKey: String?
}

extension GatewayConfiguration {
    package var evadedAccessRules: [EvadedAccessRule] {
        evadedAccessRules(within: WorkBudget(steps: WorkBudget.steps(for: self)))
    }

    package func evadedAccessRules(within budget: WorkBudget) -> [EvadedAccessRule] {
        var check: AccessRuleCheck = AccessRuleCheck(self, budget)
        var (evaded, canaries): ([EvadedAccessRule], [EvadedAccessRule]) = ([], [])
        let routes: [Route] = routes
        for index in routes.indices {
            if let (message, hint) = check.evasion(of: index) {
                evaded.append(
                    EvadedAccessRule(route: index, message: "route \(routes[index].label) \(message)", hint: hint))
            }
            if let canary = check.laxCanary(index) { canaries.append(canary) }
            guard budget.isExhausted else { continue }
            evaded.append(
                EvadedAccessRule(
                    route: index, message: "the routes overlap in too many ways to check that their access rules hold",
                    hint: "give routes without a host their hosts, or move some sites into parts"))
            break
        }
        return clientCertificateBypasses + evaded + canaries
    }
}

/// Finds access rules of one file that a priority, a narrower host or a condition hides, and those by regular expression that
/// admit requests which they would refuse in nginx or HAProxy. There, an expression may match anywhere in the text, and takes
/// precedence over prefixes.
private struct AccessRuleCheck {
    typealias Evasion = (message: String, hint: String)

    private struct Overlap {
        let own: RouteScope
        let others: RouteScope
        /// The index of the other route.
        let route: Int
        let listener: String
    }

    private static let comparisonsPerStep: Int = 16

    private let gateway: GatewayConfiguration
    private let routes: [Route]
    private let highestPriority: Int
    private let arena = MemoryArena()
    private let budget: WorkBudget
    private let sampler: RequestSampler
    private let finder: RouteFinder

    private lazy var requirements: [UnsafePointer<RouteAccessRequirements>] = {
        var compiler = RouteAccessRequirements.Compiler(in: arena)
        return routes.map { compiler.compile(Self.settings(of: $0)) }
    }()

    private lazy var contents: RouteContents = RouteContents(gateway)
    private lazy var router: StandaloneRouteMatcher = StandaloneRouteMatcher(routes, rateLimits: gateway.rateLimits)
    /// For each list of hosts, one route for each of the upstreams and directories that serve it.
    private lazy var sites: [[HostPattern]: [Route]] = Dictionary(grouping: routes.filter(\.servesContent), by: \.hosts)
        .mapValues { site in
            Array(Dictionary(site.map { ($0.upstreams + [$0.files?.root], $0) }) { first, _ in first }.values)
        }

    init(_ gateway: GatewayConfiguration, _ budget: WorkBudget) {
        self.gateway = gateway
        self.budget = budget
        sampler = RequestSampler(within: budget)
        // A part is judged by its own text, whatever its grant lets through.
        var alone: GatewayConfiguration = gateway
        alone.partGrants = []
        finder = RouteFinder(alone, StandaloneRouteMatcher.self, within: budget)
        routes = gateway.routes
        highestPriority = routes.map(\.priority).max() ?? 0
    }

    mutating func evasion(of index: Int) -> Evasion? {
        if Self.settings(of: routes[index]).isUnrestricted { return nil }
        return evasionByPriority(of: index) ?? evasionByHost(of: index)
            ?? evasionOfExpression(of: index)
    }

    /// A route with other backends, such as a maintenance page, opens nothing that the hidden route protects.
    private mutating func evasionByPriority(of index: Int) -> Evasion? {
        let rule: Route = routes[index]
        guard rule.priority < highestPriority, let (path, other) = gateway.hiddenPath(of: rule, router) else {
            return nil
        }
        let winner: Route = routes[other]
        guard winner.servesContent, !rule.servesContent || contents.areShared(by: rule, and: winner),
            isLaxer(other, than: index)
        else { return nil }
        return (
            "does not apply to \(path): route \(winner.label) has a higher priority and lacks its access rules",
            "give this route priority: \(winner.priority), or remove it"
        )
    }

    /// The host counts before the path, so a route for `/admin` on all hosts loses to one for `/` on a single host.
    private mutating func evasionByHost(of index: Int) -> Evasion? {
        let rule: Route = routes[index]
        if case .redirect = rule.action { return nil }
        guard !rule.everyHost, rule.paths != ["/"], rule.hosts.contains(where: { $0.exactName == nil }) else {
            return nil
        }
        // A refusal belongs to the site that has its hosts, and to all sites if there is none.
        let site: [Route] = rule.servesContent ? [rule] : sites[rule.hosts] ?? []
        for overlap in overlaps(of: index, where: { $0.priority == rule.priority && $0.hosts != rule.hosts }) {
            let (own, narrower): (RouteKey, RouteKey) = (overlap.own.key, overlap.others.key)
            let route: Route = routes[overlap.route]
            guard own.host != narrower.host, own.host.includes(narrower.host), narrower.depth < own.depth,
                route.servesContent, isLaxer(overlap.route, than: index), budget.spend(site.count),
                site.isEmpty || site.contains(where: { contents.areShared(by: $0, and: route) }),
                request(in: overlap, wonBy: overlap.route) != nil
            else { continue }
            return (
                "does not apply to \(narrower.host): route \(route.label) serves that path without its access rules",
                "give \(narrower.host) a route for \(own.path) of its own"
                    + (rule.hosts == [.any] ? ", or add everyHost: true to this one" : "")
            )
        }
        return nil
    }

    /// A route does not inherit the access rules of the one that it takes requests from.
    mutating func laxCanary(_ index: Int) -> EvadedAccessRule? {
        let canary: Route = routes[index]
        guard canary.servesContent, canary.isSelectedByClients else { return nil }
        for overlap in overlaps(of: index, where: { $0.servesContent && $0.match == .all }) {
            let (rule, own, others): (Route, RouteKey, RouteKey) = (
                routes[overlap.route], overlap.own.key, overlap.others.key
            )
            let isNeighbour: Bool =
                rule.priority == canary.priority && own.host == others.host && own.path == others.path
            // A priority says that the canary is meant to win its own path, but hardly that it opens those below.
            let isOutranked: Bool = rule.priority < canary.priority && others.depth > own.depth
            guard isNeighbour || isOutranked, isLaxer(index, than: overlap.route), !isLaxer(overlap.route, than: index),
                request(in: overlap, wonBy: index) != nil
            else { continue }
            let isOpen: Bool = isNeighbour && canary.behavior.auth.isEmpty
            let hint: String =
                isOutranked
                ? "give that route priority: \(canary.priority), or this one the same rules"
                : "give it the same rules" + (isOpen ? ", or auth: [] if it is meant to be open" : ", or a priority")
            return EvadedAccessRule(
                route: index,
                message:
                    "route \(canary.label) lets any client skip access rules of route \(rule.label), by meeting its conditions",
                hint: hint, confirmingKey: isOpen ? "auth" : nil)
        }
        return nil
    }

    /// Returns the hosts and paths that a route may share with others.
    private func overlaps(of index: Int, where isRelevant: (Route) -> Bool) -> [Overlap] {
        routes[index].scopes.flatMap { own in
            finder.index.places(overlapping: own.key).compactMap { place -> Overlap? in
                guard place.route != index, isRelevant(routes[place.route]),
                    !routes[place.route].excludes(routes[index])
                else { return nil }
                let listeners: [[String]] = [routes[index].listeners, routes[place.route].listeners].filter {
                    !$0.isEmpty
                }
                let listener: String? = listeners.first?.first { name in listeners.allSatisfy { $0.contains(name) } }
                return Overlap(
                    own: own, others: finder.index.scope(at: place), route: place.route, listener: listener ?? "")
            }
        }
    }

    /// Returns a request that both routes match, and that the router gives to `winner`.
    private func request(in overlap: Overlap, wonBy winner: Int) -> SampleRequest? {
        var found: SampleRequest?
        sampler.search(within: [overlap.own, overlap.others]) { request in
            guard found == nil, let choice = finder.choice(for: request, on: overlap.listener) else { return [] }
            if choice.place.route == winner, choice.guardedBy == nil { found = request }
            return [choice.scope]
        }
        return found
    }

    private mutating func isLaxer(_ other: Int, than index: Int) -> Bool {
        !requirements[other].pointee.implies(requirements[index].pointee)
    }

    private mutating func evasionOfExpression(of index: Int) -> Evasion? {
        let rule = routes[index]
        let unanchored = rule.accessExpressions.first(where: Self.expectsSearch)
        guard rule.match.path != nil || unanchored != nil else { return nil }
        let laxer: Int? = routes.indices.first { other in
            routes[other].servesContent && isLaxer(other, than: index) && !routes[other].excludes(rule)
        }
        guard budget.spend((laxer ?? routes.count) / Self.comparisonsPerStep), laxer != nil else { return nil }
        if let unanchored {
            return (
                "applies only if \(unanchored) matches the whole text, not a part of it",
                "write .* at each end that may have more text, and ^ or $ at the others"
            )
        }
        if let reason = rule.reasonForUnmatchedExpression {
            return ("gets no requests: \(reason)", "correct the expression, or remove the route")
        }
        guard rule.match.path != nil, rule.pathType == .prefix else { return nil }
        // A different priority says which route is meant to win, and so does an exact path or another expression.
        let rivals: [Overlap] = overlaps(of: index) { route in
            route.priority == rule.priority && route.servesContent && route.pathType == .prefix
                && route.match.path == nil
        }
        for overlap in rivals where isLaxer(overlap.route, than: index) {
            guard let path = request(in: overlap, wonBy: overlap.route)?.path else { continue }
            return (
                "does not apply to \(path): route \(routes[overlap.route].label) is more specific and lacks its access rules",
                "add priority: \(rule.priority + 1) to the route that should win"
            )
        }
        return nil
    }

    /// A rule against hidden files, such as `/\.git.*`, is meant for every directory.
    private static func expectsSearch(_ source: String) -> Bool {
        let ends = RegexEnds(source)
        if ends.start != .unstated { return ends == RegexEnds(start: .anchored, end: .unstated) }
        return ends.end != .open || source.hasPrefix("/\\.") || source.hasPrefix("/[.]")
    }

    /// Rate limits are left out, because a more specific route commonly has other ones.
    private static func settings(of route: Route) -> RouteAccessRequirements.Settings {
        RouteAccessRequirements.Settings(route, dryRuns: Set(route.behavior.rateLimits))
    }
}

extension Route {
    /// Whether any client can meet the route's conditions by sending something that is no secret.
    fileprivate var isSelectedByClients: Bool {
        let tests: [RouteMatchConditions.ValueTest] = (match.headers + match.query + match.cookies).map(\.test)
        return !tests.isEmpty && match.clients.isEmpty && match.methods != ["OPTIONS"] && match.path == nil
            && !tests.contains { test in if case .secret = test { true } else { false } }
    }

    /// The expressions that select what the route protects or refuses. On a route with content, those for headers,
    /// parameters and cookies merely choose a backend.
    fileprivate var accessExpressions: [String] {
        var expressions = match.path.map { [$0] } ?? []
        if servesContent { return expressions }
        for case .regex(let source) in (match.headers + match.query + match.cookies).map(\.test) {
            expressions.append(source)
        }
        return expressions
    }
}
