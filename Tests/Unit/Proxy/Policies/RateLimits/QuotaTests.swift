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

    /// Returns a leader without peers, and its limiter.
    private func leader(at time: WallTime = .now()) -> (RateLimitCoordinator, RateLimiter) {
        let limiter = RateLimiter()
        var coordinator = RateLimitCoordinator(limiter) { time }
        let cluster = RateLimitCoordinator.ClusterSnapshot(
            role: .owner, voters: 1, connectedPeers: [], openedConnections: 0)
        coordinator.update(cluster, at: Self.start)
        return (coordinator, limiter)
    }

    private func admitted(_ limiter: RateLimiter, of requests: Int, resetsIn hours: UInt64) -> Int {
        (0..<10).count { _ in
            acquire(limiter, quota(requests, resetsAt: Self.start + Self.hour * hours), at: Self.start) == .admitted
        }
    }

    @Test func usageBeyondThePeriodsEndIsAdoptedAndThenIgnoresTheClock() throws {
        let ((_, old), (_, new), time) = (leader(), leader(), WallTime.now())
        // A stored file can state two requests as a bucket that is full two seconds after the period's end.
        let refill = GCRAParameters(RateLimit.Rate(requests: 1, period: Self.hour * 5 + .seconds(2)))
        #expect(acquire(old, refill, at: Self.start) == .admitted)
        RateLimitCheckpoint(of: old, outlasting: .zero, at: Self.start, time).restore(into: new, at: Self.start, time)
        #expect(admitted(new, of: 3, resetsIn: 5) == 1)
        #expect(admitted(new, of: 4, resetsIn: 4) == 1 && admitted(new, of: 5, resetsIn: 6) == 1)
        let (_, restarted) = leader()
        let bytes = RateLimitCheckpoint(of: new, outlasting: .seconds(30), at: Self.start, time).encoded()
        try RateLimitCheckpoint(decoding: bytes).restore(into: restarted, at: Self.start, time + Self.hour * 2)
        #expect(admitted(restarted, of: 7, resetsIn: 9) == 2)
    }

    @Test func theLargestQuotaIsExactAcrossMessagesAndRestarts() throws {
        var (coordinator, limiter) = leader()
        let (requests, time, now) = (RateLimit.Rate.maxQuota, WallTime.now(), Self.start + Self.hour)
        _ = coordinator.advance(at: now)
        let request = RateLimitQuotaRequest(
            key: 7, settings: quota(requests, resetsAt: .zero), waitingRequests: UInt32(requests - 3),
            expectedDemand: 0,
            returned: 0, resetsIn: Self.hour)
        let message = try RateLimitSyncMessage(decoding: RateLimitSyncMessage.quotaRequests([request]).encoded())
        coordinator.handle(message, from: NodeID(2), at: now)
        for case .send(let sent, _) in coordinator.advance(at: now) {
            #expect(try RateLimitSyncMessage(decoding: sent.encoded()) == sent)
        }
        let (_, restarted) = leader()
        let bytes = RateLimitCheckpoint(of: limiter, outlasting: .seconds(30), at: now, time).encoded()
        try RateLimitCheckpoint(decoding: bytes).restore(into: restarted, at: Self.start, time + Self.hour)
        #expect(admitted(restarted, of: requests, resetsIn: 5) == 3)
    }

    @Test func resetOutlivesOlderCountsAndCountsEndWithTheirPeriod() throws {
        let time = WallTime(secondsSince1970: 1_800_000_000)
        let plan = RateLimit(name: "plan", rate: .init(requests: 9, period: .seconds(1), reset: .daily), by: .consumer)
        let events = try Mailbox<RateLimiter.Event>(capacity: 4)
        let resetter = RateLimiter(events: events)
        for _ in 0..<2 { resetter.reset(plan, of: "acme", at: Self.start, time) }
        let resets = events.drain().compactMap { if case .quotaReset(let state) = $0 { state } else { nil } }
        let used = resets.map { RateLimitKeyState(key: $0.key, timeToFull: $0.timeToFull + .seconds(4)) }
        for (day, remainingKeys) in [(1, 1), (2, 0)] as [(UInt64, Int)] {
            var (coordinator, limiter) = leader(at: time + .seconds(day * 86_400))
            let counts = try [used[0], resets[1], used[0], used[1]].map { state in
                let message = try RateLimitSyncMessage(decoding: RateLimitSyncMessage.snapshot([state]).encoded())
                coordinator.handle(message, from: NodeID(2), at: Self.start)
                return limiter.usedRequests(of: "acme", in: plan, at: Self.start, time)
            }
            #expect(counts == [4, 0, 0, 4])
            _ = coordinator.advance(at: Self.start + Self.hour)
            #expect(limiter.keyCount == remainingKeys)
        }
    }

    @Test func countsAreKeptForAnHourAfterABootAndADayAfterAStep() {
        var trust = WallClockTrust()
        let hoursAndSteps: [(UInt64, UInt64)] = [(0, 0), (1, 0), (2, 1), (3, 960), (4, 0), (27, 0), (28, 0)]
        let verdicts = hoursAndSteps.map { hours, step in
            trust.trusts(WallTime(secondsSince1970: 0) + Self.hour * (hours + step), at: .zero + Self.hour * hours)
        }
        #expect(verdicts == [false, true, true, false, false, false, true])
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
