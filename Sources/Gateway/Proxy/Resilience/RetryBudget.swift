import Model
import Posix

/// Limits the retries to one upstream to a percentage of its requests, so that a retry storm cannot bury a failing
/// service. A minimum rate is always allowed, so that a service with little traffic gets retries too.
///
/// The budget counts all recent requests rather than concurrent ones, because fast failures are never many at once and
/// would evade a concurrency limit. The sliding `window` is approximated by two halves, with an error of up to half its
/// length.
package struct RetryBudget: Sendable {

    package static let window = Nanoseconds.seconds(10)
    private static let halfWindow = window / 2

    private var halfStartedAt: Instant
    private var requestsAtHalfStart = 0
    private var retries = 0
    /// The number of requests to the upstream in the previous half of the retry budget's sliding window.
    private var previousRequests = 0
    private var previousRetries = 0

    package init(at now: Instant) { halfStartedAt = now }

    /// Takes one retry from the budget. Returns false if the budget is exhausted.
    ///
    /// - Parameter requests: The upstream's cumulative request count.
    package mutating func tryWithdraw(_ settings: RetryBudgetSettings, requests: Int, at now: Instant) -> Bool {
        advance(requests, to: now)
        let recent = previousRequests + max(0, requests - requestsAtHalfStart)
        let minimum = settings.minimumPerSecond * Int(RetryBudget.window.seconds)
        guard previousRetries + retries < max(minimum, recent * settings.percent / 100) else { return false }
        retries += 1
        return true
    }

    private mutating func advance(_ requests: Int, to now: Instant) {
        let elapsed = now - halfStartedAt
        guard elapsed >= RetryBudget.halfWindow else { return }
        // More than half of the retry budget's window may have passed since the last retry, so assume that the new
        // requests arrived evenly over that time.
        let newRequests = Double(max(0, requests - requestsAtHalfStart))
        previousRequests = Int(newRequests * RetryBudget.halfWindow.seconds / elapsed.seconds)
        previousRetries = elapsed < RetryBudget.window ? retries : 0
        requestsAtHalfStart = requests
        retries = 0
        halfStartedAt = now
    }
}
