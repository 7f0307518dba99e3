import Posix
import Proxy
import Testing

/// Tests which requests probe an upstream while none of its backends is reachable. The outage starts at time zero.
@Suite struct OutageProberTests {
    private static func at(_ milliseconds: UInt64) -> Instant { Instant.zero + .milliseconds(milliseconds) }

    private func turn(_ outage: inout UpstreamOutageProber, _ milliseconds: UInt64, isFirst: Bool = true)
        -> UpstreamOutageProber.Decision
    {
        outage.decide(since: .zero, isFirst: isFirst, at: Self.at(milliseconds))
    }

    @Test func oneRequestProbesWhileOthersWait() {
        var outage = UpstreamOutageProber()
        outage.recordFailure(at: .zero)
        #expect(turn(&outage, 10) == .wait, "it has just failed")
        #expect(turn(&outage, 50) == .probe)
        #expect(turn(&outage, 50) == .wait && turn(&outage, 99) == .wait)
        #expect(turn(&outage, 200, isFirst: false) == .wait, "others were there before")
        #expect(turn(&outage, 200) == .probe)
    }

    @Test func longOutageFailsFastAndProbesEvery100Milliseconds() {
        var outage = UpstreamOutageProber()
        #expect(turn(&outage, 4_999) == .probe && turn(&outage, 4_999) == .wait)
        let turns = (5_000..<6_000).map { turn(&outage, $0) }
        #expect(turns.count { $0 == .probe } == 10)
        #expect(!turns.contains(.wait))
    }

    @Test func wakesWaitersOneAtATimeWhileProbesFail() {
        var outage = UpstreamOutageProber()
        var woken = 0
        for time in stride(from: UInt64(0), to: 1_000, by: 10) {
            let count = outage.poll(at: Self.at(time))
            woken += count
            for _ in 0..<count {
                #expect(turn(&outage, time) == .probe)
                outage.recordFailure(at: Self.at(time))
            }
            #expect(turn(&outage, time) == .wait)
        }
        #expect(woken == 20)
    }

    /// Waiters are woken before any response arrives, because the first request on the connection may take minutes.
    @Test func wakesExponentiallyMoreWaitersOnceConnected() {
        var outage = UpstreamOutageProber()
        _ = outage.poll(at: .zero)
        outage.recordConnected()
        let woken = (1...10).map { outage.poll(at: Self.at(50 * $0)) }
        #expect(woken == [2, 4, 8, 16, 32, 64, 128, 256, 256, 256])
        #expect(turn(&outage, 9_000, isFirst: false) == .wait, "an answer is near, however long the outage was")
        outage.recordFailure(at: Self.at(9_000))
        #expect(turn(&outage, 9_001) == .fail)
        #expect(outage.poll(at: Self.at(9_050)) == 1)
    }

    /// A request that waits from the start of the outage sees one more probe after its timeout, which finds a backend
    /// that was down for exactly that long.
    @Test func waiterOutlastsOneProbeAfterItsTimeout() {
        var outage = UpstreamOutageProber()
        let deadline = UpstreamOutageProber.deadline(of: .seconds(1), from: .zero)
        #expect(deadline >= Self.at(1_000) + UpstreamOutageProber.probeInterval)
        #expect(!outage.hasExpired(deadline, of: .seconds(1), at: Self.at(1_050)))
        #expect(outage.hasExpired(deadline, of: .seconds(1), at: deadline))
        outage.recordConnected()
        #expect(!outage.hasExpired(deadline, of: .seconds(1), at: deadline), "a backend is coming back")
        #expect(outage.hasExpired(deadline, of: .seconds(1), at: deadline + .seconds(1)))
    }
}
