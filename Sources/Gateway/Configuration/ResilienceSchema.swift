import Model
import Posix

extension Schema where Value == RetryPolicy {
    static let retryPolicy = object(
        statuses, Self.grpcStatuses, tryTimeout,
        delayField(
            "backoff", upTo: .seconds(10), default: Value.standard.backoff,
            "Maximum delay before the second retry. The first retry is immediate. Delays are random (jitter)."),
        delayField(
            "maximumBackoff", upTo: .seconds(60), default: Value.standard.maximumBackoff,
            "The delay doubles with each retry, up to this value."),
        .integer(
            "budgetPercent", 0...100, default: Value.standard.budget.percent,
            "Retry budget as a percentage of all requests. Attempts that never reached a backend do not count."),
        .integer(
            "minimumPerSecond", 0...1000, default: Value.standard.budget.minimumPerSecond,
            "Retries per second that are always allowed, regardless of budgetPercent."),
        .optional(
            "hedgeDelay", Schema<Nanoseconds>.duration(from: .zero, to: .seconds(60)), parts: .allowed,
            "If a GET or HEAD has no response after this time, also send it to a second backend and use the "
                + "first response. Counts against the retry budget. \"0s\" or unset: no hedging."),
        .optional(
            "waitForBackend", Schema<Nanoseconds>.duration(from: .zero, to: .seconds(60)), parts: .allowed,
            "How long a request waits if no backend is reachable. Applies to the first 5 s of an outage. "
                + "\"0s\": fail immediately. Default: 3 s, or 5 s with the algorithm failover, "
                + "and up to timeouts.response while a backend is only busy."
        ),
        make: {
            statuses, grpcStatuses, tryTimeout, backoff, maximumBackoff, percent, minimum, hedgeDelay, waitForBackend in
            RetryPolicy(
                statuses: statuses, grpcStatuses: grpcStatuses, tryTimeout: tryTimeout, backoff: backoff,
                maximumBackoff: maximumBackoff,
                budget: RetryBudgetSettings(percent: percent, minimumPerSecond: minimum), hedgeDelay: hedgeDelay,
                waitForBackend: waitForBackend)
        }
    ).rule(
        at: "backoff", { $0.backoff <= $0.maximumBackoff }, message: "longer than maximumBackoff",
        hint: "use at most maximumBackoff")

    private static var statuses: SchemaField<ServerErrorStatusSet> {
        .optional(
            "statuses", .failureStatuses, default: Value.standard.statuses, parts: .allowed,
            "Status codes that trigger a retry on another backend. Applies only to idempotent requests.")
    }

    private static var grpcStatuses: SchemaField<GRPCStatusSet> {
        .optional(
            "grpcStatuses", .grpcStatuses, default: Value.standard.grpcStatuses, parts: .allowed,
            "gRPC statuses that trigger a retry on another backend, if the backend has sent nothing else."
        )
    }

    private static var tryTimeout: SchemaField<Nanoseconds?> {
        .optional(
            "tryTimeout", Schema<Nanoseconds>.longTimeout(), parts: .allowed,
            "Timeout for one attempt, after which the request is retried on another backend if possible. "
                + "Default: none, so an attempt that exceeds timeouts.response is not retried.")
    }

    private static func delayField(
        _ key: String, upTo maximum: Nanoseconds, default defaultValue: Nanoseconds, _ documentation: String
    ) -> SchemaField<Nanoseconds> {
        .optional(key, .duration(from: .zero, to: maximum), default: defaultValue, parts: .allowed, documentation)
    }
}

extension Schema where Value == EjectionPolicy {
    static let ejection = object(
        .integer(
            "consecutiveFailures", 0...1000, default: Value.standard.consecutiveFailures,
            "Number of consecutive failed requests that eject a backend. Failures are timeouts, missing or "
                + "invalid responses, and 5xx except 501 and 505. 0: off."),
        .integer(
            "excessPercent", 0...100, default: Value.standard.excessPercent,
            "Eject a backend whose error rate is this many percentage points above that of the others. 0: off."
        ),
        .integer(
            "minimumRequests", 1...1_000_000, default: Value.standard.minimumRequests,
            "Minimum number of requests per interval for a backend's error rate to be evaluated."),
        durationField(
            "interval", from: .seconds(1), to: .seconds(3600), default: Value.standard.interval,
            "Period over which error rates are compared."),
        durationField(
            "time", to: .seconds(3600), default: Value.standard.time,
            "Duration of the first ejection. The second in a row lasts twice as long, the third three times, and so on."
        ),
        durationField(
            "maximumTime", to: .seconds(86_400), default: Value.standard.maximumTime,
            "Maximum duration of an ejection."),
        .integer(
            "maximumPercent", 0...100, default: Value.standard.maximumPercent,
            "Maximum percentage of backends ejected at once. One can always be ejected, but never the last. 0: off."
        ),
        countsAsDown,
        make: { consecutive, excess, minimum, interval, time, maximumTime, maximumPercent, countsAsDown in
            EjectionPolicy(
                consecutiveFailures: consecutive, excessPercent: excess, minimumRequests: minimum, interval: interval,
                time: time, maximumTime: maximumTime, maximumPercent: maximumPercent,
                countsAsDown: countsAsDown)
        }
    ).keepingExplicitThresholds.rule(
        at: "time", { $0.time <= $0.maximumTime }, message: "longer than maximumTime", hint: "use at most maximumTime")

    private static var countsAsDown: SchemaField<Bool> {
        .optional(
            "countsAsDown", .boolean, default: false, parts: .allowed,
            "Treat an ejected backend as down: backups replace it, and it loses its sticky and ip-hash clients. "
                + "Implied if the file sets consecutiveFailures or excessPercent above 0."
        )
    }

    /// Every ejection counted as down before version 0.4.0, and thresholds that a file has chosen keep that meaning.
    private var keepingExplicitThresholds: Schema {
        Schema(shape, write: write) { node, reader in
            guard var policy = read(node, &reader) else { return nil }
            if node[Self.countsAsDown.key] == nil {
                policy.countsAsDown =
                    node["consecutiveFailures"] != nil && policy.consecutiveFailures > 0
                    || node["excessPercent"] != nil && policy.excessPercent > 0
            }
            return policy
        }
    }

    private static func durationField(
        _ key: String, from lowerBound: Nanoseconds = .milliseconds(100), to maximum: Nanoseconds,
        default defaultValue: Nanoseconds, _ documentation: String
    ) -> SchemaField<Nanoseconds> {
        .optional(key, .duration(from: lowerBound, to: maximum), default: defaultValue, parts: .allowed, documentation)
    }
}

extension Schema where Value == UpstreamConcurrencyLimits {
    static let loadLimits = object(
        limitField("requests", "Maximum concurrent requests per node to the whole upstream. Default: no limit."),
        limitField("requestsPerBackend", "Maximum concurrent requests per node to each backend. Default: no limit."),
        .integer(
            "queue", 0...100_000, default: Value.standard.queue,
            "Maximum requests per node that wait for a free slot or a reachable backend. Excess requests get 503."),
        SchemaField<Nanoseconds>.optional(
            "queueTimeout", .duration(from: .milliseconds(10), to: .seconds(3600)),
            default: Value.standard.queueTimeout, parts: .allowed,
            "How long a request waits for a free slot before it gets 503."),
        make: { requests, requestsPerBackend, queue, queueTimeout in
            UpstreamConcurrencyLimits(
                requests: requests, requestsPerBackend: requestsPerBackend, queue: queue, queueTimeout: queueTimeout)
        })

    private static func limitField(_ key: String, _ documentation: String) -> SchemaField<Int?> {
        .optional(key, Schema<Int>.integer(1...1_000_000), parts: .allowed, documentation)
    }
}

extension SchemaField where Value == Nanoseconds {
    static var slowStart: SchemaField {
        .optional(
            "slowStart", .duration(from: .zero, to: .seconds(3600)), default: Nanoseconds.zero, parts: .allowed,
            "Time over which a recovered or new backend's traffic ramps up to its full share. \"0s\": off.")
    }
}

extension SchemaField where Value == Int {
    fileprivate static func integer(
        _ key: String, _ range: ClosedRange<Int>, default defaultValue: Int, _ documentation: String
    ) -> SchemaField {
        .optional(key, .integer(range), default: defaultValue, parts: .allowed, documentation)
    }
}

extension Schema where Value == ServerErrorStatusSet {
    static var failureStatuses: Schema {
        Schema<[Int]>.array(of: .integer(ServerErrorStatusSet.range).distinct(), count: 0...16).map(
            write: { "\($0.statuses)" }, { ServerErrorStatusSet($0) })
    }
}

extension Schema where Value == GRPCStatusSet {
    static var grpcStatuses: Schema {
        let member = Schema<Value.Member>.choice.distinct(by: \.rawValue)
        return Schema<[Value.Member]>.array(of: member, count: 0...Value.Member.allCases.count).map(
            write: { "\($0.members.map(\.rawValue))" }, { GRPCStatusSet($0) })
    }
}
