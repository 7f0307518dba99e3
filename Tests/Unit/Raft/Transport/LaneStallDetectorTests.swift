import Posix
import Raft
import Testing

struct LaneStallDetectorTests {
    private struct Lane {
        var detector = LaneStallDetector()
        var now = Instant.zero + .seconds(100)
        var roundTripTime = Nanoseconds.zero
        var acknowledgedBytes: UInt64 = 0

        /// Runs `count` checks, 25 ms apart, that find unacknowledged data. Returns the number of probes.
        @discardableResult
        mutating func check(_ count: Int, progress: UInt64 = 0, isWindowFull: Bool = true, wasPaused: Bool = false)
            -> Int
        {
            (0..<count).count { _ in
                now = now + .milliseconds(25)
                acknowledgedBytes += progress
                let sample = LaneStallDetector.Sample(
                    acknowledgedBytes: acknowledgedBytes, sinceLastAcknowledgement: .seconds(1),
                    roundTripTime: roundTripTime, isWindowFull: isWindowFull)
                detector.record(sample, wasPaused: wasPaused, at: now)
                return detector.startProbe(at: now)
            }
        }

        mutating func startsProbe(after delay: Nanoseconds) -> Bool {
            now = now + delay
            return detector.startProbe(at: now)
        }

        mutating func isReplacedOnAnswer() -> Bool { detector.recordAnswer(at: now) }
    }

    @Test(arguments: [false, true]) func anOutageReplacesOnlyABlockedConnection(isWindowFull: Bool) {
        var lane = Lane()
        #expect(lane.check(3, isWindowFull: isWindowFull) == 0)
        #expect(lane.check(2, isWindowFull: isWindowFull) == 2)
        #expect(lane.detector.isBlocked == isWindowFull)
        #expect(lane.isReplacedOnAnswer() == isWindowFull)
    }

    @Test func aSlowLinkIsNotProbed() {
        var lane = Lane(roundTripTime: .milliseconds(300))
        for _ in 0..<10 { #expect(lane.check(1, progress: 1) + lane.check(20) == 0) }
        #expect(!lane.detector.isBlocked)
    }

    /// The connection must time out, or `MTUBlackHoleDetector` would never report it.
    @Test func aPathThatLosesOnlyLargePacketsKeepsItsConnection() {
        var lane = Lane()
        var probes = 0
        for _ in 0..<80 where lane.check(1) == 1 {
            probes += 1
            #expect(lane.isReplacedOnAnswer() == false)
        }
        #expect(probes == 4)
    }

    @Test(arguments: [(UInt64(0), 12), (100, 2)])
    func aProbeWaitsForTheRoundTripOfASYN(milliseconds: UInt64, probes: Int) {
        var lane = Lane(roundTripTime: .milliseconds(100))
        lane.detector.recordConnect(roundTripTime: .milliseconds(milliseconds))
        lane.check(11)
        #expect(lane.check(12) == probes)
    }

    @Test func aConnectionThatRecoversIsKept() {
        var lane = Lane()
        lane.check(10)
        lane.check(1, progress: 1)
        #expect(!lane.detector.isProbing)
        #expect(lane.isReplacedOnAnswer() == false)
    }

    @Test func aPausedProcessNeedsNoUnansweredProbe() {
        var lane = Lane()
        #expect(lane.check(1, wasPaused: true) == 1)
        #expect(lane.isReplacedOnAnswer() == true)
    }

    @Test func aLostConnectionIsProbedForALimitedTime() {
        var lane = Lane()
        lane.detector.recordLoss(at: lane.now)
        #expect(lane.startsProbe(after: .zero) == false)
        #expect(lane.startsProbe(after: .seconds(9)) == true)
        var answered = lane
        #expect(answered.isReplacedOnAnswer() == true)
        #expect(lane.startsProbe(after: .seconds(1)) == false)
    }
}
