import Posix

/// The schema of the gateway file: its keys with their ranges, defaults and documentation.
extension GatewayConfiguration {
    /// Parses and validates a gateway file, throwing all of its problems at once.
    package static func read(_ bytes: [UInt8], file: String) throws(ConfigurationProblems) -> GatewayConfiguration {
        try schema.read(bytes, file: file)
    }

    /// Parses and validates a gateway file, and also returns its warnings and the feature level that it requires.
    package static func reading(
        _ bytes: [UInt8], file: String, of age: LoadedConfiguration<GatewayConfiguration>.Origin
    ) throws(ConfigurationProblems) -> LoadedConfiguration<GatewayConfiguration> {
        try schema.reading(bytes, file: file, of: age)
    }

    package static let schema = Schema<GatewayConfiguration>.object(
        .optional(
            "virtualAddresses", .array(of: .virtualAddress, count: 0...Limit.virtualAddresses), default: [],
            "Virtual IP addresses of the cluster. The leader holds them; if it fails, another node takes them over."),
        .optional(
            "spreadVirtualAddresses", .boolean, default: false,
            "Distribute the virtual addresses across the nodes so that each carries traffic. Each address is still "
                + "held by one node at a time. If a node fails, the leader takes over its addresses."),
        .required(
            "listeners", .array(of: .listener, count: 1...Limit.listeners),
            "Ports that serve clients, on the virtual addresses and on each node's own addresses."),
        .acme, .rateLimits, .authProviders, .policies, .routeDefaults,
        .required(
            "routes", .routes,
            "Rules that match requests and say how to serve them. The most specific route wins, in any order."),
        .upstreams,
        .optional(
            "clients", .clientPolicy, default: .standard, "Limits and timeouts for clients, and trusted proxies."),
        .optional(
            "tracing", .tracing, default: .standard,
            "Request IDs and W3C Trace Context."),
        make: { addresses, spreads, listeners, _, limits, providers, _, _, routes, upstreams, clients, tracing in
            GatewayConfiguration(
                virtualAddresses: addresses, spreadsAddresses: spreads, listeners: listeners, routes: routes,
                upstreams: upstreams + GatewayConfiguration.upstreams(namedByAddressIn: routes), clients: clients,
                tracing: tracing, rateLimits: limits, authProviders: providers)
        }
    ).prepared(RouteInheritance.resolve).prepared(StandardListeners.resolve).rule(
        at: "spreadVirtualAddresses", { !$0.spreadsAddresses || $0.virtualAddresses.count > 1 },
        wrong: "needs at least two virtual addresses", right: "add addresses, or remove it"
    ).rule(
        at: "listeners",
        { gateway in
            gateway.listeners.allSatisfy { listener in
                !gateway.listeners.contains { $0.name == listener.redirectTo && $0.tls == nil }
            }
        }, wrong: "redirectTo names a listener that has no tls", right: "use the name of a listener with tls"
    ).rule(
        at: "routes", { $0.haveRoutesGrowingPauses },
        wrong: "a route's backoff is longer than maximumBackoff (one of them comes from its upstream)",
        right: "lower backoff, or raise maximumBackoff"
    ).rule(
        at: "routes", { $0.upstreams.count <= Limit.upstreams },
        wrong: "there are more than \(Limit.upstreams) upstreams, including the backends that routes name by address",
        right: "put similar backends into one upstream"
    ).rule(
        at: "upstreams", { $0.upstreams.reduce(0) { $0 + $1.names.count } <= ResolvedBackends.Limit.names },
        wrong: "there are more than \(ResolvedBackends.Limit.names) DNS names",
        right: "use one name for similar backends"
    ).rule(
        since: .third, at: "upstreams", { $0.upstreams.reduce(0) { $0 + $1.backends.count } <= ClusterCommand.Limit.backends },
        wrong: "there are more than \(ClusterCommand.Limit.backends) backends, which a cluster cannot store",
        right: "let routes share upstreams"
    ).rule(
        at: "routes", \.haveMirrorsNoProxyHeader, wrong: "a route mirrors to an upstream with proxyProtocol",
        right: "mirror to an upstream without it"
    ).rule(
        at: "routes", \.leaveRoutesTheRequestID, wrong: "a route changes the request ID header",
        right: "configure the header in tracing instead"
    ).rule(
        at: "routes", \.haveRoutesOneConcurrentLimit, wrong: "a route has several rate limits that set concurrent",
        right: "keep only one of them"
    ).rule(
        at: "routes", \.haveRoutesOneForwardProvider,
        wrong: "a route has several auth providers of the type \"forward\"",
        right: "keep only one of them"
    ).rule(
        at: "upstreams", \.isHedgingWithoutStickiness,
        wrong: "hedgeDelay and sticky cannot be combined", right: "remove one of them")
}

extension Schema where Value == IPAddress {
    fileprivate static var virtualAddress: Schema {
        ipAddress.distinct().rule(
            { !$0.isUnspecified && !$0.isMulticast },
            wrong: "not a unicast address", right: "use an unused unicast address on the nodes' network")
    }
}

extension Schema where Value == Listener {
    fileprivate static let listener = object(
        .required("name", .name.distinct(), "Name of the listener, used in routes, node files and messages."),
        .required("port", .port.distinct(), "TCP port of the listener."),
        .optional("tls", .listenerTLS, "Serve HTTPS. Default: plain HTTP."),
        .optional(
            "redirectTo", .name.reference(to: "listeners[].name", "listener"),
            "Redirect every request to HTTPS (status 308) on the listener with this name, which must have tls."),
        .optional(
            "proxyProtocolFrom", .array(of: .proxyNetwork, count: 0...ClientPolicy.maximumTrustedProxies), default: [],
            "Networks of load balancers that send a PROXY header (version 1 or 2) with the client's address. "
                + "Connections from other addresses are reset. Default: no PROXY protocol."),
        .optional(
            "http2", .boolean,
            "Serve HTTP/2. With tls it is negotiated by ALPN; without tls, clients need prior knowledge (h2c). "
                + "Default: true with tls, otherwise false."
        ).since(.second),
        make: Listener.init
    ).rule(
        at: "redirectTo", { $0.tls == nil || $0.redirectTo == nil },
        wrong: "a listener with tls cannot redirect", right: "use it on a listener without tls")
}

extension SchemaField where Value == ACMESettings? {
    /// The top-level `acme` shorthand. `StandardListeners` replaces it with listeners before the schema reads the file.
    fileprivate static var acme: SchemaField {
        .optional(
            "acme", .acmeSettings,
            "Shorthand that replaces listeners: serve HTTPS on port 443 with ACME certificates, and redirect "
                + "port 80 to it. Takes the same keys as a listener's tls.acme."
        ).since(.second).explainedElsewhere.example("{ email: \"ops@example.org\" }")
    }
}

extension SchemaField where Value == [String] {
    fileprivate static var policies: SchemaField {
        .optional(
            "policies", .array(of: RouteSettings.policySchema, count: 0...GatewayConfiguration.Limit.policies),
            default: [],
            "Named sets of route settings that routes can share. Each has a name and any of "
                + RouteSettings.keys + "."
        ).since(.second).definingNames.explainedElsewhere.example("[{ name: \"api\", cors: true, retries: 0 }]")
    }
}

extension SchemaField where Value == RouteSettings {
    fileprivate static var routeDefaults: SchemaField {
        .optional(
            "routeDefaults", RouteSettings.defaultsSchema, default: .none,
            "Default settings for all routes. Takes the same keys as a policy, except name."
        ).since(.second).explainedElsewhere.example("{ securityHeaders: true }")
    }
}
