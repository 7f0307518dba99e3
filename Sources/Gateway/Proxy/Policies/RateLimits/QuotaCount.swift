import Model
import Posix

/// A client's quota usage, encoded so that clock steps do not affect it.
///
/// A bucket stores one `Instant`. For a count, that is a value which no clock reaches: bit 62, the end of the period in
/// the next six bits, and then one second for each request. The arithmetic of rates therefore applies to it unchanged.
/// A bucket holds less than a year, so a large quota has bit 63 instead, and 8 ms for each request.
///
/// A stored `rate-limits` file, or a node of 0.4.0 below feature level 4, may count a quota's seconds from the end of its
/// period instead. The next request turns such a bucket into a count.
struct QuotaCount: Equatable {
    /// The raw value is that of the two highest bits.
    enum Scale: UInt64 {
        case standard = 1
        case large = 2

        /// This must exceed every `resetMark`, and be a multiple of the 512 ns in which `RateLimitTable` stores usage.
        var requestCost: Nanoseconds { self == .standard ? .seconds(1) : .milliseconds(8) }
    }

    private static let scaleShift: UInt64 = 62
    private static let dayShift: UInt64 = 56
    private static let dayMask: UInt64 = 63

    private let scale: Scale
    /// The low bits of the first day after the period.
    private let endDay: UInt64
    var requests: UInt64 = 0
    /// Zero until an operator resets the quota, and higher after each reset. It takes the place of the nanoseconds.
    var resetMark: UInt64 = 0

    init(endDay: UInt32, requestCost: Nanoseconds) {
        scale = requestCost == Scale.large.requestCost ? .large : .standard
        self.endDay = UInt64(endDay) & Self.dayMask
    }

    /// Returns nil for the bucket of a rate.
    @inline(__always)
    init?(_ fullAt: Instant) {
        guard let scale = Scale(rawValue: fullAt.nanoseconds >> Self.scaleShift) else { return nil }
        self.scale = scale
        endDay = fullAt.nanoseconds >> Self.dayShift & Self.dayMask
        (requests, resetMark) = (fullAt.nanoseconds & (1 << Self.dayShift - 1))
            .quotientAndRemainder(dividingBy: scale.requestCost.count)
    }

    var usage: Nanoseconds { scale.requestCost * requests }
    var fullAt: Instant {
        Instant(nanoseconds: scale.rawValue << Self.scaleShift | endDay << Self.dayShift | (usage.count + resetMark))
    }

    /// Whether the period is over. The count outlasts it by a day, in case the clock is set back.
    func hasExpired(at time: WallTime) -> Bool {
        (endDay &- UInt64(QuotaPeriod(.daily, at: time).firstDay)) & Self.dayMask > 32
    }
}

extension Instant {
    /// Restores a bucket's `fullAt` from what another node or a checkpoint states as its time to full.
    init(timeToFull: Nanoseconds, at now: Instant) {
        self = timeToFull.isQuotaCount ? Instant(nanoseconds: timeToFull.count) : now + timeToFull
    }

    /// Returns a bucket's `fullAt` in a form that needs no common clock. A count is such a form already.
    func timeToFull(at now: Instant) -> Nanoseconds { QuotaCount(self) == nil ? self - now : Nanoseconds(nanoseconds) }

    /// Takes usage back from a bucket's `fullAt`.
    func refunding(_ time: Nanoseconds) -> Instant { self - min(time, QuotaCount(self)?.usage ?? time) }
}

extension Nanoseconds {
    var isQuotaCount: Bool { QuotaCount(Instant(nanoseconds: count)) != nil }
}
