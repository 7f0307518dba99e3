import Gateway
import Posix
import Testing

/// Tests which requests probe an upstream while none of its backends is reachable. The outage starts at time zero.
@Suite struct OutageProberTests {
    private static func at(_ milliseconds: UInt64) -> Instant { Instant.zero + .milliseconds(milliseconds) }

    private func turn(_ outage: inout OutageProber, _ milliseconds: UInt64, isFirst: Bool = true) -> OutageProber.Decision {
        outage.turn(since: .zero, isFirst: isFirst, at: Self.at(milliseconds))
    }

    @Test func oneAtATimeTriesAndTheOthersWait() {
        var outage = OutageProber()
        outage.failed(at: .zero)
        #expect(turn(&outage, 10) == .waits, "it has just failed")
        #expect(turn(&outage, 50) == .tries)
        #expect(turn(&outage, 50) == .waits && turn(&outage, 99) == .waits)
        #expect(turn(&outage, 200, isFirst: false) == .waits, "others were there before")
        #expect(turn(&outage, 200) == .tries)
    }

    @Test func laterRequestsFailAtOnceAndOneInAHundredMillisecondsTries() {
        var outage = OutageProber()
        #expect(turn(&outage, 4_999) == .tries && turn(&outage, 4_999) == .waits)
        let turns = (5_000..<6_000).map { turn(&outage, $0) }
        #expect(turns.count { $0 == .tries } == 10)
        #expect(!turns.contains(.waits))
    }

    @Test func thoseWhoWaitAreCalledOneByOneWhileAllFail() {
        var outage = OutageProber()
        var called = 0
        for time in stride(from: UInt64(0), to: 1_000, by: 10) {
            let count = outage.look(at: Self.at(time))
            called += count
            for _ in 0..<count {
                #expect(turn(&outage, time) == .tries)
                outage.failed(at: Self.at(time))
            }
            #expect(turn(&outage, time) == .waits)
        }
        #expect(called == 20)
    }

    /// Waiters are woken before any response arrives, because the first request on the connection may take minutes.
    @Test func aConnectionThatStandsIsFollowedByMoreAndMore() {
        var outage = OutageProber()
        _ = outage.look(at: .zero)
        outage.connected()
        let called = (1...10).map { outage.look(at: Self.at(50 * $0)) }
        #expect(called == [2, 4, 8, 16, 32, 64, 128, 256, 256, 256])
        #expect(turn(&outage, 9_000, isFirst: false) == .waits, "an answer is near, however long the outage was")
        outage.failed(at: Self.at(9_000))
        #expect(turn(&outage, 9_001) == .fails)
        #expect(outage.look(at: Self.at(9_050)) == 1)
    }

    /// A request that waits from the start of the outage sees one more probe after its timeout, which finds a backend
    /// that was down for exactly that long.
    @Test func nobodyGivesUpBeforeTheTryAfterItsTime() {
        var outage = OutageProber()
        let end = OutageProber.end(of: .seconds(1), from: .zero)
        #expect(end >= Self.at(1_000) + OutageProber.interval)
        #expect(!outage.isOver(end, of: .seconds(1), at: Self.at(1_050)))
        #expect(outage.isOver(end, of: .seconds(1), at: end))
        outage.connected()
        #expect(!outage.isOver(end, of: .seconds(1), at: end), "a backend is coming back")
        #expect(outage.isOver(end, of: .seconds(1), at: end + .seconds(1)))
    }
}
