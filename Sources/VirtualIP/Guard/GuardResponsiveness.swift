import Posix

/// Tells a guard that hangs from one that was paused or throttled together with its gateway.
package struct GuardResponsiveness: Sendable {
    package struct Verdict: Equatable, Sendable {
        /// The guard has let its lease expire and still does not respond, so another node would serve better.
        package var hasMissedLease: Bool = false
        package var mustBeReplaced: Bool = false
        /// The guard has just confirmed an extension that came too late for its gate.
        package var hasRecoveredFromLapse: Bool = false
        package var nextCheck: Instant = .distantFuture
    }

    private static let confirmationTimeout: Nanoseconds = .seconds(1)
    private static let expiryGrace: Nanoseconds = .milliseconds(50)
    /// A check that is this late shows that the gateway has not run either.
    private static let pauseThreshold: Nanoseconds = .milliseconds(10)

    private var nextCheck: Instant = .distantFuture
    private var resumedAt: Instant = .zero
    private var isLapsed: Bool = false

    package init() {}

    /// - Parameters:
    ///   - unconfirmedSince: The time since which the guard has owed a confirmation and sent none.
    ///   - holdsUntil: The end of the last lease that the guard has confirmed, or nil if it holds no address.
    package mutating func check(unconfirmedSince: Instant?, holdsUntil: Instant?, at now: Instant) -> Verdict {
        if now - nextCheck >= Self.pauseThreshold { resumedAt = now }
        var verdict = Verdict()
        let wasLapsed = isLapsed
        isLapsed = now >= holdsUntil ?? .distantFuture
        verdict.hasRecoveredFromLapse = wasLapsed && !isLapsed && holdsUntil != nil
        if let unconfirmedSince {
            let waitingSince = max(unconfirmedSince, resumedAt)
            let replaceAt = waitingSince + Self.confirmationTimeout
            let resignAt = holdsUntil.map { end in max(end, waitingSince) + Self.expiryGrace } ?? .distantFuture
            (verdict.hasMissedLease, verdict.mustBeReplaced) = (now >= resignAt, now >= replaceAt)
            if !verdict.mustBeReplaced {
                verdict.nextCheck = verdict.hasMissedLease ? replaceAt : min(resignAt, replaceAt)
            }
        }
        nextCheck = verdict.nextCheck
        return verdict
    }
}
