import Gateway
import Posix
import Testing

/// Tests the rate limit counts of a single node.
@Suite struct RateLimitTableTests {
    private final class ShardHarness {
        var part: RateLimitShard

        init(places: Int = 1 << 15) { part = RateLimitShard(seed: 1, mostPlaces: places) }

        func take(_ key: UInt64, _ settings: GCRAParameters, at now: Instant) -> RateLimitDecision {
            var isNews = false
            return part.take(key, settings, at: now, isNews: &isNews)
        }

        func change(to mode: RateLimitMode, at now: Instant) -> [RateLimitUsage] {
            var (uses, returned): ([RateLimitUsage], [QuotaRequest]) = ([], [])
            part.change(to: mode, at: now, into: &uses, &returned)
            return uses
        }

        func enter(_ key: UInt64, limit: UInt32, at now: Instant) -> Bool { part.enter(key, limit: limit, at: now) }
        var count: Int { part.count }
    }

    @Test func aBurstPassesAndThenOneAtATime() {
        let counts = ShardHarness()
        let settings = GCRAParameters(RateLimit.Rate(requests: 10, span: .seconds(1), burst: 3))
        let begin = Instant(nanoseconds: 1_000_000_000)
        for _ in 0..<3 { #expect(counts.take(1, settings, at: begin) == .admitted) }
        #expect(counts.take(1, settings, at: begin) == .refused(.milliseconds(100)))
        #expect(counts.take(2, settings, at: begin) == .admitted, "another key has its own count")
        let next = begin + .milliseconds(100)
        #expect(counts.take(1, settings, at: next) == .admitted)
        #expect(counts.take(1, settings, at: next) == .refused(.milliseconds(100)))
        counts.part.giveBack(1, settings)
        #expect(counts.take(1, settings, at: next) == .admitted)
        // While the counts have no owner, each of three nodes gets a third of the limit.
        let later = begin + .seconds(10)
        _ = counts.change(to: .part(of: 3), at: later)
        let admitted = (0..<3000).count {
            counts.take(1, settings, at: later + .milliseconds(UInt64($0) * 10)) == .admitted
        }
        #expect(100...102 ~= admitted, "\(admitted)")
        // Once the counts have an owner again, the requests that were admitted meanwhile count once.
        let end = later + .seconds(40)
        #expect(counts.take(1, settings, at: end) == .admitted)
        let use = RateLimitUsage(key: 1, rest: .milliseconds(100), used: .milliseconds(100))
        #expect(counts.change(to: .all, at: end).map(\.key) == [use.key])
        #expect((0..<3).count { _ in counts.take(1, settings, at: end) == .admitted } == 2)
    }

    /// Compares the table with plain token buckets in a dictionary, with more keys than the table retains.
    @Test(arguments: 0..<20 as Range<UInt64>)
    func countsLikeBucketsDo(seed: UInt64) {
        var random = RandomSource(seed: seed)
        let counts = ShardHarness(places: 1 << 12)
        let rate = RateLimit.Rate(
            requests: Int(1 + random.below(50)), span: .seconds(1), burst: Int(1 + random.below(5)))
        let settings = GCRAParameters(rate)
        var buckets: [UInt64: (level: Double, at: Instant)] = [:]
        var now = Instant(nanoseconds: 1 << 40)
        for _ in 0..<20_000 {
            now = now + .microseconds(UInt64(random.below(300)))
            let key = UInt64(1 + random.below(300))
            let bucket = buckets[key] ?? (Double(rate.burst), now)
            let level = min(bucket.level + (now - bucket.at).seconds * Double(rate.requests), Double(rate.burst))
            let isAdmitted = counts.take(key, settings, at: now) == .admitted
            // Skip levels so close to 1 that the two implementations may round differently.
            if abs(level - 1) > 1e-4 { #expect(isAdmitted == (level >= 1), "key \(key), level \(level)") }
            buckets[key] = (isAdmitted ? level - 1 : level, now)
        }
    }

    @Test func memoryIsBoundedAndWhoIsBlockedStaysSo() {
        let counts = ShardHarness(places: 1 << 10)
        let settings = GCRAParameters(RateLimit.Rate(requests: 1, span: .seconds(60), burst: 1000))
        let now = Instant(nanoseconds: 1 << 40)
        for _ in 0..<1000 { _ = counts.take(7, settings, at: now) }
        for key in 0..<100_000 as Range<UInt64> {
            #expect(counts.take(1000 + key, settings, at: now + .microseconds(key)) == .admitted)
        }
        #expect(counts.count < 1 << 10)
        #expect(counts.take(7, settings, at: now + .seconds(1)) != .admitted)
        counts.part.tidy(at: now + .seconds(100_000))
        #expect(counts.count == 0)
    }

    @Test func aMillionKeysFitIn64Megabytes() {
        let limiter = RateLimiter()
        let settings = GCRAParameters(RateLimit.Rate(requests: 1, span: .seconds(3600)))
        let now = Instant(nanoseconds: 1 << 40)
        var isNews = false
        for key in 1...1_000_000 as ClosedRange<UInt64> {
            _ = limiter.counts.take(mix(key), settings, at: now, isNews: &isNews)
        }
        #expect(limiter.keyCount == 1_000_000 && limiter.bytes <= 64_000_000, "\(limiter.bytes)")
    }

    @Test func requestsUnderWayAreCounted() {
        let counts = ShardHarness()
        let now = Instant(nanoseconds: 1 << 40)
        #expect(
            counts.enter(1, limit: 2, at: now) && counts.enter(1, limit: 2, at: now)
                && !counts.enter(1, limit: 2, at: now))
        counts.part.tidy(at: now + .seconds(100))
        #expect(!counts.enter(1, limit: 2, at: now + .seconds(100)), "they have not ended")
        counts.part.leave(1)
        #expect(counts.enter(1, limit: 2, at: now))
    }

    @Test func theBusiestKeysAreFound() {
        var table = BusyKeySketch()
        var random = RandomSource(seed: 3)
        func note(_ key: UInt64, refused: Float, _ subject: String) {
            Array(subject.utf8).withUnsafeBytes { table.note(key, requests: 1, refused: refused, $0) }
        }
        for _ in 0..<20_000 {
            let other = UInt64(1000 + random.below(10_000))
            note(other, refused: 0, "l\nother")
            if random.below(10) == 0 { note(7, refused: 1, "l\nbusy") }
        }
        let first = table.report(at: Instant(nanoseconds: 1)).first
        #expect(
            first?.limit == "l" && first?.subject == "busy" && (first?.refused ?? 0) > 1500,
            "\(String(describing: first))")
        let later = table.report(at: .now() + .seconds(1000))
        #expect(later.isEmpty)
    }
}
