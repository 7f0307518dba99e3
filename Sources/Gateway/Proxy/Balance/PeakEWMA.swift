import Glibc
import Posix

/// A backend's response latency as an exponentially weighted moving average, like Finagle's "peak EWMA". A slow
/// response raises the average at once, and fast ones lower it gradually. The average also decays without new samples,
/// so a backend that was slow is eventually tried again.
package struct PeakEWMA: Sendable {
    /// The time constant of the latency moving average: after this time a sample retains 37 % of its weight.
    package static let decayTime = Nanoseconds.seconds(10)

    /// The average latency as of `observedAt`.
    package var nanoseconds: Double
    /// The time of the latest latency sample, or zero if there is none yet.
    package var observedAt: Instant

    package init(nanoseconds: Double = 0, observedAt: Instant = .zero) {
        self.nanoseconds = nanoseconds
        self.observedAt = observedAt
    }

    package mutating func observe(_ latency: Nanoseconds, at now: Instant) {
        let latest = Double(latency.count)
        let weight = PeakEWMA.weight(after: now - observedAt)
        nanoseconds = latest >= nanoseconds ? latest : nanoseconds * weight + latest * (1 - weight)
        observedAt = now
    }

    /// Estimates the latency of one more request, in nanoseconds, with `active` requests in flight. The value is only
    /// meant for comparing backends. A backend without samples gets one request and is then avoided until it responds.
    package func cost(active: Int, at now: Instant) -> Double {
        guard observedAt != .zero else { return active <= 0 ? 0 : PeakEWMA.unmeasuredPenalty * Double(active) }
        return nanoseconds * PeakEWMA.weight(after: now - observedAt) * Double(max(0, active) + 1)
    }

    /// The latency that is assumed for each in-flight request at a backend without latency samples: one hour, in
    /// nanoseconds. It keeps further requests away from the backend until its first response.
    private static let unmeasuredPenalty = 3.6e12

    private static func weight(after elapsed: Nanoseconds) -> Double {
        exp(-Double(elapsed.count) / Double(decayTime.count))
    }
}
