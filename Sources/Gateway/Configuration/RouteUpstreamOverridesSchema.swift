import Posix

extension Schema where Value == RouteUpstreamOverrides.Timeouts {
    static let routeTimeouts = object(
        wait("connect", upTo: .seconds(60)), wait("response", upTo: .seconds(3600)),
        wait("idle", upTo: .seconds(3600)), wait("total", upTo: .seconds(86_400)),
        make: Value.init)

    private static func wait(_ key: String, upTo longest: Nanoseconds) -> SchemaField<Nanoseconds?> {
        .optional(
            key, Schema<Nanoseconds>.duration(from: .milliseconds(10), to: longest),
            "Overrides the upstream's key of the same name. Default: the upstream's value.")
    }
}

extension Schema where Value == RouteUpstreamOverrides.Retries {
    static let routeRetryPolicy = object(
        .optional("statuses", Schema<ServerErrorStatusSet>.failureStatuses, same),
        .optional("grpcStatuses", Schema<GRPCStatusSet>.callStatuses, same).since(.second),
        pause("tryTimeout", from: .milliseconds(10), to: .seconds(3600)),
        pause("backoff", from: .zero, to: .seconds(10)),
        pause("maximumBackoff", from: .zero, to: .seconds(60)),
        pause("hedgeDelay", from: .zero, to: .seconds(60)),
        pause("waitForBackend", from: .zero, to: .seconds(60)).since(.second),
        make: Value.init)

    private static let same = "Overrides the upstream's key of the same name. Default: the upstream's value."

    private static func pause(_ key: String, from least: Nanoseconds, to longest: Nanoseconds) -> SchemaField<Nanoseconds?> {
        .optional(key, Schema<Nanoseconds>.duration(from: least, to: longest), same)
    }
}

extension GatewayConfiguration {
    /// Whether no upstream or route combines sticky sessions, which pin a request to one backend, with hedging, which
    /// sends it to two.
    var isHedgingWithoutStickiness: Bool {
        let sticky = Dictionary(
            uniqueKeysWithValues: upstreams.lazy.filter { $0.sticky != nil }.map { ($0.name, $0.retry) })
        return !sticky.values.contains(where: \.isHedging)
            && !routes.contains { route in
                route.upstreams.contains { sticky[$0]?.overridden(by: route.policy.retry).isHedging ?? false }
            }
    }

    /// Whether `backoff` is at most `maximumBackoff` for every route, once the route's overrides are applied to its
    /// upstreams.
    var haveRoutesGrowingPauses: Bool {
        let retries = Dictionary(uniqueKeysWithValues: upstreams.map { ($0.name, $0.retry) })
        return routes.allSatisfy { route in
            route.upstreams.allSatisfy { name in
                guard let policy = retries[name]?.overridden(by: route.policy.retry) else { return true }
                return policy.backoff <= policy.maximumBackoff
            }
        }
    }
}
