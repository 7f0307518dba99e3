import HTTP
import Model
import Posix

extension SchemaField where Value == [RateLimit] {
    static var rateLimits: SchemaField {
        .optional(
            "rateLimits", .array(of: .rateLimit, count: 0...GatewayConfiguration.Limit.rateLimits), default: [],
            parts: .allowed,
            "Rate limits that routes can list in rateLimits. Rates are counted across the whole cluster."
        ).definingNames.example(
            "[{ name: \"per-client\", requests: 100, per: \"1m\", burst: 20, by: \"address\" }]")
    }
}

/// The maximum `burst` of a rate limit, as a multiple of `requests`. Anything larger would no longer be a burst.
private let maxBurstFactor = 100
private let maxRequests = 1_000_000

extension RateLimit.Rate {
    fileprivate var isPlainQuota: Bool { period == .seconds(1) && burst == requests }
}

extension Schema where Value == RateLimit {
    fileprivate static let rateLimit = object(
        .required(
            "name", .name.distinct(), parts: .allowed,
            "Name of the limit. Routes that use the same limit share its count."),
        .optional(
            "requests",
            Schema<Int>.integer(1...RateLimit.Rate.maxQuota),
            parts: .allowed,
            "Number of requests allowed in each period (see per and resets). Excess requests get 429."
        )
        .example("100"),
        .optional(
            "per", Schema<Nanoseconds>.duration(from: .seconds(1), to: .seconds(86_400)),
            default: Nanoseconds.seconds(1), parts: .allowed, "Period to which requests applies."
        ).example("\"1m\""),
        .optional(
            "burst", Schema<Int>.integer(1...1_000_000), parts: .allowed,
            "Number of requests that may arrive at once. Default: the value of requests."
        ).example("20"),
        .optional(
            "concurrent", Schema<Int>.integer(1...1_000_000), parts: .allowed,
            "Maximum concurrent requests per node. Excess requests get 429. Default: no limit."
        ).example("5"),
        .optional(
            "by", Schema<RateLimit.KeySource>.rateLimitKeySource, default: RateLimit.KeySource.address, parts: .allowed,
            "What to count requests by: \"address\" (a /64 for IPv6), \"consumer\", \"route\" or \"header:NAME\". "
                + "Requests without a consumer or the header are counted by address."
        ).example("\"header:X-Tenant\""),
        .optional(
            "dryRun", .boolean, default: false, parts: .allowed,
            "Count the requests that exceed the limit, but do not reject them."
        ).example("true"),
        .optional(
            "resets", Schema<RateLimit.Reset>.choice, parts: .allowed,
            "Makes requests a quota for each calendar day or month in UTC, in place of per and burst."
        ).example("\"monthly\""),
        .optional(
            "advertise", .boolean, default: true, parts: .allowed,
            "Add the RateLimit headers to the responses of admitted requests too."
        ).example("false"),
        .optional(
            "consumers", .array(of: .allowedConsumer.distinct(), count: 0...100), default: [], parts: .allowed,
            "Consumers and groups to which the limit applies, for example those of one plan. Default: all clients."
        ).example("[\"group:paid\"]"),
        .optional(
            "exceptConsumers", .array(of: .allowedConsumer.distinct(), count: 0...100), default: [], parts: .allowed,
            "Consumers and groups to which the limit does not apply, even if consumers includes them."
        ).example("[\"group:internal\"]"),
        make: make
    ).rule(
        at: "resets", { limit in limit.rate.map { $0.reset == nil || $0.isPlainQuota } ?? true },
        message: "a quota has neither per nor burst", hint: "remove them; to limit the rate too, add a second limit"
    ).rule(
        at: "requests", { limit in limit.rate.map { $0.reset != nil || $0.requests <= maxRequests } ?? true },
        message: "more than \(maxRequests) requests", hint: "use a shorter period, or a quota with resets"
    ).rule(
        { $0.rate != nil || $0.concurrent != nil }, message: "there is no limit", hint: "set requests or concurrent"
    ).rule(
        at: "burst", { limit in limit.rate.map { $0.burst <= $0.requests * maxBurstFactor } ?? true },
        message: "more than \(maxBurstFactor) times requests", hint: "use a smaller burst")

    @Sendable
    private static func make(
        name: String, requests: Int?, period: Nanoseconds, burst: Int?, concurrent: Int?,
        keySource: RateLimit.KeySource,
        isDryRun: Bool, reset: RateLimit.Reset?, isAdvertised: Bool, consumers: [String], exceptions: [String]
    ) -> RateLimit {
        var limit = RateLimit(
            name: name, rate: requests.map { RateLimit.Rate(requests: $0, period: period, burst: burst, reset: reset) },
            concurrent: concurrent, by: keySource, isDryRun: isDryRun)
        (limit.isAdvertised, limit.consumers, limit.exceptedConsumers) = (isAdvertised, consumers, exceptions)
        return limit
    }
}

extension Schema where Value == RateLimit.KeySource {
    fileprivate static var rateLimitKeySource: Schema {
        let expected = "\"address\", \"consumer\", \"route\" or \"header:NAME\""
        return text(expected) { text throws(SchemaValueError) in
            let header = "header:"
            if text.hasPrefix(header) {
                let name = String(text.dropFirst(header.count))
                try checkHeaderName(name) { _ in true }
                return .header(name)
            }
            switch text {
            case "address": return .address
            case "route": return .route
            case "consumer": return .consumer
            case _: throw SchemaValueError(message: "\(quoted(text)) is unknown", hint: "use \(expected)")
            }
        }
    }
}

extension GatewayConfiguration {
    /// Returns whether some request may be subject to more than `count` limits on concurrent requests.
    func hasConcurrencyLimits(moreThan count: Int) -> Bool {
        let limits: [RateLimit] = rateLimits.filter { $0.concurrent != nil }
        guard limits.count > count else { return false }
        return routes.contains { route in
            let names: [String] = route.behavior.rateLimits
            let used: [RateLimit] = limits.filter { names.contains($0.name) }
            // At most one limit of each group applies to a request.
            var groups: [[RateLimit]] = []
            for limit in used {
                if let index = groups.firstIndex(where: { group in group.allSatisfy(limit.excludes) }) {
                    groups[index].append(limit)
                } else {
                    groups.append([limit])
                }
            }
            return groups.count > count
        }
    }

    /// False if a limit for certain consumers is only on routes that do not know the consumer.
    var authenticatesForItsPlans: Bool {
        rateLimits.filter(\.selectsConsumers).allSatisfy { limit in
            let users = routes.filter { $0.behavior.rateLimits.contains(limit.name) }
            return users.isEmpty || users.contains { !$0.behavior.auth.isEmpty }
        }
    }
}
