import Posix

/// How often a key may ask, as GCRA counts: by one moment for each key, at which it may do again all that it may do at once. There
/// are no windows at whose edges twice as much would pass.
package struct LimitSettings: Equatable, Sendable {
    /// From one request to the next, in the long run.
    package let interval: Nanoseconds
    /// How many may come at once.
    package let burst: UInt32

    package init(_ rate: RateLimit.Rate) {
        self.init(interval: rate.span / UInt64(rate.requests), burst: UInt32(rate.burst))
    }

    init(interval: Nanoseconds, burst: UInt32) {
        self.interval = interval
        self.burst = burst
    }

    /// After which a key that did all at once may do so again.
    var span: Nanoseconds { interval * UInt64(burst) }

    /// How many requests are left to a key that has everything again at `fullAt`.
    func rest(until fullAt: Instant, at now: Instant) -> UInt32 {
        UInt32(clamping: (span - (fullAt - now)).count / interval.count)
    }
}

/// What comes of a request that is limited.
package enum LimitDecision: Equatable, Sendable {
    case admitted
    /// It may come again after this time.
    case refused(Nanoseconds)
    /// Only the node that owns the counts can tell.
    case unknown
}
