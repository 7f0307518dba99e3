import Posix

/// Decides when the next attempt to list or watch starts. It does no I/O and gets the time as an argument.
package struct KubernetesRetrySchedule: Sendable {
    /// The minimum time between the starts of two attempts. It doubles with each failure in a row.
    private static let delays: ClosedRange<Nanoseconds> = Nanoseconds.milliseconds(250)...Nanoseconds.seconds(2)
    /// An API that has just started refuses watches for a few seconds, and another leader would fare no better.
    private static let patience: Nanoseconds = .seconds(10)

    private var delay: Nanoseconds = Self.delays.lowerBound
    private var startedAt: Instant = .zero
    private var notBefore: Instant = .zero
    private var busySince: Instant?

    package init() {}

    package var nextStart: Instant { max(startedAt + delay, notBefore) }

    package mutating func start(at now: Instant) { startedAt = now }

    package mutating func recordSuccess() { (delay, busySince) = (Self.delays.lowerBound, nil) }

    package mutating func recordFailure() { delay = min(delay * 2, Self.delays.upperBound) }

    /// Returns whether the API will have been busy for so long that this is a problem.
    package mutating func recordBusy(retryAfter: Nanoseconds?, at now: Instant) -> Bool {
        recordFailure()
        let since: Instant = busySince ?? now
        (notBefore, busySince) = (now + (retryAfter ?? .zero), since)
        return notBefore - since >= Self.patience
    }
}
