import Posix

/// Tells a guard that hangs from one that waits for the kernel, or was paused or throttled together with its gateway.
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
    /// A new guard would wait for the same lock as a busy one.
    private static let busyConfirmationTimeout: Nanoseconds = .seconds(5)
    /// As with a paused leader, a failover helps clients only after this time.
    private static let busyExpiryGrace: Nanoseconds = .milliseconds(500)
    /// A check that is this late shows that the gateway has not run either.
    private static let pauseThreshold: Nanoseconds = .milliseconds(10)

    private var nextCheck: Instant = .distantFuture
    private var resumedAt: Instant = .zero
    private var isLapsed: Bool = false
    /// The start of the last silence in which the guard was found busy.
    private var busySince: Instant?

    package init() {}

    /// - Parameters:
    ///   - unconfirmedSince: The time since which the guard has owed a confirmation and sent none.
    ///   - holdsUntil: The end of the last lease that the guard has confirmed, or nil if it holds no address.
    ///   - isBusy: Whether the guard is running or waits in the kernel. It is called only if the guard is overdue.
    package mutating func check(
        unconfirmedSince: Instant?, holdsUntil: Instant?, at now: Instant, isBusy: () -> Bool = { false }
    ) -> Verdict {
        if now - nextCheck >= Self.pauseThreshold { resumedAt = now }
        var verdict = Verdict()
        let wasLapsed = isLapsed
        isLapsed = now >= holdsUntil ?? .distantFuture
        verdict.hasRecoveredFromLapse = wasLapsed && !isLapsed && holdsUntil != nil
        if let unconfirmedSince {
            let waitingSince = max(unconfirmedSince, resumedAt)
            let expiry: Instant = max(holdsUntil ?? .distantFuture, waitingSince)
            var (resignAt, replaceAt) = (expiry + Self.expiryGrace, waitingSince + Self.confirmationTimeout)
            if busySince == unconfirmedSince || (now >= min(resignAt, replaceAt) && isBusy()) {
                busySince = unconfirmedSince
                (resignAt, replaceAt) = (expiry + Self.busyExpiryGrace, waitingSince + Self.busyConfirmationTimeout)
            }
            (verdict.hasMissedLease, verdict.mustBeReplaced) = (now >= resignAt, now >= replaceAt)
            if !verdict.mustBeReplaced {
                verdict.nextCheck = verdict.hasMissedLease ? replaceAt : min(resignAt, replaceAt)
            }
        }
        nextCheck = verdict.nextCheck
        return verdict
    }
}
