import Model
import Posix

extension Schema where Value == RouteUpstreamOverrides.Timeouts {
    static let routeTimeouts = object(
        timeoutField("connect", .longTimeout()),
        timeoutField("response", .longTimeout()),
        timeoutField("idle", .longTimeout()),
        timeoutField("total", .longTimeout()),
        upload,
        make: Value.init)

    private static var upload: SchemaField<Nanoseconds?> {
        .optional(
            "upload", Schema<Nanoseconds>.duration(from: .milliseconds(10), to: .seconds(7 * 86_400)), parts: .allowed,
            "How long a client may pause in a request body, without a minimum rate. Default: clients.timeouts applies."
        )
    }

    private static func timeoutField(_ key: String, _ schema: Schema<Nanoseconds>) -> SchemaField<Nanoseconds?> {
        .optional(
            key, schema, parts: .allowed,
            "Overrides the upstream's key of the same name. Default: the upstream's value.")
    }
}

extension Schema where Value == RouteUpstreamOverrides.Retries {
    static let routeRetryPolicy = object(
        .optional("statuses", Schema<ServerErrorStatusSet>.failureStatuses, parts: .allowed, overrideDocumentation),
        .optional("grpcStatuses", Schema<GRPCStatusSet>.grpcStatuses, parts: .allowed, overrideDocumentation),
        .optional(
            "tryTimeout", Schema<Nanoseconds>.longTimeout(), parts: .allowed,
            overrideDocumentation),
        durationField("backoff", from: .zero, to: .seconds(10)),
        durationField("maximumBackoff", from: .zero, to: .seconds(60)),
        durationField("hedgeDelay", from: .zero, to: .seconds(60)),
        durationField("waitForBackend", from: .zero, to: .seconds(60)),
        make: Value.init)

    private static let overrideDocumentation =
        "Overrides the upstream's key of the same name. Default: the upstream's value."

    private static func durationField(_ key: String, from minimum: Nanoseconds, to maximum: Nanoseconds) -> SchemaField<
        Nanoseconds?
    > {
        .optional(key, Schema<Nanoseconds>.duration(from: minimum, to: maximum), parts: .allowed, overrideDocumentation)
    }
}

extension GatewayConfiguration {
    /// Whether no upstream or route combines sticky sessions, which pin a request to one backend, with hedging, which
    /// sends it to two.
    var neverCombinesHedgingWithSticky: Bool {
        let sticky = Dictionary(upstreams.lazy.filter { $0.sticky != nil }.map { ($0.name, $0.retry) }) { first, _ in
            first
        }
        return !sticky.values.contains(where: \.isHedging)
            && !routes.contains { route in
                route.upstreams.contains { sticky[$0]?.overridden(by: route.policy.retry).isHedging ?? false }
            }
    }

    /// Whether `backoff` is at most `maximumBackoff` for every route, once the route's overrides are applied to its
    /// upstreams.
    var isEveryRouteBackoffWithinMaximum: Bool {
        let retries = Dictionary(upstreams.map { ($0.name, $0.retry) }) { first, _ in first }
        return routes.allSatisfy { route in
            route.upstreams.allSatisfy { name in
                guard let policy = retries[name]?.overridden(by: route.policy.retry) else { return true }
                return policy.backoff <= policy.maximumBackoff
            }
        }
    }
}
