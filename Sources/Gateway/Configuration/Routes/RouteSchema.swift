import Model
import Posix

extension Schema where Value == Route {
    /// The schema of an element of `routes`, read after policies and defaults have been merged into it.
    static let route = object(
        of: selector, RouteActionSchema.group, splitCookie, policies, InheritableRouteSettings.group
    ) {
        (
            selector: RouteSelector, served: (action: RouteAction, filesFirst: RouteFiles?), cookie: String?,
            policies: [String],
            settings: InheritableRouteSettings
        )
        in
        var route = Route(
            name: selector.name, hosts: selector.hosts, paths: selector.paths, pathType: selector.pathType,
            match: selector.match,
            listeners: selector.listeners, everyHost: selector.everyHost, action: served.action,
            policy: settings.policy,
            behavior: settings.behavior)
        (route.isCaseSensitive, route.priority, route.splitCookie) = (
            selector.isCaseSensitive, selector.priority, cookie
        )
        (route.policyNames, route.precedesRedirects) = (policies, selector.precedesRedirect)
        if let files = served.filesFirst { route.filesFirst = files }
        return route
    }.withPathParameters { node, _ in node.pathParameters }.withInheritedDenyLists.warningAboutIneffectiveKeys.rule(
        at: "splitCookie", { $0.splitCookie == nil || $0.upstreams.count > 1 },
        message: "the route has no split", hint: "add split, or use sticky in the upstream to keep clients on a backend"
    ).rule(
        at: "requestHeaders", { !$0.behavior.cachesDerivedCredentials },
        message: "credentials come from a placeholder, so the cache would give one user's response to the others",
        hint: "set cache: false on this route"
    ).rule(
        at: "everyHost", { !$0.everyHost || $0.hosts == [.any] },
        message: "the route has its own host", hint: "remove host or everyHost"
    ).rule(
        at: "consumers", { $0.behavior.consumers.isEmpty || !$0.behavior.auth.isEmpty },
        message: "the route does not authenticate clients", hint: "add auth: [\"key\"]")

    /// A route's name and the keys that select which requests it matches.
    private struct RouteSelector: Sendable {
        var name: String?
        var hosts: [HostPattern]
        var paths: [String]
        var pathType: Route.PathType
        var match: RouteMatchConditions
        var listeners: [String]
        var everyHost: Bool
        var isCaseSensitive: Bool
        var priority: Int
        var precedesRedirect: Bool
    }

    /// The route's `policies` key. It is only validated here, because `RouteInheritance` has already merged the
    /// settings into the route.
    private static let policies = SchemaFieldGroup(
        SchemaField<[String]>.optional(
            "policies",
            .array(
                of: .name.distinct().reference(to: "policies[].name", "policy"),
                count: 0...InheritableRouteSettings.maximumPolicies),
            default: [], parts: .within([.policies]),
            "Names of policies whose settings apply to this route. The route's own settings take precedence."
        ).example("[\"api\"]"), make: { $0 })

    private static let selector = SchemaFieldGroup(
        name, host, path, pathType, caseSensitive, match, listeners, everyHost, priority, precedesRedirect,
        make: { name, hosts, paths, type, isCaseSensitive, match, listeners, everyHost, priority, precedesRedirect in
            let paths = type == .exact ? paths : paths.map(withoutTrailingSlash)
            return RouteSelector(
                name: name, hosts: hosts, paths: paths, pathType: type, match: match, listeners: listeners,
                everyHost: everyHost, isCaseSensitive: isCaseSensitive, priority: priority,
                precedesRedirect: precedesRedirect)
        })

    private static let splitCookie = SchemaFieldGroup(
        SchemaField<String?>.optional(
            "splitCookie", Schema<String>.name, parts: .allowed,
            "Name of a cookie that the gateway sets to keep each browser on one upstream of the split. "
                + "Default: clients are assigned by address."
        ).example("\"release\""), make: { $0 })

    private static var name: SchemaField<String?> {
        .optional(
            "name", Schema<String>.name.distinct(), parts: .allowed,
            "Name of the route, used in metrics, messages and commands."
        ).example("\"orders\"")
    }

    private static var host: SchemaField<[HostPattern]> {
        .optional(
            "host", .oneOrMore(.hostPattern, upTo: 100), default: [.any], parts: .within([.hosts]),
            "Host names to match. \"*.example.org\" matches all subdomains, and \"*\" matches any host. A route "
                + "for any host only gets requests that no route for their host matches, unless everyHost is set."
        ).example("[\"example.org\", \"*.example.org\"]")
    }

    private static var path: SchemaField<[String]> {
        .optional(
            "path", .oneOrMore(.pathPattern, upTo: 100), default: ["/"], parts: .within([.paths]),
            "Path prefixes to match, in whole segments: \"/api\" matches \"/api/users\" but not \"/apis\". "
                + "A segment such as `{id}` or `{id:[0-9]+}` is a parameter."
        ).required(unless: "host").example("[\"/api\", \"/v1\"]")
    }

    private static var pathType: SchemaField<Route.PathType> {
        .optional(
            "pathType", .choice, default: Route.PathType.prefix, parts: .allowed,
            "How path is matched. \"exact\" matches only the path itself and takes precedence over \"prefix\"."
        ).example("\"exact\"")
    }

    private static var match: SchemaField<RouteMatchConditions> {
        .optional(
            "match", .routeMatch, default: .all, parts: .allowed,
            "Additional conditions on the method, headers, query, path, cookies and client."
        ).example("{ methods: [\"POST\"], headers: { \"X-Beta\": \"1\" } }")
    }

    private static var listeners: SchemaField<[String]> {
        .optional(
            "listeners",
            .array(
                of: .name.distinct().reference(to: "listeners[].name", "listener"),
                count: 0...GatewayConfiguration.Limit.listeners), default: [], parts: .allowed,
            "Names of the listeners that this route applies to. Default: all listeners."
        ).example("[\"internal\"]")
    }

    private static var everyHost: SchemaField<Bool> {
        .optional(
            "everyHost", .boolean, default: false, parts: .refused,
            "Let a route without host compete with each host's own routes, so that the longer path wins."
        ).example("true")
    }

    private static var caseSensitive: SchemaField<Bool> {
        .optional(
            "caseSensitive", .boolean, default: true, parts: .allowed,
            "Whether the case of ASCII letters matters in path and its regular expressions."
        ).example("false")
    }

    private static var priority: SchemaField<Int> {
        .optional(
            "priority", .integer(-10_000...10_000), default: 0, parts: .allowed,
            "Among the routes that match a request, the highest priority wins, however specific the others are."
        ).example("10")
    }

    private static var precedesRedirect: SchemaField<Bool> {
        .optional(
            "precedesRedirect", .boolean, default: false, parts: .allowed,
            "Serve this route even on a listener with redirectTo, as certbot's challenges need it."
        ).example("true")
    }

    private static func withoutTrailingSlash(_ path: String) -> String {
        path.count > 1 && path.hasSuffix("/") ? String(path.dropLast()) : path
    }
}
