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
        var check: AccessRuleCheck = AccessRuleCheck(self)
        let evaded: [EvadedAccessRule] = routes.indices.compactMap { index in
            check.evasion(of: index).map { message, hint in
                EvadedAccessRule(route: index, message: "route \(routes[index].label) \(message)", hint: hint)
            }
        }
        return clientCertificateBypasses + evaded + routes.indices.compactMap { index in check.laxCanary(index) }
    }
}

/// Finds access rules that a priority, a narrower host or a condition hides, and those by regular expression that admit requests which they would refuse
/// in nginx or HAProxy. There, an expression may match anywhere in the text, and takes precedence over prefixes.
private struct AccessRuleCheck {
    typealias Evasion = (message: String, hint: String)

    private let gateway: GatewayConfiguration
    private let routes: [Route]
    private let highestPriority: Int
    private let arena = MemoryArena()
    /// The number of pairs of routes that may still be compared, so that the largest files are validated quickly.
    private var remainingComparisons = 200_000

    private lazy var requirements: [UnsafePointer<RouteAccessRequirements>] = {
        var compiler = RouteAccessRequirements.Compiler(in: arena)
        return routes.map { compiler.compile(Self.settings(of: $0)) }
    }()

    private lazy var contents: RouteContents = RouteContents(gateway)
    private lazy var router: StandaloneRouteMatcher = StandaloneRouteMatcher(routes, rateLimits: gateway.rateLimits)

    init(_ gateway: GatewayConfiguration) {
        self.gateway = gateway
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
        guard !rule.everyHost, rule.paths != ["/"], rule.hosts.contains(where: { $0.exactName == nil }),
            remainingComparisons > 0
        else { return nil }
        remainingComparisons -= routes.count
        // A refusal belongs to the site that has its hosts, and to all sites if there is none.
        let site: [Route] = rule.servesContent ? [rule] : routes.filter { $0.hosts == rule.hosts && $0.servesContent }
        let hostsWithOwnRule: Set<HostPattern> = Set(
            routes.filter { $0.paths == rule.paths && $0.pathType == rule.pathType && $0.match == rule.match }.flatMap(
                \.hosts))
        for (other, route) in routes.enumerated()
        where route.priority == rule.priority && route.hosts != rule.hosts && route.servesContent {
            let narrower: HostPattern? = route.hosts.first { host in
                !hostsWithOwnRule.contains(host) && rule.hosts.contains { $0 == .any || $0.covers(host) }
            }
            guard let narrower, !route.excludes(rule), isLaxer(other, than: index),
                site.isEmpty || site.contains(where: { contents.areShared(by: $0, and: route) })
            else { continue }
            for path in rule.paths.map(PathPattern.init) {
                let below: String = rule.pathType == .prefix ? "/page" : ""
                let listener: String = route.listeners.first ?? rule.listeners.first ?? ""
                guard
                    let request = try? SyntheticRequest(
                        method: "GET", url: "http://\(narrower.sample)\(path.sample)\(below)"),
                    let match = router.find(request, listener: listener), match.route == other,
                    PathPattern(route.paths[match.path]).prefixSegments.count < path.prefixSegments.count
                else { continue }
                return (
                    "does not apply to \(narrower): route \(route.label) serves that path without its access rules",
                    "give \(narrower) a route for \(path) of its own"
                        + (rule.hosts == [.any] ? ", or add everyHost: true to this one" : "")
                )
            }
        }
        return nil
    }

    /// A route for the same paths does not inherit the access rules of the one that it takes requests from.
    mutating func laxCanary(_ index: Int) -> EvadedAccessRule? {
        let canary: Route = routes[index]
        guard canary.servesContent, canary.isSelectedByClients, remainingComparisons > 0 else { return nil }
        remainingComparisons -= routes.count
        for (other, rule) in routes.enumerated()
        where rule.priority == canary.priority && rule.paths.contains(where: canary.paths.contains) {
            guard rule.servesContent, rule.match == .all, rule.hosts.contains(where: canary.hosts.contains),
                !canary.excludes(rule), isLaxer(index, than: other), !isLaxer(other, than: index)
            else { continue }
            let isOpen: Bool = canary.behavior.auth.isEmpty
            return EvadedAccessRule(
                route: index,
                message:
                    "route \(canary.label) lets any client skip access rules of route \(rule.label), by meeting its conditions",
                hint: "give it the same rules"
                    + (isOpen ? ", or auth: [] if it is meant to be open" : ", or a priority"),
                confirmingKey: isOpen ? "auth" : nil)
        }
        return nil
    }

    private mutating func isLaxer(_ other: Int, than index: Int) -> Bool {
        !requirements[other].pointee.implies(requirements[index].pointee)
    }

    private mutating func evasionOfExpression(of index: Int) -> Evasion? {
        let rule = routes[index]
        let unanchored = rule.accessExpressions.first(where: Self.expectsSearch)
        guard rule.match.path != nil || unanchored != nil, remainingComparisons > 0 else { return nil }
        remainingComparisons -= routes.count
        let (routes, requirements) = (routes, requirements)
        let laxer = routes.indices.filter {
            routes[$0].servesContent && !requirements[$0].pointee.implies(requirements[index].pointee)
                && !routes[$0].excludes(rule)
        }
        if laxer.isEmpty { return nil }
        if let unanchored {
            return (
                "applies only if \(unanchored) matches the whole text, not a part of it",
                "write .* at each end that may have more text, and ^ or $ at the others"
            )
        }
        if let reason = rule.reasonForUnmatchedExpression {
            return ("gets no requests: \(reason)", "correct the expression, or remove the route")
        }
        guard let regex = rule.match.path.flatMap({ try? LinearRegex($0) }) else { return nil }
        // A different priority says which route is meant to win.
        for other in laxer where routes[other].priority == rule.priority {
            guard let path = routes[other].path(matching: regex, takenFrom: rule) else { continue }
            return (
                "does not apply to \(path): route \(routes[other].label) is more specific and lacks its access rules",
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

    /// Returns a path that `rule` matches, but that goes to this route because of its longer prefix or narrower host.
    fileprivate func path(matching regex: LinearRegex, takenFrom rule: Route) -> String? {
        guard pathType == .prefix, rule.pathType == .prefix, match.path == nil else { return nil }
        let shared = hosts.filter { host in rule.hosts.contains { $0 == .any || $0.covers(host) } }
        if shared.isEmpty { return nil }
        let hasNarrowerHost = !shared.allSatisfy(rule.hosts.contains)
        for own in paths.map(PathPattern.init) {
            for others in rule.paths.map(PathPattern.init) {
                let (depth, ruleDepth) = (own.prefixSegments.count, others.prefixSegments.count)
                let overlaps = zip(own.prefixSegments, others.prefixSegments).allSatisfy {
                    $0 == $1 || $1.parameterName != nil
                }
                let wins = depth > ruleDepth || hasNarrowerHost && (depth == ruleDepth || !rule.everyHost)
                let prefix = ((depth > ruleDepth ? own : others).sample + "/").normalizedPath
                if overlaps, wins, let path = regex.example(startingWith: prefix) { return path }
            }
        }
        return nil
    }
}
