import Posix

/// A named limit on the request rate or the concurrent requests of each client. The rate is counted across the whole
/// cluster and all routes that use the name.
package struct RateLimit: Equatable, Sendable {
    /// The request attribute that a rate limit counts by. Requests with the same value share one count.
    package enum KeySource: Equatable, Sendable, CustomStringConvertible {
        /// Counts by client address, or by /64 prefix for IPv6.
        case address
        case route
        /// Counts requests by authenticated consumer (API client). Requests without a consumer are counted by client
        /// address.
        case consumer
        /// Counts by the value of this header. Requests without the header are counted by client address.
        case header(String)

        package var description: String {
            switch self {
            case .address: "address"
            case .route: "route"
            case .consumer: "consumer"
            case .header(let name): "header:\(name)"
            }
        }
    }

    /// A number of requests per period, with a burst allowance.
    package struct Rate: Equatable, Sendable {
        package var requests: Int
        package var period: Nanoseconds
        /// The maximum number of requests that may arrive at once.
        package var burst: Int

        package init(requests: Int, period: Nanoseconds, burst: Int? = nil) {
            self.requests = requests
            self.period = period
            self.burst = burst ?? requests
        }
    }

    package var name: String
    /// The allowed request rate, or nil if only concurrent requests are limited.
    package var rate: Rate?
    /// The maximum number of requests in flight for one rate limit key on each node, or nil for no limit.
    package var concurrent: Int?
    package var keySource: KeySource
    /// Whether the limit only counts the requests that it would reject, without rejecting them.
    package var isDryRun: Bool

    package init(
        name: String, rate: Rate?, concurrent: Int? = nil, by keySource: KeySource = .address, isDryRun: Bool = false
    ) {
        self.name = name
        self.rate = rate
        self.concurrent = concurrent
        self.keySource = keySource
        self.isDryRun = isDryRun
    }
}
