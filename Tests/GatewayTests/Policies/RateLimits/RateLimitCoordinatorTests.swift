import Gateway
import Posix
import Raft
import Testing

/// Tests how many requests three nodes admit together, and the messages that they exchange.
@Suite struct RateLimitCoordinatorTests {
    private static func rate(_ seed: UInt64) -> RateLimit.Rate {
        [
            RateLimit.Rate(requests: 500, span: .seconds(1)), RateLimit.Rate(requests: 50, span: .seconds(1), burst: 5),
            RateLimit.Rate(requests: 2000, span: .seconds(1), burst: 100),
            RateLimit.Rate(requests: 60, span: .seconds(60)), RateLimit.Rate(requests: 200, span: .seconds(1)),
        ][Int(seed % 5)]
    }

    private func expectLimitsHold(_ cluster: inout RateLimitSimulation) {
        #expect(cluster.excess <= cluster.tolerance, "\(cluster.excess) more than the limit")
        #expect(
            Double(cluster.admittedCount) >= 0.98 * Double(cluster.ideal) - 3,
            "\(cluster.admittedCount) of \(cluster.ideal)")
        cluster.settle()
        #expect(cluster.waiting == 0)
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func allNodesTogetherAdmitWhatTheLimitSays(seed: UInt64) {
        var cluster = RateLimitSimulation(seed: seed, Self.rate(seed))
        cluster.run(.seconds(5))
        expectLimitsHold(&cluster)
    }

    /// The measured excess excludes the requests that were admitted in the last 100 ms before an owner was killed.
    @Test(arguments: 0..<20 as Range<UInt64>)
    func noKillOrMoveOfTheOwnerChangesTheLimit(seed: UInt64) {
        var cluster = RateLimitSimulation(seed: seed, Self.rate(seed))
        var random = RandomSource(seed: seed ^ 0xabcd)
        for _ in 0..<7 {
            cluster.run(.milliseconds(UInt64(500 + random.below(1500))))
            if let dead = cluster.deadNode {
                cluster.restart(dead)
            } else {
                switch random.below(5) {
                case 0: cluster.changeLoad()
                case 1, 2: cluster.moveOwner()
                case 3: cluster.killOwner(isMachine: false)
                case _: cluster.killOwner(isMachine: true)
                }
            }
        }
        cluster.run(.seconds(1))
        expectLimitsHold(&cluster)
    }

    @Test func aBorrowerForgetsRefusalsSoon() {
        let (limiter, owner, begin) = (RateLimiter(), NodeID(2), Instant(nanoseconds: 1 << 40))
        let settings = GCRAParameters(RateLimit.Rate(requests: 1, span: .seconds(3600)))
        var agent = RateLimitCoordinator(limiter)
        let sight = RateLimitCoordinator.ClusterSnapshot(role: .borrower(of: owner), voters: 3, connected: [owner], openedConnections: 1)
        agent.follow(sight, at: begin)
        let waiter = SuspendedRequest(worker: 0, request: RequestSlot(0), number: 1)
        agent.ask(PendingRateLimitCheck(key: 7, settings: settings, waiter: waiter), at: begin)
        _ = agent.turn(at: begin)
        agent.received(.answers([QuotaResponse(key: 7, lent: 0, refused: .seconds(3600))]), from: owner, at: begin)
        var isNews = false
        _ = agent.turn(at: begin + .seconds(1))
        let soon = limiter.counts.take(7, settings, at: begin + .seconds(1), isNews: &isNews)
        _ = agent.turn(at: begin + .seconds(2))
        let later = limiter.counts.take(7, settings, at: begin + .seconds(2), isNews: &isNews)
        #expect(soon == .refused(.seconds(3599)) && later == .unknown)
        withExtendedLifetime(limiter) {}
    }

    @Test func notesAreReadAsTheyWereWritten() throws {
        let settings = GCRAParameters(RateLimit.Rate(requests: 10, span: .seconds(1)))
        let notes: [RateLimitMessage] = [
            .changes([RateLimitKeyState(key: 1, rest: .seconds(2))]),
            .questions([QuotaRequest(key: 2, settings: settings, waiting: 1, wanted: 3, returned: 2)]),
            .answers([QuotaResponse(key: 3, lent: 4, refused: .milliseconds(5))]),
            .uses([RateLimitUsage(key: 4, rest: .seconds(1), used: .milliseconds(6))]), .standing(.borrowerOfReceiver),
        ]
        for note in notes {
            let bytes = note.encoded()
            #expect(PeerMessageKind(of: bytes) == .limits)
            #expect(try RateLimitMessage(decoding: bytes) == note)
            for count in 0..<bytes.count {
                #expect(throws: BinaryDecodingError.self) { try RateLimitMessage(decoding: Array(bytes[..<count])) }
            }
        }
    }
}
