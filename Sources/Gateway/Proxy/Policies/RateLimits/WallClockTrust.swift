import Model
import Posix

/// Decides whether the wall clock is reliable enough to discard quotas, which a correction would not bring back.
package struct WallClockTrust: Sendable {
    /// A count outlasts its period by a day, so smaller steps do no harm.
    private static let minStepMilliseconds: Int64 = 12 * 3_600_000
    private static let waitAfterStep: Nanoseconds = .seconds(86_400)

    /// Instants count from the boot, after which the clock may not have been set yet.
    private var trustedFrom: Instant = .zero + .seconds(3600)
    private var offsetMilliseconds: Int64?

    package init() {}

    package mutating func trusts(_ time: WallTime, at now: Instant) -> Bool {
        let offset: Int64 = time.millisecondsSince1970 - (now - Instant.zero).wholeMilliseconds
        if abs(offset - (offsetMilliseconds ?? offset)) >= Self.minStepMilliseconds {
            trustedFrom = now + Self.waitAfterStep
        }
        offsetMilliseconds = offset
        return now >= trustedFrom
    }
}
