import Model
import Posix
import Proxy
import Testing

/// Tests the rate limit counts of a single node.
@Suite struct RateLimitTableTests {
    private final class ShardHarness {
        var shard: RateLimitShard

        init(slots: Int = 1 << 15) { shard = RateLimitShard(seed: 1, maxCapacity: slots) }

        func take(_ key: UInt64, _ settings: GCRAParameters, at now: Instant) -> RateLimitDecision {
            var needsSync = false
            return shard.acquire(key, settings, at: now, needsSync: &needsSync)
        }

        func change(to mode: RateLimitQuotaMode, at now: Instant) -> [RateLimitUsage] {
            var (usages, returned): ([RateLimitUsage], [RateLimitQuotaRequest]) = ([], [])
            shard.switchMode(to: mode, at: now, into: &usages, &returned)
            return usages
        }

        func enter(_ key: UInt64, limit: UInt32, at now: Instant) -> Bool {
            shard.acquireConcurrent(key, limit: limit, at: now)
        }
        var count: Int { shard.count }
    }

    @Test func admitsBurstThenSteadyRate() {
        let table = ShardHarness()
        let settings = GCRAParameters(RateLimit.Rate(requests: 10, period: .seconds(1), burst: 3))
        let start = Instant(nanoseconds: 1_000_000_000)
        for _ in 0..<3 { #expect(table.take(1, settings, at: start) == .admitted) }
        #expect(table.take(1, settings, at: start) == .refused(.milliseconds(100)))
        #expect(table.take(2, settings, at: start) == .admitted, "another key has its own count")
        let next = start + .milliseconds(100)
        #expect(table.take(1, settings, at: next) == .admitted)
        #expect(table.take(1, settings, at: next) == .refused(.milliseconds(100)))
        table.shard.refund(1, settings)
        #expect(table.take(1, settings, at: next) == .admitted)
        // While the counts have no owner, each of three nodes gets a third of the limit.
        let later = start + .seconds(10)
        _ = table.change(to: .equalShare(of: 3), at: later)
        let admitted = (0..<3000).count {
            table.take(1, settings, at: later + .milliseconds(UInt64($0) * 10)) == .admitted
        }
        #expect(100...102 ~= admitted, "\(admitted)")
        // Once the counts have an owner again, the requests that were admitted meanwhile count once.
        let end = later + .seconds(40)
        #expect(table.take(1, settings, at: end) == .admitted)
        let usage = RateLimitUsage(key: 1, timeToFull: .milliseconds(100), used: .milliseconds(100))
        #expect(table.change(to: .owner, at: end).map(\.key) == [usage.key])
        #expect((0..<3).count { _ in table.take(1, settings, at: end) == .admitted } == 2)
    }

    /// Compares the table with plain token buckets in a dictionary, with more keys than the table retains.
    @Test(arguments: 0..<UInt64(isOptimizedBuild ? 20 : 2))
    func matchesTokenBucketModel(seed: UInt64) {
        var random = RandomSource(seed: seed)
        let table = ShardHarness(slots: 1 << 12)
        let rate = RateLimit.Rate(
            requests: Int(1 + random.below(50)), period: .seconds(1), burst: Int(1 + random.below(5)))
        let settings = GCRAParameters(rate)
        var buckets: [UInt64: (level: Double, at: Instant)] = [:]
        var now = Instant(nanoseconds: 1 << 40)
        for _ in 0..<20_000 {
            now = now + .microseconds(UInt64(random.below(300)))
            let key = UInt64(1 + random.below(300))
            let bucket = buckets[key] ?? (Double(rate.burst), now)
            let level = min(bucket.level + (now - bucket.at).seconds * Double(rate.requests), Double(rate.burst))
            let isAdmitted = table.take(key, settings, at: now) == .admitted
            // Skip levels so close to 1 that the two implementations may round differently.
            if abs(level - 1) > 1e-4 { #expect(isAdmitted == (level >= 1), "key \(key), level \(level)") }
            buckets[key] = (isAdmitted ? level - 1 : level, now)
        }
    }

    @Test func memoryIsBoundedAndBlockedKeysStayBlocked() {
        let table = ShardHarness(slots: 1 << 10)
        let settings = GCRAParameters(RateLimit.Rate(requests: 1, period: .seconds(60), burst: 1000))
        let now = Instant(nanoseconds: 1 << 40)
        for _ in 0..<1000 { _ = table.take(7, settings, at: now) }
        for key in 0..<100_000 as Range<UInt64> {
            #expect(table.take(1000 + key, settings, at: now + .microseconds(key)) == .admitted)
        }
        #expect(table.count < 1 << 10)
        #expect(table.take(7, settings, at: now + .seconds(1)) != .admitted)
        table.shard.trim(at: now + .seconds(100_000))
        #expect(table.count == 0)
    }

    @Test func aMillionKeysFitIn64Megabytes() {
        let limiter = RateLimiter()
        let settings = GCRAParameters(RateLimit.Rate(requests: 1, period: .seconds(3600)))
        let now = Instant(nanoseconds: 1 << 40)
        var needsSync = false
        for key in 1...1_000_000 as ClosedRange<UInt64> {
            _ = limiter.store.acquire(mix(key), settings, at: now, needsSync: &needsSync)
        }
        #expect(limiter.keyCount == 1_000_000 && limiter.bytes <= 64_000_000, "\(limiter.bytes)")
    }

    @Test func limitsRequestsInFlight() {
        let table = ShardHarness()
        let now = Instant(nanoseconds: 1 << 40)
        #expect(
            table.enter(1, limit: 2, at: now) && table.enter(1, limit: 2, at: now)
                && !table.enter(1, limit: 2, at: now))
        table.shard.trim(at: now + .seconds(100))
        #expect(!table.enter(1, limit: 2, at: now + .seconds(100)), "they have not ended")
        table.shard.releaseConcurrent(1)
        #expect(table.enter(1, limit: 2, at: now))
    }

    @Test func theBusiestKeysAreFound() {
        var sketch = BusyRateLimitKeySketch()
        var random = RandomSource(seed: 3)
        func record(_ key: UInt64, refused: Float, _ subject: String) {
            Array(subject.utf8).withUnsafeBytes { sketch.record(key, requests: 1, refused: refused, $0) }
        }
        for _ in 0..<20_000 {
            let other = UInt64(1000 + random.below(10_000))
            record(other, refused: 0, "l\nother")
            if random.below(10) == 0 { record(7, refused: 1, "l\nbusy") }
        }
        let first = sketch.report(at: Instant(nanoseconds: 1)).first
        #expect(
            first?.limit == "l" && first?.subject == "busy" && (first?.refused ?? 0) > 1500,
            "\(String(describing: first))")
        let later = sketch.report(at: .now() + .seconds(1000))
        #expect(later.isEmpty)
    }
}
