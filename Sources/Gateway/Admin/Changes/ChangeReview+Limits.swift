import HTTP
import Model
import Posix

extension ChangeReview {
    /// Ordinary requests fail below these values, which mostly come from a wrong unit.
    enum Minimum {
        static let bodyBytes: UInt64 = 16 << 10
        static let headBytes = 4096
        static let requestLineBytes = 1024
        static let headerFields = 20
        /// A browser opens this many connections to one host.
        static let concurrency = 6
        static let connectTimeout = Nanoseconds.milliseconds(50)
        static let timeout = Nanoseconds.milliseconds(500)
        static let tunnelTimeout = Nanoseconds.seconds(10)
        static let certificateSeconds: Int = 14 * 86_400
        static let requestsPerSecond = 1.0
        /// A page needs about this many requests.
        static let burst = 20
        /// The share of its former rate that a rate limit must exceed.
        static let rateShare = 0.1
    }

    /// The bytes per second of a poor mobile connection.
    private static let slowClientRate: UInt64 = 16 << 10

    /// - Parameter limit: Nil stands for no limit.
    mutating func judgeLimit<Value: Comparable>(_ name: String, _ limit: Versions<Value?>, below minimum: Value) {
        guard let new = limit.new, new < minimum, new < limit.old ?? minimum else { return }
        let text = (new as? Nanoseconds).map(durationText) ?? "\(new)"
        harms.append("this lowers \(name) to \(text): ordinary requests may fail")
    }

    mutating func judge(_ clients: Versions<ClientPolicy>) {
        guard clients.old != clients.new else { return }
        let (limits, timeouts) = (clients.map(\.limits), clients.map(\.timeouts))
        judgeLimit("the bytes of a request body", limits.map { $0.bodyBytes }, below: Minimum.bodyBytes)
        judgeLimit(
            "the bytes of a request line", limits.map { $0.head.requestLineBytes }, below: Minimum.requestLineBytes)
        for (kind, head) in [("request", limits.map(\.head)), ("response", limits.map(\.responseHead))] {
            judgeLimit("the bytes of a \(kind) head", head.map { $0.bytes }, below: Minimum.headBytes)
            judgeLimit("the number of \(kind) headers", head.map { $0.fields }, below: Minimum.headerFields)
        }
        judgeLimit("the connections per address", limits.map(\.connectionsPerAddress), below: Minimum.concurrency)
        judgeLimit(
            "a timeout for clients", timeouts.map { min($0.requestHead, $0.requestBody, $0.write) },
            below: Minimum.timeout)
        judgeLimit("the timeout for tunnels", timeouts.map { $0.tunnel }, below: Minimum.tunnelTimeout)
        if timeouts.new.minimumRate > max(timeouts.old.minimumRate, Self.slowClientRate) {
            harms.append("this cuts off clients that transfer less than \(timeouts.new.minimumRate) bytes per second")
        }
        judge(clients.map(\.proxies))
    }

    mutating func judgeLimits(_ upstream: Versions<Upstream>, _ subject: String) {
        let (limits, timeouts) = (upstream.map(\.limits), upstream.map(\.timeouts))
        judgeLimit("timeouts.connect of \(subject)", timeouts.map { $0.connect }, below: Minimum.connectTimeout)
        judgeLimit("timeouts.response of \(subject)", timeouts.map { $0.response }, below: Minimum.timeout)
        judgeLimit("timeouts.idle of \(subject)", timeouts.map { $0.idle }, below: Minimum.timeout)
        judgeLimit("timeouts.total of \(subject)", timeouts.map(\.total), below: Minimum.timeout)
        judgeLimit(
            "the timeout for each try of \(subject)", upstream.map(\.retry.tryTimeout), below: Minimum.connectTimeout)
        judgeLimit("health.timeout of \(subject)", upstream.map(\.health?.timeout), below: Minimum.connectTimeout)
        judgeLimit("limits.requests of \(subject)", limits.map(\.requests), below: Minimum.concurrency)
        judgeLimit("limits.requestsPerBackend of \(subject)", limits.map(\.requestsPerBackend), below: 2)
    }

    mutating func judgeLimits(
        _ route: Versions<Route>, _ requests: NamedRequests, _ configuration: GatewayConfiguration
    ) {
        judgeLimit(
            "the bytes of a request body for \(requests)", route.map(\.behavior.bodyBytes), below: Minimum.bodyBytes)
        if route.differ(in: \.policy) {
            let upstream = route.map { route in
                Upstream(
                    name: "", backends: [], timeouts: UpstreamTimeouts.standard.overridden(by: route.policy.timeouts),
                    retry: RetryPolicy.standard.overridden(by: route.policy.retry))
            }
            judgeLimits(upstream, "\(requests)")
        }
        let added = route.map(\.behavior.rateLimits).added
        for limit in configuration.rateLimits where added.contains(limit.name) && limit.isTight {
            // A tight limit is usual for a single page, such as a sign-in form.
            guard requests.key.path == "/" || limit.rate?.requests == 1 else { continue }
            harms.append("the rate limit \(limit.name) is very low for \(requests): ordinary clients will get 429")
        }
    }

    mutating func judgeRateLimits(_ limits: Versions<[RateLimit]>) {
        guard limits.old != limits.new else { return }
        describe("rate limit", limits.map { $0.map(\.name) })
        for new in limits.new {
            guard let old = limits.old.first(where: { $0.name == new.name }), old != new else { continue }
            effects.append("changes rate limit \(new.name)")
            if new.isDryRun { continue }
            let isCut = old.rate != nil && new.requestsPerSecond <= old.requestsPerSecond * Minimum.rateShare
            if isCut || new.isTight && !old.isTight && !old.isDryRun {
                harms.append("this lowers the rate limit \(new.name) sharply: ordinary clients may get 429")
            } else if new.keySource == .route, old.keySource != .route {
                harms.append("all clients will share one count of the rate limit \(new.name): they may get 429")
            }
        }
    }
}

extension RateLimit {
    fileprivate var requestsPerSecond: Double {
        guard let rate else { return .infinity }
        let day = 86_400.0
        return Double(rate.requests) / (rate.reset == nil ? rate.period.seconds : rate.reset == .daily ? day : 30 * day)
    }

    fileprivate var isTight: Bool {
        typealias Minimum = ChangeReview.Minimum
        if isDryRun { return false }
        if let concurrent, concurrent < Minimum.concurrency { return true }
        return requestsPerSecond <= Minimum.requestsPerSecond && (rate?.burst ?? .max) < Minimum.burst
    }
}
