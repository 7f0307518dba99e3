import Glibc
import Model
import Posix
import Proxy
import Raft
import Testing

/// Daily and monthly quotas, and the checkpoints by which buckets outlive a process.
@Suite struct QuotaTests {
    private static let start = Instant(nanoseconds: 1 << 40)
    private static let hour = Nanoseconds.seconds(3600)

    private func quota(_ requests: Int, resetsAt: Instant) -> GCRAParameters {
        var settings = GCRAParameters(RateLimit.Rate(requests: requests, period: .seconds(1), reset: .daily))
        settings.resetsAt = resetsAt
        return settings
    }

    private func acquire(_ limiter: RateLimiter, _ settings: GCRAParameters, at now: Instant) -> RateLimitDecision {
        var needsSync = false
        return limiter.store.acquire(7, settings, at: now, needsSync: &needsSync)
    }

    @Test func monthsAreThoseOfTheCalendar() {
        for day in stride(from: 0, to: 60_000, by: 3) {
            var (seconds, parts) = (time_t(day * 86_400 + 86_399), tm())
            gmtime_r(&seconds, &parts)
            let month = QuotaPeriod(.monthly, at: WallTime(secondsSince1970: seconds))
            guard month.firstDay == Int64(day) - Int64(parts.tm_mday) + 1, 28...31 ~= month.days else {
                Issue.record("day \(day) is in \(month)")
                return
            }
        }
        let lastSecondOfLeapFebruary = WallTime(secondsSince1970: 1_709_251_199)
        #expect(QuotaPeriod(.monthly, at: lastSecondOfLeapFebruary).days == 29)
        #expect(
            QuotaPeriod(.monthly, at: lastSecondOfLeapFebruary).timeLeft(at: lastSecondOfLeapFebruary) == .seconds(1))
    }

    @Test func quotaDoesNotRefillAndToleratesClockDifferences() {
        let (limiter, end) = (RateLimiter(), Self.start + Self.hour * 24)
        #expect(acquire(limiter, quota(3, resetsAt: end + .milliseconds(200)), at: Self.start) == .admitted)
        #expect(acquire(limiter, quota(3, resetsAt: end), at: Self.start + Self.hour) == .admitted)
        #expect(acquire(limiter, quota(3, resetsAt: end - .milliseconds(200)), at: end - Self.hour * 2) == .admitted)
        #expect(acquire(limiter, quota(3, resetsAt: end), at: end - Self.hour) == .refused(Self.hour))
        #expect(acquire(limiter, quota(4, resetsAt: end), at: end - Self.hour) == .admitted, "a raised quota")
    }

    @Test func leaderLendsAQuotaOnlyOnce() throws {
        let limiter = RateLimiter()
        defer { withExtendedLifetime(limiter) {} }
        var leader = RateLimitCoordinator(limiter)
        let cluster = RateLimitCoordinator.ClusterSnapshot(
            role: .owner, voters: 1, connectedPeers: [], openedConnections: 0)
        leader.update(cluster, at: Self.start)
        var lent: [UInt32] = []
        for hours in 1...3 as ClosedRange<UInt64> {
            let now = Self.start + Self.hour * hours
            _ = leader.advance(at: now)
            let request = RateLimitQuotaRequest(
                key: 7, settings: quota(3, resetsAt: .zero), waitingRequests: 2, expectedDemand: 0, returned: 0,
                resetsIn: Self.hour * (24 - hours))
            let message = try RateLimitSyncMessage(decoding: RateLimitSyncMessage.quotaRequests([request]).encoded())
            leader.handle(message, from: NodeID(2), at: now)
            for case .send(.quotaResponses(let responses), _) in leader.advance(at: now) {
                lent += responses.map(\.lent)
            }
        }
        #expect(lent == [2, 1, 0])
    }

    @Test func checkpointCarriesUsageOverARestart() throws {
        let (before, time) = (RateLimiter(), WallTime(secondsSince1970: 1_800_000_000))
        for _ in 0..<2 { _ = acquire(before, quota(3, resetsAt: Self.start + Self.hour * 5), at: Self.start) }
        var bytes = RateLimitCheckpoint(of: before, outlasting: .seconds(30), at: Self.start, time).encoded()
        let (after, boot) = (RateLimiter(), Instant(nanoseconds: 5))
        try RateLimitCheckpoint(decoding: bytes).restore(into: after, at: boot, time + Self.hour)
        let settings = quota(3, resetsAt: boot + Self.hour * 4)
        #expect(acquire(after, settings, at: boot) == .admitted)
        #expect(acquire(after, settings, at: boot) == .refused(Self.hour * 4))
        for index in bytes.indices {
            bytes[index] ^= 1
            #expect(throws: BinaryDecodingError.self) { try RateLimitCheckpoint(decoding: bytes) }
            bytes[index] ^= 1
        }
    }
}
