import HTTP
import Model
import Posix

extension SchemaField where Value == [Upstream] {
    static var upstreams: SchemaField {
        .optional(
            "upstreams", .array(of: .upstream, count: 0...GatewayConfiguration.Limit.upstreams), default: [],
            parts: .allowed,
            "Groups of backends that serve the same requests."
        ).definingNames
    }
}

extension Schema where Value == Upstream {
    fileprivate static let upstream = tagged("algorithm", default: BalancingAlgorithm.roundRobin) { algorithm in
        switch algorithm {
        case .weighted: upstream(of: .explicitlyWeightedBackend)
        case .roundRobin, .random, .leastConnections, .leastRequestP2C, .peakEWMA, .ipHash: upstream(of: .backend)
        case .failover: upstream(of: .backend).warningAboutFailover
        }
    }.withKubernetesDefaults

    private static let algorithmDescription =
        "Load balancing algorithm. \"weighted\" is \"round-robin\" with a required weight for each backend. "
        + "\"failover\" uses one backend at a time."

    private static func upstream(of backend: Schema<BackendEntry>) -> Schema {
        let common = SchemaFieldGroup<Upstream>(
            .required(
                "name", .name.distinct(), parts: .allowed,
                "Name of the upstream, used in routes, commands and messages."),
            .optional(
                "algorithm", Schema<BalancingAlgorithm>.choice, default: BalancingAlgorithm.roundRobin, parts: .allowed,
                algorithmDescription),
            .required(
                "backends", .array(of: backend, count: 0...GatewayConfiguration.Limit.backendsPerUpstream),
                parts: .within([.backends]),
                "Servers of this upstream, by address, DNS name or Kubernetes Service. More can register through the "
                    + "admin API."),
            .optional(
                "health", .healthCheck, default: .standard, parts: .allowed,
                "Active health checks. A string is the path of an HTTP check."),
            .optional(
                "timeouts", .upstreamTimeouts, default: .standard, parts: .allowed,
                "Timeouts for requests to the backends."),
            .optional(
                "retries", .integer(0...10), default: Upstream.defaultRetries, parts: .allowed,
                "Maximum number of times a failed request is retried."),
            .optional(
                "retryPolicy", .retryPolicy, default: .standard, parts: .allowed,
                "When and how often requests are retried."),
            .optional(
                "ejection", .ejection, default: .standard, parts: .allowed,
                "Outlier detection: when to temporarily eject a backend that fails requests."),
            .optional(
                "limits", .loadLimits, default: .standard, parts: .allowed, "Limits on concurrent and queued requests."),
            .closeConnectionsAfter, .slowStart, .sticky, .scaling,
            .optional(
                "proxyProtocol", Schema<ProxyHeaderVersion>.choice, parts: .allowed,
                "Send a PROXY header with the client's address to the backends. Each request then uses a new "
                    + "connection. Default: off."),
            .upstreamTLS,
            SchemaField.optional(
                "protocol", Schema<BackendProtocol>.choice,
                default: BackendProtocol.http1, parts: .allowed,
                "Protocol of the backends. \"http2\" multiplexes requests and is required for gRPC. "
                    + "\"auto\": HTTP/2 if the backend selects it through ALPN, otherwise HTTP/1.1. \"fastcgi\" is for PHP."
            ),
            .backendHTTP2, .sourceAddress, .kerberosPerRequest,
            make: Upstream.init
        )
        return object(of: common, FastCGISettings.group) { (upstream: Upstream, fastCGI: FastCGISettings) in
            var upstream = upstream
            upstream.fastCGI = fastCGI
            return upstream
        }.withFastCGIRules.rule(
            at: "health", { $0.health?.port == nil || !$0.backends.contains(where: \.address.isUnix) },
            message: "a Unix socket has no other port to check", hint: "remove health.port"
        ).rule(
            at: "protocol", { !$0.version.allowsHTTP2 || $0.proxyProtocol == nil },
            message: "requests of several clients cannot share a connection with a PROXY header",
            hint: "use \"http1\", or remove proxyProtocol"
        ).warning(
            unless: { $0.sourceAddress == .node || $0.tls == nil },
            message: "tunnels to this upstream do not survive a failover despite sourceAddress, because it uses tls",
            hint: "let client and backend speak TLS with each other, or remove sourceAddress"
        ).warning(
            unless: { $0.sourceAddress == .node || $0.version != .http2 },
            message: "sourceAddress has no effect on WebSockets, because this upstream uses HTTP/2",
            hint: "set protocol to \"http1\" or \"auto\", or remove sourceAddress"
        ).warning(
            unless: { $0.http2 == .standard || $0.version == .http2 || $0.version == .auto && $0.tls != nil },
            message: "http2 has no effect, because this upstream uses HTTP/1.1",
            hint: "set protocol to \"http2\", or remove http2")
    }
}

extension SchemaField where Value == TunnelSourceAddress {
    fileprivate static var sourceAddress: SchemaField {
        SchemaField.optional(
            "sourceAddress", .choice, default: TunnelSourceAddress.node, parts: .allowed,
            "Address from which TCP connections and WebSockets reach the backends. \"virtual\": the virtual address "
                + "that the client used, so that they survive a failover. Backends must admit both."
        )
    }
}

extension SchemaField where Value == Bool {
    fileprivate static var kerberosPerRequest: SchemaField {
        SchemaField.optional(
            "kerberosPerRequest", .boolean, default: false, parts: .allowed,
            "Let requests with Kerberos tickets share backend connections with other clients. Unsafe if a backend "
                + "remembers who has signed in on a connection, as IIS does."
        )
    }
}

extension Schema where Value == UpstreamTimeouts {
    fileprivate static let upstreamTimeouts = object(
        connect,
        timeoutField(
            "response", default: Value.standard.response,
            "Timeout for the response headers, measured from the end of the request."),
        timeoutField(
            "idle", default: Value.standard.idle,
            "Maximum time without data while a request or response body is transferred."),
        keepAlive,
        total,
        make: { connect, response, idle, keepAlive, total in
            UpstreamTimeouts(connect: connect, response: response, idle: idle, keepAlive: keepAlive, total: total)
        })

    private static var connect: SchemaField<Nanoseconds> {
        .optional(
            "connect", .longTimeout(), default: Value.standard.connect, parts: .allowed,
            "Timeout for connecting, including the TLS handshake.")
    }

    private static var keepAlive: SchemaField<Nanoseconds> {
        .optional(
            "keepAlive", .longTimeout(from: .zero), default: Value.standard.keepAlive,
            parts: .allowed,
            "How long an idle backend connection stays open. Set it below the backend's own idle timeout. "
                + "\"0s\": do not reuse connections.")
    }

    private static var total: SchemaField<Nanoseconds?> {
        .optional(
            "total", Schema<Nanoseconds>.longTimeout(), parts: .allowed,
            "Timeout for the whole request, including retries. Default: no limit.")
    }

    private static func timeoutField(
        _ key: String, default defaultValue: Nanoseconds, _ documentation: String
    ) -> SchemaField<Nanoseconds> {
        .optional(
            key, .longTimeout(), default: defaultValue, parts: .allowed, documentation)
    }
}
