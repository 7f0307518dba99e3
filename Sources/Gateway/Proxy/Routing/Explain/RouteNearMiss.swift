import HTTP
import Model
import Posix

/// Finds out why a request that no route matches misses a route that has its path. Each matcher is compiled when a
/// request first needs it.
final class RouteNearMiss {
    private enum Requirement: CaseIterable {
        case conditions, listener, host

        func isSet(in route: Route) -> Bool {
            switch self {
            case .conditions: route.match != .all
            case .listener: !route.listeners.isEmpty
            case .host: route.hosts != [.any]
            }
        }

        func description(in route: Route) -> String {
            switch self {
            case .conditions: "the match \(route.match)"
            case .listener: "the listener \(route.listeners.joined(separator: " or "))"
            case .host: "the host \(route.hosts.map(\.description).joined(separator: " or "))"
            }
        }
    }

    /// The routes that have some requirements, and a matcher that does not insist on those.
    private struct Attempt {
        let candidates: [Route]
        let matcher: StandaloneRouteMatcher
    }

    /// Routes of the request's own host come first.
    private static let waivers: [[Requirement]] = [
        [.conditions], [.listener], [.conditions, .listener], [.host], Requirement.allCases,
    ]

    private let routes: [Route]
    private let providers: [AuthProvider]
    private var attempts: [[Requirement]: Attempt] = [:]
    private lazy var confinedRoutes: [Route] = routes.filter(\.isConfined)
    private lazy var matcherWithoutGrants: StandaloneRouteMatcher = StandaloneRouteMatcher(
        confinedRoutes, providers: providers)

    init(_ routes: [Route], providers: [AuthProvider]) { (self.routes, self.providers) = (routes, providers) }

    /// Names a route that would match but for its part's grant, its conditions, its listeners, or another spelling of
    /// the host. Returns nil if there is none.
    func description(of request: SyntheticRequest, _ headers: BackendRequestHeaders, listener: String) -> String? {
        if let match = matcherWithoutGrants.find(request, headers, listener: listener) {
            let label: String = confinedRoutes[match.route].label
            return "the route \(quoted(label)) would match, but this host or path belongs to another file"
        }
        for waived in Self.waivers {
            let attempt: Attempt = attempt(waiving: waived)
            guard let match = attempt.matcher.find(request, headers, listener: listener) else { continue }
            let route = attempt.candidates[match.route]
            let needs = waived.filter { $0.isSet(in: route) }.map { $0.description(in: route) }
            return "the route \(quoted(route.label)) has this path, but needs \(needs.joined(separator: ", and "))"
        }
        return nil
    }

    private func attempt(waiving waived: [Requirement]) -> Attempt {
        if let known = attempts[waived] { return known }
        // Routes with fewer of these requirements have been tried already.
        let candidates = routes.filter { route in
            waived.count { $0.isSet(in: route) } >= min(waived.count, 2)
        }
        let attempt: Attempt = Attempt(
            candidates: candidates,
            matcher: StandaloneRouteMatcher(candidates.map { Self.relaxed($0, waiving: waived) }))
        attempts[waived] = attempt
        return attempt
    }

    private static func relaxed(_ route: Route, waiving waived: [Requirement]) -> Route {
        var result = Route(
            hosts: waived.contains(.host) ? Array(Set(route.hosts.map(\.confusableHost))) : route.hosts,
            paths: route.paths, pathType: route.pathType,
            match: waived.contains(.conditions) ? .all : route.match,
            listeners: waived.contains(.listener) ? [] : route.listeners, action: route.action)
        result.isCaseSensitive = route.isCaseSensitive
        return result
    }
}

extension HostPattern {
    /// The host that users expect this pattern to match too. Any other host is another site, whose routes say nothing
    /// about a request.
    fileprivate var confusableHost: HostPattern {
        let prefix: String = "www."
        return switch self {
        case .any: .any
        case .wildcard(let domain): .exact(domain)
        case .exact(let name): .exact(name.hasPrefix(prefix) ? String(name.dropFirst(prefix.count)) : prefix + name)
        }
    }
}
