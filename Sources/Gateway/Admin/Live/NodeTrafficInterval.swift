import Model
import Posix

/// The traffic that one node handled during an interval of about one second.
package struct NodeTrafficInterval: Equatable, Sendable {
    package struct Upstream: Equatable, Sendable {
        package var name: String
        /// The number of requests that ended, with or without a response.
        package var requests: UInt64
        /// The number of 5xx responses.
        package var errors: UInt64
        package var retries: UInt64
        package var durations: LatencyHistogram

        package init(name: String, requests: UInt64, errors: UInt64, retries: UInt64, durations: LatencyHistogram) {
            self.name = name
            self.requests = requests
            self.errors = errors
            self.retries = retries
            self.durations = durations
        }
    }

    package var span: Nanoseconds
    /// The number of requests whose head was read, including those that matched no route.
    package var requests: UInt64
    package var errors: UInt64
    package var bytesReceived: UInt64
    package var bytesSent: UInt64
    /// The number of requests in flight at the end of the interval.
    package var activeRequests: Int
    package var clientConnections: Int
    package var upstreams: [Upstream]

    package init(
        span: Nanoseconds, requests: UInt64, errors: UInt64, bytesReceived: UInt64, bytesSent: UInt64,
        activeRequests: Int, clientConnections: Int, upstreams: [Upstream]
    ) {
        self.span = span
        self.requests = requests
        self.errors = errors
        self.bytesReceived = bytesReceived
        self.bytesSent = bytesSent
        self.activeRequests = activeRequests
        self.clientConnections = clientConnections
        self.upstreams = upstreams
    }
}

/// Produces traffic samples from the differences between successive readings of monotonic counters.
package struct NodeTrafficIntervalMeter: Sendable {
    private var last: (at: Instant, proxy: ProxyStatistics, upstreams: [String: UpstreamStats])?

    package init() {}

    /// Returns the traffic since the previous call, or nil on the first call.
    package mutating func sample(
        _ proxy: ProxyStatistics, _ upstreams: [(name: String, stats: UpstreamStats)], at now: Instant
    ) -> NodeTrafficInterval? {
        let previous = last
        last = (now, proxy, Dictionary(upstreams.map { ($0.name, $0.stats) }) { first, _ in first })
        guard let previous, now > previous.at else { return nil }
        return NodeTrafficInterval(
            span: now - previous.at, requests: proxy.requests &- previous.proxy.requests,
            errors: proxy.responses[4] &- previous.proxy.responses[4],
            bytesReceived: proxy.bytesReceived &- previous.proxy.bytesReceived,
            bytesSent: proxy.bytesSent &- previous.proxy.bytesSent, activeRequests: proxy.activeRequests,
            clientConnections: proxy.clientConnections,
            upstreams: upstreams.map { name, stats in
                // The counters of an upstream restart at zero if it was removed and added again.
                let previousStats = previous.upstreams[name].flatMap {
                    $0.responseCount <= stats.responseCount ? $0 : nil
                }
                let baseline = previousStats ?? UpstreamStats()
                return NodeTrafficInterval.Upstream(
                    name: name, requests: stats.requestCount &- baseline.requestCount,
                    errors: stats.responses[4] &- baseline.responses[4], retries: stats.retries &- baseline.retries,
                    durations: stats.durations.since(baseline.durations))
            })
    }
}

extension UpstreamStats {
    fileprivate var requestCount: UInt64 { responseCount &+ abandoned }
}
