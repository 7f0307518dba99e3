import HTTP
import Model
import Posix
import VirtualIPModel

/// The schema of the gateway file (the cluster-wide configuration): its keys with their ranges, defaults and
/// documentation.
extension GatewayConfiguration {
    /// Parses and validates a gateway file, throwing all of its problems at once.
    package static func read(_ bytes: [UInt8], file: String) throws(ConfigurationProblems) -> GatewayConfiguration {
        try schema.read(bytes, file: file)
    }

    /// Parses and validates a gateway file, and also returns its warnings and the feature level that nodes must support
    /// to read it.
    package static func load(
        _ bytes: [UInt8], file: String, as origin: LoadedConfiguration<GatewayConfiguration>.Origin
    ) throws(ConfigurationProblems) -> LoadedConfiguration<GatewayConfiguration> {
        try schema.load(bytes, file: file, as: origin)
    }

    package static let schema = Schema<GatewayConfiguration>.object(
        .virtualAddresses,
        .optional(
            "spreadVirtualAddresses", .boolean, default: false, parts: .refused,
            "Distribute the virtual addresses across the nodes so that each carries traffic. Each address is still "
                + "held by one node at a time. If a node fails, the leader takes over its addresses."),
        .withoutQuorum, .pauseTolerance, .anycast,
        .listeners,
        .acme, .certificatesShorthand, .rateLimits, .authProviders, .policies, .routeDefaults,
        .optional(
            "routes", .routes, default: [], parts: .allowed,
            "Rules that match requests and say how to serve them. The most specific route wins. Required if a "
                + "listener serves HTTP."),
        .upstreams,
        .optional(
            "clients", .clientPolicy, default: .standard, parts: .refused,
            "Limits and timeouts for clients, and trusted proxies."),
        .optional(
            "tracing", .tracing, default: TracingSection(), parts: .refused,
            "Request IDs, W3C Trace Context and the export of spans."),
        .notifications, .parts,
        make: {
            addresses, spreads, withoutQuorum, pauseTolerance, isAnycast, listeners, _, _, limits, providers, _,
            defaults, routes, upstreams, clients, tracing, notifications, grants in
            let needs = addresses.flatMap(\.rule.needs)
            var gateway = GatewayConfiguration(
                virtualAddresses: addresses.map(\.address), spreadsAddresses: spreads, listeners: listeners,
                routes: routes,
                upstreams: upstreams.withDistinctStickyCookies
                    + GatewayConfiguration.upstreams(namedByAddressIn: routes, listeners, needs: needs),
                clients: clients,
                tracing: tracing.policy, rateLimits: limits, authProviders: providers)
            for entry in addresses where entry.rule != AddressRule() {
                gateway.addressRules[entry.address] = entry.rule
            }
            for entry in addresses where entry.network != AddressNetwork() {
                gateway.addressNetworks[entry.address] = entry.network
            }
            gateway.withoutQuorum = withoutQuorum
            gateway.pauseTolerance = pauseTolerance
            gateway.isAnycast = isAnycast
            gateway.partGrants = grants
            gateway.traceExport = tracing.export
            gateway.notifications = notifications
            gateway.unmatchedBehavior = defaults.behavior.forUnmatchedRequests
            return gateway
        }
    ).withForwardingRules.preprocessed(TCPForwardingSchema.resolve).preprocessed(BackendURLs.resolve).preprocessed(
        RouteInheritance.resolve
    ).preprocessed(HTTPSShorthand.resolve).rule(
        at: "spreadVirtualAddresses", { !$0.spreadsAddresses || $0.virtualAddresses.count > 1 },
        message: "needs at least two virtual addresses", hint: "add addresses, or remove it"
    ).rule(
        at: "withoutQuorum", { $0.withoutQuorum == .release || !$0.virtualAddresses.isEmpty },
        message: "there is no virtual address to hold", hint: "add virtualAddresses, or remove it"
    ).rule(
        at: "pauseTolerance", { !$0.hasCustomPauseTolerance || !$0.virtualAddresses.isEmpty && !$0.isAnycast },
        message: "applies only to virtual addresses without anycast", hint: "remove it"
    ).warning(
        unless: \.hasVirtualSourceForItsBackends,
        message: "an upstream has sourceAddress \"virtual\", but no virtual address can connect to one of its backends",
        hint: "add a virtual address of the backends' IP version; loopback addresses and Unix sockets cannot be reached"
    ).rule(
        at: "listeners",
        { gateway in
            gateway.listeners.allSatisfy { listener in
                !gateway.listeners.contains {
                    $0.name == listener.redirectTo && $0.tls == nil && $0.forwarding?.isPassthrough != true
                }
            }
        }, message: "redirectTo names a listener that has no tls", hint: "use the name of a listener with tls"
    ).notingEmptyAddressList.withListenerRules.withAddressRules.withAnycastRules.withRoutingRules
        .countingUsesOfProviders
}

extension Schema where Value == GatewayConfiguration {
    fileprivate var notingEmptyAddressList: Schema {
        Schema(shape, write: write) { node, reader in
            var gateway = read(node, &reader)
            gateway?.declaresNoAddresses = node["virtualAddresses"]?.elements?.isEmpty == true
            return gateway
        }
    }

    fileprivate var countingUsesOfProviders: Schema {
        Schema(shape, write: write) { node, reader in
            guard let gateway = read(node, &reader) else { return nil }
            for (index, provider) in gateway.authProviders.enumerated() {
                reader.countUses(ofSettingAt: "authProviders[\(index)]") {
                    gateway.routes.count { route in route.behavior.auth.contains(.provider(provider.name)) }
                }
            }
            return gateway
        }
    }

    /// The schema with the rules about routes and upstreams, which hold for the main file and for parts.
    var withRoutingRules: Schema {
        checkingReplacedHeaders.withScriptRules.withholdingPrivateKeys.rule(
            at: "routes", { $0.isEveryRouteBackoffWithinMaximum },
            message: "a route's backoff is longer than maximumBackoff (one of them comes from its upstream)",
            hint: "lower backoff, or raise maximumBackoff"
        ).rule(
            at: "routes", { $0.upstreams.count <= Value.Limit.upstreams },
            message: "there are more than \(Value.Limit.upstreams) upstreams, including the backends that routes "
                + "name by address",
            hint: "put similar backends into one upstream"
        ).rule(
            at: "upstreams", { $0.upstreams.reduce(0) { $0 + $1.names.count } <= GatewayLimits.dnsNames },
            message: "there are more than \(GatewayLimits.dnsNames) DNS names",
            hint: "use one name for similar backends"
        ).rule(
            at: "upstreams", { $0.upstreams.flatMap(\.kubernetes).count <= GatewayLimits.kubernetesServices },
            message: "there are more than \(GatewayLimits.kubernetesServices) Kubernetes Services",
            hint: "let routes share upstreams"
        ).rule(
            as: .invalidUnlessStored, at: "upstreams",
            { $0.upstreams.reduce(0) { $0 + $1.backends.count } <= GatewayLimits.backends },
            message: "there are more than \(GatewayLimits.backends) backends, which a cluster cannot store",
            hint: "let routes share upstreams"
        ).rule(
            at: "routes", \.neverMirrorsWithProxyProtocol, message: "a route mirrors to an upstream with proxyProtocol",
            hint: "mirror to an upstream without it"
        ).rule(
            at: "routes", \.hasNoRouteOnForwardingListener, message: "a route names a listener that forwards TCP",
            hint: "name only listeners without forwardTo"
        ).rule(
            at: "routes", \.neverEditsRequestIDHeader, message: "a route changes the request ID header",
            hint: "configure the header in tracing instead"
        ).rule(
            at: "routes", { !$0.hasConcurrencyLimits(moreThan: GatewayLimits.concurrencyLimitsPerRequest) },
            message:
                "a route has more than \(GatewayLimits.concurrencyLimitsPerRequest) rate limits that set concurrent",
            hint: "remove some, or list the consumers of one in exceptConsumers of another"
        ).rule(
            at: "routes", \.hasAtMostOneSignInProviderPerRoute,
            message: "a route has several auth providers of the type \"forward\" or \"oidc\"",
            hint: "keep only one of them"
        ).rule(
            at: "routes", \.restrictsSignInRoutes,
            message: "a route with an \"oidc\" provider would admit everybody who has an account with the issuer",
            hint: "set consumers on the route, or claims or allowAnyUser: true on the provider"
        ).rule(
            at: "upstreams", { !$0.isAnycast || $0.upstreams.allSatisfy { $0.sourceAddress == .node } },
            message:
                "sourceAddress \"virtual\" cannot be combined with anycast, which sends the backend's packets to any node",
            hint: "remove sourceAddress"
        ).rule(
            at: "upstreams", \.neverCombinesHedgingWithSticky,
            message: "hedgeDelay and sticky cannot be combined", hint: "remove one of them"
        ).rule(
            as: .unsafeSetting, at: "routes", \.restrictsSignInRoutesBeyondEmail,
            message:
                "a route with an \"oidc\" provider has no rule but email_verified, iss or aud, which nearly every account meets",
            hint: "set consumers on the route, or another claim or allowAnyUser: true on the provider"
        ).warning(
            unless: \.authenticatesForItsPlans,
            message: "a rate limit lists consumers, but none of its routes authenticates clients",
            hint: "add auth to the routes"
        ).checkingGroups.warning(
            unless: \.hasDistinctStickyCookies,
            message:
                "several sticky upstreams have the same cookie, so a browser that uses two of them loses its backends",
            hint: "give each its own sticky.cookie, or use the default")
    }
}

extension SchemaField where Value == ACMESettings? {
    /// The gateway file's top-level `acme` key, a shorthand for HTTP and HTTPS listeners with ACME certificates.
    /// `HTTPSShorthand` expands it before the schema reads the file.
    fileprivate static var acme: SchemaField {
        .optional(
            "acme", .acmeSettings, parts: .refused,
            "Serve HTTPS with ACME certificates: adds the listener https on port 443, and redirects port 80 to it. "
                + "Beside listeners, it redirects only the hosts that have a certificate. Takes the same keys as a "
                + "listener's tls.acme."
        ).documentedElsewhere.example("{ email: \"ops@example.org\" }")
    }
}

extension SchemaField where Value == [String] {
    static var policies: SchemaField {
        .optional(
            "policies",
            .array(of: InheritableRouteSettings.policySchema, count: 0...GatewayConfiguration.Limit.policies),
            default: [], parts: .allowed,
            "Named sets of route settings that routes can share. Each has a name and any of "
                + InheritableRouteSettings.keyList + "."
        ).definingNames.documentedElsewhere.example("[{ name: \"api\", cors: true, retries: 0 }]")
    }
}

extension SchemaField where Value == InheritableRouteSettings {
    fileprivate static var routeDefaults: SchemaField {
        .optional(
            "routeDefaults", InheritableRouteSettings.defaultsSchema, default: .none, parts: .refused,
            "Default settings for all routes. Takes the same keys as a policy, except name."
        ).documentedElsewhere.example("{ securityHeaders: true }")
    }
}
