import Model
import Posix
import Proxy
import Testing

@Suite struct RetryBudgetTests {
    private func instant(_ milliseconds: Int) -> Instant { Instant(nanoseconds: UInt64(milliseconds) * 1_000_000) }

    @Test func lowTrafficGetsMinimumRetries() {
        var budget = RetryBudget(at: .zero)
        let settings = RetryBudgetSettings(percent: 20, minimumPerSecond: 1)
        let granted = (0..<50).count { budget.tryWithdraw(settings, requests: $0 + 1, at: instant(1_000)) }
        #expect(granted == 10, "one a second of the window")
    }

    @Test func emptyBudgetGrantsNothing() {
        var budget = RetryBudget(at: .zero)
        let settings = RetryBudgetSettings(percent: 0, minimumPerSecond: 0)
        let isGranted = budget.tryWithdraw(settings, requests: 1_000_000, at: instant(1))
        #expect(!isGranted)
    }

    @Test func newRequestsReplenishBudget() {
        var budget = RetryBudget(at: .zero)
        let settings = RetryBudgetSettings(percent: 10, minimumPerSecond: 0)
        func granted(requests: Int, at milliseconds: Int) -> Int {
            (0..<100).count { _ in budget.tryWithdraw(settings, requests: requests, at: instant(milliseconds)) }
        }
        #expect(granted(requests: 100, at: 1) == 10)
        #expect(granted(requests: 200, at: 2) == 10)
        #expect(granted(requests: 200, at: 6_000) == 0)
        #expect(granted(requests: 300, at: 7_000) == 6, "the half before counts")
        // Two half-windows later the earlier retries no longer count, and the earlier requests count as if they were
        // spread evenly.
        #expect(granted(requests: 300, at: 17_000) == 4)
        #expect(granted(requests: 300, at: 28_000) == 0)
    }

    @Test func requestsSinceLastRetryAreSpreadEvenly() {
        var budget = RetryBudget(at: .zero)
        let settings = RetryBudgetSettings(percent: 10, minimumPerSecond: 0)
        // 36,000 requests per hour are 50 per five seconds.
        let granted = (0..<100).count { _ in budget.tryWithdraw(settings, requests: 36_000, at: instant(3_600_000)) }
        #expect(granted == 5)
    }

    /// For any pattern of requests and failures, the retries over the whole run stay within the configured percentage.
    @Test(arguments: (1...20).map { UInt64($0) * 7_919 })
    func retryStormStaysWithinBudget(seed: UInt64) {
        var random = RandomSource(seed: seed)
        let settings = RetryBudgetSettings(percent: Int(random.below(30)), minimumPerSecond: 0)
        var budget = RetryBudget(at: .zero)
        var (requests, retries, milliseconds) = (0, 0, 0)
        for _ in 0..<20_000 {
            milliseconds += Int(random.below(20))
            requests += 1
            for _ in 0..<random.below(4)
            where budget.tryWithdraw(settings, requests: requests, at: instant(milliseconds)) {
                retries += 1
            }
        }
        #expect(retries * 100 <= requests * settings.percent, "\(retries) of \(requests), \(settings.percent) %")
    }

    @Test func backoffGrowsWithJitterAfterImmediateFirstRetry() {
        let policy = RetryPolicy(backoff: .milliseconds(20), maximumBackoff: .milliseconds(100))
        var random = RandomSource(seed: 1)
        func maxBackoff(_ retry: Int) -> Nanoseconds {
            (0..<2_000).map { _ in policy.backoffDelay(before: retry, random: &random) }.max()!
        }
        #expect(maxBackoff(1) == .zero)
        for (retry, bound) in [(2, 20), (3, 40), (4, 80), (5, 100), (12, 100)] {
            let backoff = maxBackoff(retry)
            #expect(backoff <= .milliseconds(UInt64(bound)) && backoff > .milliseconds(UInt64(bound) * 9 / 10))
        }
    }
}
