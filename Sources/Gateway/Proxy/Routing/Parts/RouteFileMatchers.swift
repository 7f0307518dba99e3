import HTTP
import Model

/// The routes of one file, prepared for matching. A `Router` combines several.
///
/// Matchers that only some routers need are compiled on first use. Workers read only the results, never this object.
final class RouteFileMatchers {
    let routes: [Route]
    /// For each route plan, whether the gateway responds to CORS preflights itself.
    let hasCORS: [Bool]
    let readsHeaders: Bool
    let access: RouteFileAccess
    private(set) lazy var hosts = Set(routes.flatMap(\.hosts))
    private(set) lazy var prefixes = PartIndex.prefixes(of: routes)
    private(set) lazy var interpretations = RouteFileInterpretations(routes, access, in: arena)
    private(set) lazy var challenges: ChallengePaths = ChallengePaths(routes, in: arena)
    private var matchers: [BackendPathInterpretation.RawValue: RouteMatcher] = [:]
    private let providers: [AuthProvider]
    private let arena = MemoryArena()

    init(_ routes: [Route], rateLimits: [RateLimit], providers: [AuthProvider]) {
        self.routes = routes
        self.providers = providers
        readsHeaders = routes.contains { !$0.match.headers.isEmpty }
        hasCORS = routes.flatMap { repeatElement($0.behavior.cors != nil, count: $0.paths.count) }
        access = RouteFileAccess(routes, rateLimits: rateLimits)
    }

    func matcher(as interpretation: BackendPathInterpretation) -> RouteMatcher {
        let effective = interpretation.isEmpty ? [] : interpretation.intersection(interpretations.routeTransformations)
        let matcher =
            matchers[effective.rawValue] ?? RouteMatcher(routes, providers: providers, as: effective, in: arena)
        matchers[effective.rawValue] = matcher
        return matcher
    }
}
