import HTTP
import Model
import Posix

/// The route settings that policies and `routeDefaults` can also supply: everything except request matching and the
/// action.
struct InheritableRouteSettings: Sendable {
    var policy: RouteUpstreamOverrides
    var behavior: RouteBehavior

    static let group = SchemaFieldGroup(
        timeouts, retries, retryPolicy, rewrite, requestHeaders, responseHeaders, securityHeaders, allow, deny, cors,
        errors, limits, accessLog, mirror, rateLimits, auth, consumers, compression, cache, buffering, pathReadings,
        clientSubjects,
        make: {
            timeouts, retries, retry, rewrite, request, response, security, allow, deny, cors, errors, bodyBytes, log,
            mirror, rateLimits, auth, consumers, compression, cache, buffering, pathReadings, subjects in
            var behavior = RouteBehavior(
                rewrite: rewrite, requestHeaders: request, responseHeaders: response, securityHeaders: security,
                allow: allow, deny: deny, cors: cors, errors: errors, bodyBytes: bodyBytes, accessLog: log != nil,
                mirror: mirror, rateLimits: rateLimits, auth: auth, consumers: consumers,
                compression: compression, cache: cache, buffering: buffering ?? .automatic, pathReadings: pathReadings)
            (behavior.hiddenQuery, behavior.clientSubjects) = (log ?? [], subjects)
            return InheritableRouteSettings(
                policy: RouteUpstreamOverrides(timeouts: timeouts, retries: retries, retry: retry), behavior: behavior)
        })

    /// The route keys that only apply to requests that are proxied to a backend.
    static let backendOnlyKeys: Set = [
        "timeouts", "retries", "retryPolicy", "rewrite", "requestHeaders", "mirror", "buffering", "pathReadings",
    ]

    static let policySchema = Schema.object(
        of: SchemaFieldGroup(name, make: { $0 }), group
    ) { (name: String, _: InheritableRouteSettings) in name }.withPathParameters { $1.allParameters }

    static let defaultsSchema = Schema.object(of: group).withPathParameters { $1.allParameters }

    /// The maximum number of policies (named sets of shared route settings) that one route can list.
    static let maximumPolicies = 16

    /// The route keys that a shared policy can set, as a comma-separated list for the configuration reference.
    static let keyList = group.fields.map(\.key).joined(separator: ", ")

    static let none = InheritableRouteSettings(policy: .none, behavior: .none)

    private static var name: SchemaField<String> {
        .required("name", .name.distinct(), parts: .allowed, "Name of the policy.").example("\"api\"")
    }
}

extension InheritableRouteSettings {
    private static var timeouts: SchemaField<RouteUpstreamOverrides.Timeouts> {
        .optional(
            "timeouts", .routeTimeouts, default: RouteUpstreamOverrides.Timeouts(), parts: .allowed,
            "Timeouts for this route. They override those of the upstream."
        ).example("{ response: \"5s\" }")
    }

    private static var retries: SchemaField<Int?> {
        .optional(
            "retries", Schema<Int>.integer(0...10), parts: .allowed,
            "Maximum number of retries for this route. Default: the upstream's value."
        ).example("0")
    }

    private static var retryPolicy: SchemaField<RouteUpstreamOverrides.Retries> {
        .optional(
            "retryPolicy", .routeRetryPolicy, default: RouteUpstreamOverrides.Retries(), parts: .allowed,
            "Retry policy for this route. Overrides the upstream's, except for its retry budget."
        ).example("{ statuses: [503] }")
    }

    private static var rewrite: SchemaField<RouteRewrite> {
        .optional(
            "rewrite", .rewrite, default: .none, parts: .allowed, "Change the path or host that the backends receive."
        ).example("\"/\"")
    }

    private static var requestHeaders: SchemaField<HeaderEdits> {
        .optional(
            "requestHeaders", .requestHeaders, default: .none, parts: .allowed, "Set, add or remove request headers."
        ).example("{ set: { \"X-Env\": \"prod\" }, remove: [\"X-Debug\"] }")
    }

    private static var responseHeaders: SchemaField<HeaderEdits> {
        .optional(
            "responseHeaders", .responseHeaders, default: .none, parts: .allowed, "Set, add or remove response headers."
        ).example("{ set: { \"Cache-Control\": \"no-store\" }, remove: [\"Server\"] }")
    }

    private static var securityHeaders: SchemaField<Bool> {
        .optional(
            "securityHeaders", .boolean, default: false, parts: .allowed,
            "Add X-Content-Type-Options, X-Frame-Options and Referrer-Policy, unless the backend sends them."
        ).example("true")
    }

    private static var allow: SchemaField<NetworkList> {
        .optional(
            "allow", .networkList, default: NetworkList.empty, parts: .allowed,
            "Client networks to allow. Other clients get 403. Default: all clients that deny does not match."
        ).withoutWrittenDefault.example("[\"10.0.0.0/8\"]")
    }

    private static var deny: SchemaField<NetworkList> {
        .optional(
            "deny", .networkList, default: NetworkList.empty, parts: .allowed,
            "Client networks to reject with 403. If allow and deny both match, the more specific network wins."
        ).example("[\"10.6.0.0/16\"]")
    }

    private static var cors: SchemaField<CORSPolicy?> {
        .optional(
            "cors", .cors, default: nil, parts: .allowed,
            "CORS policy. true: allow all origins, without credentials. false: leave CORS to the backends."
        ).example("{ origins: [\"https://shop.example.org\"] }")
    }

    private static var errors: SchemaField<[ErrorPage]> {
        .optional(
            "errors", .errorPages, default: [], parts: .allowed,
            "Custom error pages, keyed by status code or range. If several match, the narrowest range wins."
        ).example("{ \"500-599\": { body: \"<h1>Back soon</h1>\", type: \"text/html\" } }")
    }

    private static var limits: SchemaField<UInt64?> {
        .optional("limits", .routeLimits, default: nil, parts: .allowed, "Request limits for this route.").example(
            "{ bodyBytes: \"64MB\" }")
    }

    /// The value is nil if requests are not logged, and otherwise lists the hidden query parameters.
    private static var accessLog: SchemaField<[String]?> {
        let settings = Schema<[String]?>.object(
            .optional(
                "hideQuery", .array(of: Schema<String>.hiddenParameter.distinct(), count: 0...32), default: [],
                parts: .allowed,
                "Query parameters whose values are masked, also in the Referer, in `gwnode requests` and in traces."
            ).example("[\"api_key\"]"), make: { (names: [String]) -> [String]? in names })
        return .optional(
            "accessLog", settings.orBoolean { $0 ? [] : nil }, default: [], parts: .allowed,
            "Write this route's requests to the access log."
        ).example("false")
    }

    private static var clientSubjects: SchemaField<[SubjectPattern]> {
        .optional(
            "clientSubjects", .array(of: Schema<SubjectPattern>.subject.distinct(), count: 0...256), default: [],
            parts: .allowed,
            "Client certificates to allow. Each entry lists what one must have: attributes of its subject, alternative "
                + "names after URI:, DNS: or email:, and last the attributes of its issuer after issuer:. \"*\" allows "
                + "every verified one. Other clients get 403. Default: no certificate is needed."
        ).withoutWrittenDefault.example("[\"CN=backup\", \"OU=ops,O=Example\"]")
    }

    private static var auth: SchemaField<[AuthMethod]> {
        .optional(
            "auth", .array(of: .authMethod.distinct(), count: 0...GatewayLimits.authMethodsPerRoute), default: [],
            parts: .allowed,
            "Accepted authentication methods: \"key\" (API key), \"basic\" (name and password) or the name of an "
                + "auth provider. Clients that pass none of them get 401. Default: no authentication."
        ).example("[\"key\"]")
    }

    private static var consumers: SchemaField<[String]> {
        .optional(
            "consumers", .array(of: .allowedConsumer.distinct(), count: 0...100), default: [], parts: .allowed,
            "Consumers and groups that may use this route. Others get 403. Default: all consumers."
        ).withoutWrittenDefault.example("[\"mobile\", \"group:partners\"]")
    }

    private static var pathReadings: SchemaField<[PathInterpretationKind]> {
        .optional(
            "pathReadings",
            .array(
                of: Schema<PathInterpretationKind>.choice.distinct { $0.rawValue },
                count: 0...PathInterpretationKind.allCases.count),
            default: PathInterpretationKind.allCases, parts: .allowed,
            "How backends might interpret a path: %2F and %5C as slashes, or ignoring ;parameters, letter case, "
                + "a final %0A or the script in /index.php/path. A request gets 400 if, interpreted that way, it would reach access rules that "
                + "this route lacks. [] disables the check."
        ).example("[\"slashes\", \"parameters\"]")
    }

    private static var compression: SchemaField<CompressionPolicy?> {
        .optional(
            "compression", .compression, default: nil, parts: .allowed,
            "Compress responses for clients that accept it. true: text, JSON and similar types of 1 KiB or more."
        ).example("true")
    }

    private static var cache: SchemaField<CachePolicy?> {
        .optional(
            "cache", .cache, default: nil, parts: .allowed,
            "Cache responses that allow it. true: bodies of up to 1 MiB, for as long as Cache-Control permits."
        ).example("true")
    }

    private static var buffering: SchemaField<BufferingPolicy?> {
        .optional(
            "buffering", Schema<BufferingPolicy>.buffering, parts: .allowed,
            "Buffer bodies, so that slow clients do not occupy backends. true: requests and responses. Buffered "
                + "requests are limited to 100 MiB, unless the route sets limits.bodyBytes. "
                + "Default: only responses to slow clients, and forms and JSON of up to 1 MiB."
        ).example("true")
    }

    private static var rateLimits: SchemaField<[String]> {
        .optional(
            "rateLimits",
            Schema<[String]>.array(
                of: .name.reference(to: "rateLimits[].name", "rate limit").distinct(),
                count: 0...GatewayLimits.rateLimitsPerRoute
            ),
            default: [], parts: .within([.rateLimits]),
            "Names of the rate limits to apply. Requests that exceed any of them get 429."
        ).example("[\"per-client\"]")
    }

    private static var mirror: SchemaField<RouteMirror?> {
        .optional(
            "mirror", Schema<RouteMirror>.mirror, parts: .allowed,
            "Copy requests to another upstream. Its responses are discarded."
        ).example("{ upstream: \"shadow\", percent: 10 }")
    }
}

extension Schema where Value == [IPNetwork] {
    static var networks: Schema {
        array(of: .network.distinct(), count: 0...GatewayLimits.shortListNetworks).readOnce()
    }
}

extension Schema where Value == String {
    fileprivate static var hiddenParameter: Schema {
        let expected = "a parameter's name as it appears in URLs, such as \"api_key\""
        return text(expected) { text throws(SchemaValueError) in
            if 1...128 ~= text.utf8.count, text.utf8.allSatisfy({ 0x21...0x7e ~= $0 && !"&=#\"\\".utf8.contains($0) }) {
                return text
            }
            throw SchemaValueError(message: "\(quoted(text)) is not a parameter name", hint: "use \(expected)")
        }
    }
}

extension Schema where Value == SubjectPattern {
    fileprivate static var subject: Schema {
        let expected =
            "attributes of a subject, such as \"CN=backup\" or \"OU=ops,O=Example\", "
            + "a name such as \"DNS:*.example.org\" or \"URI:spiffe://example.org/*\", \"issuer:CN=Ops CA\", or \"*\""
        return text(expected) { text throws(SchemaValueError) in
            if text.utf8.count <= 1024, let pattern = SubjectPattern(text) { return pattern }
            throw SchemaValueError(
                message: "\(quoted(text)) is not a subject",
                hint: "use \(expected); `openssl x509 -noout -subject -nameopt RFC2253` prints a subject")
        }
    }
}

extension Schema where Value == UInt64? {
    fileprivate static let routeLimits = object(
        .optional(
            "bodyBytes", Schema<Int>.bodyLimit, parts: .allowed,
            "Maximum size of a request body. Larger requests get 413. Default: clients.limits.bodyBytes."
        ).example("\"64MB\""),
        make: { $0.map { UInt64($0) } })
}

extension Schema where Value == RouteMirror {
    fileprivate static let mirror = object(
        .required("upstream", .upstreamName, parts: .within([.upstreams, .backends]), "Upstream that gets the copies.")
            .example("\"shadow\""),
        .optional("percent", .integer(1...100), default: 100, parts: .allowed, "Percentage of requests to copy.")
            .example(
                "10"),
        make: RouteMirror.init)
}
