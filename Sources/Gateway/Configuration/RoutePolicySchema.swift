import Posix

extension Schema where Value == RoutePolicy.Timeouts {
    /// The `timeouts` object of a route.
    static let routeTimeouts = object(
        wait("connect", upTo: .seconds(60)), wait("response", upTo: .seconds(3600)),
        wait("idle", upTo: .seconds(3600)), wait("total", upTo: .seconds(86_400)),
        make: Value.init)

    private static func wait(_ key: String, upTo longest: Nanoseconds) -> Field<Nanoseconds?> {
        .optional(
            key, Schema<Nanoseconds>.duration(from: .milliseconds(10), to: longest),
            "Default: the upstream's value.")
    }
}

extension Schema where Value == RoutePolicy.Retries {
    /// The `retryPolicy` object of a route.
    static let routeRetryPolicy = object(
        .optional("statuses", Schema<StatusSet>.failureStatuses, same),
        .optional("grpcStatuses", Schema<CallStatusSet>.callStatuses, same).since(.second),
        pause("tryTimeout", from: .milliseconds(10), to: .seconds(3600)),
        pause("backoff", from: .zero, to: .seconds(10)),
        pause("maximumBackoff", from: .zero, to: .seconds(60)),
        pause("hedgeDelay", from: .zero, to: .seconds(60)),
        pause("waitForBackend", from: .zero, to: .seconds(60)).since(.second),
        make: Value.init)

    private static let same = "Default: the upstream's value."

    private static func pause(_ key: String, from least: Nanoseconds, to longest: Nanoseconds) -> Field<Nanoseconds?> {
        .optional(key, Schema<Nanoseconds>.duration(from: least, to: longest), same)
    }
}

extension GatewayConfiguration {
    /// Whether no request of a route, or of an upstream, is to stay at a backend and to go to two.
    var isHedgingWithoutStickiness: Bool {
        let sticky = Dictionary(
            uniqueKeysWithValues: upstreams.lazy.filter { $0.sticky != nil }.map { ($0.name, $0.retry) })
        return !sticky.values.contains(where: \.isHedging)
            && !routes.contains { route in
                route.upstreams.contains { sticky[$0]?.overridden(by: route.policy.retry).isHedging ?? false }
            }
    }

    /// Whether the pauses of every route grow, where it changes one of the two that its upstream has.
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
