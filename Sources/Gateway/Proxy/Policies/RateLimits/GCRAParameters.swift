import Model
import Posix

/// The parameters of a rate limit under the generic cell rate algorithm (GCRA), which stores one time per key: when its
/// bucket is full again. Unlike fixed windows, GCRA does not admit double the rate at a window's edge.
///
/// A quota is a bucket that does not refill; see `QuotaCount`. Each period has its own bucket.
package struct GCRAParameters: Equatable, Sendable {
    /// The emission interval: the time between requests at the sustained rate.
    package let interval: Nanoseconds
    /// The number of requests that a full bucket admits at once.
    package let burst: UInt32
    /// The first day after a quota's period, counted from 1970.
    package var endDay: UInt32 = 0
    /// The end of a quota's period, or zero for a rate.
    package var resetsAt = Instant.zero

    package init(_ rate: RateLimit.Rate) {
        let scale: QuotaCount.Scale = rate.isLargeQuota ? .large : .standard
        self.init(
            interval: rate.reset == nil ? rate.period / UInt64(rate.requests) : scale.requestCost,
            burst: UInt32(rate.burst))
    }

    init(interval: Nanoseconds, burst: UInt32) {
        self.interval = interval
        self.burst = burst
    }

    private var isQuota: Bool { resetsAt != .zero }

    /// The time that an empty bucket takes to become full.
    private var refillTime: Nanoseconds { interval * UInt64(burst) + (isQuota ? interval / 2 : .zero) }

    /// Returns how much of the bucket is used, as the time that a rate needs to refill it.
    @inline(__always)
    func usage(until fullAt: Instant, at now: Instant) -> Nanoseconds {
        QuotaCount(fullAt)?.usage ?? fullAt - max(now, resetsAt)
    }

    /// Returns a quota's bucket as a count.
    func count(until fullAt: Instant, at now: Instant) -> QuotaCount {
        if let count = QuotaCount(fullAt) { return count }
        var count = QuotaCount(endDay: endDay, requestCost: interval)
        count.requests = (usage(until: fullAt, at: now) + interval / 2).count / interval.count
        return count
    }

    /// Returns the value to which the next charge is added.
    @inline(__always)
    func start(from fullAt: Instant, at now: Instant) -> Instant {
        isQuota ? count(until: fullAt, at: now).fullAt : max(fullAt, now)
    }

    /// Returns the number of requests that remain in a bucket that will be full at `fullAt`.
    func remainingRequests(until fullAt: Instant, at now: Instant) -> UInt32 {
        UInt32(clamping: (refillTime - usage(until: fullAt, at: now)).count / interval.count)
    }

    /// Returns the time until a bucket that will be full at `fullAt` admits `count` requests, or zero if it does now.
    func wait(forRequests count: UInt64 = 1, until fullAt: Instant, at now: Instant) -> Nanoseconds {
        let wait = usage(until: fullAt, at: now) + interval * count - refillTime
        return isQuota && wait > .zero ? max(resetsAt - now, .milliseconds(1)) : wait
    }

    /// Returns the time until all requests are available again.
    func timeToReset(_ fullAt: Instant, at now: Instant) -> Nanoseconds { (isQuota ? resetsAt : fullAt) - now }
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
