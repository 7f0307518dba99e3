/// A rule that matches requests and says how to serve them.
///
/// The route with the highest priority wins, and then the most specific one. An exact host beats the longest matching
/// wildcard, which beats any host. Paths are compared from the left: a literal segment beats a parameter, which beats the
/// end of a prefix. For the same path an exact route wins, then the one with the most conditions, then the first one.
package struct Route: Hashable, Sendable {
    /// How a route's paths are compared with the request path. The raw value is the keyword in the gateway file.
    package enum PathType: String, Hashable, Sendable, CaseIterable {
        /// Matches a prefix of whole segments: `/api` matches `/api` and `/api/users` but not `/apis`.
        case prefix
        case exact
    }

    /// The configured name of the route. If nil, `label` derives one from what the route matches.
    package var name: String?
    /// The hosts that the route matches. The list is never empty.
    package var hosts: [HostPattern]
    /// The paths that the route matches. The list is never empty. Each path starts with `/`, and only `/` itself and
    /// exact paths may end with one. `PathPattern` finds their parameters.
    package var paths: [String]
    package var pathType: PathType
    /// Whether the case of ASCII letters matters in `paths` and in the regular expressions for the path.
    package var isCaseSensitive = true
    package var priority = 0
    @Indirect package var match: RouteMatchConditions
    /// The names of the listeners that the route applies to. An empty list means all listeners.
    package var listeners: [String]
    /// Whether this catch-all route also competes with the routes of specific hosts. If false, it only gets requests
    /// that no route for their host matches.
    package var everyHost: Bool
    @Indirect package var action: RouteAction
    /// The files that a route with upstreams serves itself if they exist.
    @Indirect package var filesFirst: RouteFiles? = nil
    /// The `script` of each of the route's FastCGI upstreams, unless it is the default.
    package var frontControllers: [String] = []
    /// The PHP `script` of each of the route's FastCGI upstreams that leaves `SCRIPT_NAME` to the gateway.
    package var phpScripts: [String] = []
    /// The cookie by which a split assigns clients to upstreams, or nil to use their addresses.
    package var splitCookie: String?
    /// The route's overrides of its upstreams' timeouts and retries.
    @Indirect package var policy: RouteUpstreamOverrides
    @Indirect package var behavior: RouteBehavior
    /// Whether the route is served even on a listener that redirects all other requests with `redirectTo`.
    package var precedesRedirects = false
    /// Whether the route answers an ACME challenge at its only path, whatever other routes match.
    package var answersChallenge: Bool = false
    /// The part that defines the route, or nil for the main file.
    package var part: String?
    /// Whether the route's part has a grant, so that its backends must not affect other routes.
    package var isConfined = false
    /// The names of the policies whose settings the route has inherited.
    package var policyNames: [String] = []

    package init(
        name: String? = nil, hosts: [HostPattern] = [.any], paths: [String], pathType: PathType = .prefix,
        match: RouteMatchConditions = .all, listeners: [String] = [], everyHost: Bool = false, action: RouteAction,
        policy: RouteUpstreamOverrides = .none, behavior: RouteBehavior = .none
    ) {
        self.name = name
        self.hosts = hosts
        self.paths = paths
        self.pathType = pathType
        self.match = match
        self.listeners = listeners
        self.everyHost = everyHost
        self.action = action
        self.policy = policy
        self.behavior = behavior
    }

    /// Sends all requests for a host and a path prefix to an upstream.
    package init(host: HostPattern = .any, path: String, upstream: String, policy: RouteUpstreamOverrides = .none) {
        self.init(hosts: [host], paths: [path], action: .upstream(upstream), policy: policy)
    }

    /// The names of the upstreams that serve this route's requests, excluding an upstream that only gets mirrored
    /// copies.
    package var upstreams: [String] {
        switch action {
        case .upstream(let name): [name]
        case .split(let shares): shares.map(\.upstream)
        case .redirect, .respond, .files: []
        }
    }

    /// Whether the route passes requests to backends or files, and does not only answer them itself.
    package var servesContent: Bool { !upstreams.isEmpty || files != nil }

    package var upstreamsAndMirror: [String] { upstreams + (behavior.mirror.map { [$0.upstream] } ?? []) }

    /// Whether a route with `everyHost` keeps its requests from other parts. It does unless it is a mere fallback,
    /// which loses even to a host's route for `/`.
    package static func reservesRequests(priority: Int, coversAllPaths: Bool) -> Bool {
        priority > 0 || priority == 0 && !coversAllPaths
    }

    /// The route's name in metrics, logs and messages. It is unique within a configuration.
    package var label: String { part.map { PartName.qualified(labelInFile, in: $0) } ?? labelInFile }

    private var labelInFile: String {
        if let name { return name }
        var parts = [hosts[0].description, paths[0]]
        if pathType == .exact { parts.append("exact") }
        if !isCaseSensitive { parts.append("any-case") }
        if match != .all { parts.append(match.description) }
        if priority != 0 { parts.append("priority=\(priority)") }
        return (parts + listeners.map { "@\($0)" }).joined(separator: " ")
    }
}

/// A pattern for the `Host` values that a route matches. Names are lowercase and have no port.
package enum HostPattern: Hashable, Sendable, CustomStringConvertible {
    case any
    case exact(String)
    /// Matches names with one or more labels before the suffix, but not the suffix itself. `.wildcard("example.org")`
    /// is written `*.example.org`.
    case wildcard(String)

    /// Whether a grant of this pattern allows a route for `other`. A route that names a host takes that host's requests
    /// from the routes without one, so `.any` covers only itself.
    package func covers(_ other: HostPattern) -> Bool {
        switch (self, other) {
        case (.wildcard(let suffix), .exact(let name)): name.hasSuffix("." + suffix)
        case (.wildcard(let suffix), .wildcard(let name)): name == suffix || name.hasSuffix("." + suffix)
        case (.wildcard, .any), (.exact, _), (.any, _): self == other
        }
    }

    /// Whether the pattern matches every name that `other` matches.
    package func includes(_ other: HostPattern) -> Bool { self == .any || covers(other) }

    package var description: String {
        switch self {
        case .any: "*"
        case .exact(let name): name
        case .wildcard(let suffix): "*.\(suffix)"
        }
    }
}

extension RouteAction {
    package var shares: [WeightedUpstream]? {
        switch self {
        case .split(let shares): shares
        case .upstream, .redirect, .respond, .files: nil
        }
    }
}
