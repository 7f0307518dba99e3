import Model
import Posix

/// The parameters of a rate limit under the generic cell rate algorithm (GCRA), which stores one time per key: when its
/// bucket is full again. Unlike fixed windows, GCRA does not admit double the rate at a window's edge.
package struct GCRAParameters: Equatable, Sendable {
    /// The emission interval: the time between requests at the sustained rate.
    package let interval: Nanoseconds
    /// The number of requests that a full bucket admits at once.
    package let burst: UInt32

    package init(_ rate: RateLimit.Rate) {
        self.init(interval: rate.period / UInt64(rate.requests), burst: UInt32(rate.burst))
    }

    init(interval: Nanoseconds, burst: UInt32) {
        self.interval = interval
        self.burst = burst
    }

    /// The time that an empty bucket takes to become full.
    var refillTime: Nanoseconds { interval * UInt64(burst) }

    /// Returns the number of requests that remain in a bucket that will be full at `fullAt`.
    func remainingRequests(until fullAt: Instant, at now: Instant) -> UInt32 {
        UInt32(clamping: (refillTime - (fullAt - now)).count / interval.count)
    }
}

/// The result of checking a request against a rate limit.
package enum RateLimitDecision: Equatable, Sendable {
    case admitted
    /// The request is over the limit. The client may retry after the given time.
    case refused(Nanoseconds)
    /// This node has borrowed no rate limit quota for the key, so it must ask the leader, which owns the cluster's
    /// token buckets.
    case unknown
}
