import Posix
import Testing
import gwnode

/// In all these tests, node 1 is the leader of term 3 and fails at 1 s.
@Suite struct DrillTimelineTests {
    private static func at(_ milliseconds: UInt64) -> Instant {
        Instant(nanoseconds: 1_000_000_000 + milliseconds * 1_000_000)
    }

    private static let beforeFault = Instant(nanoseconds: 990_000_000)
    private var timeline = FailoverDrillTimeline(faultTime: Self.at(0), leader: 1, term: 3)

    private mutating func recordStatus(_ time: UInt64, term: UInt64, leader: UInt64?, holder: UInt64?) {
        timeline.record(.init(at: Self.at(time), term: term, leader: leader, holders: [holder]))
    }

    private mutating func recordRequest(_ opened: UInt64, until ended: UInt64, succeeded: Bool) {
        timeline.record(.init(startTime: Self.at(opened), endTime: Self.at(ended), succeeded: succeeded))
    }

    @Test mutating func measuresEachStepFromFault() {
        recordStatus(1, term: 3, leader: 1, holder: 1)
        recordStatus(8, term: 3, leader: nil, holder: 1)
        recordStatus(12, term: 4, leader: 2, holder: 1)
        recordStatus(13, term: 4, leader: 2, holder: 2)
        recordStatus(14, term: 4, leader: 2, holder: 2)
        recordRequest(2, until: 1002, succeeded: false)
        recordRequest(7, until: 1007, succeeded: false)
        recordRequest(12, until: 15, succeeded: true)
        recordRequest(17, until: 18, succeeded: true)
        #expect(
            timeline.result
                == FailoverDrillRoundResult(
                    detection: .milliseconds(8), election: .milliseconds(12), address: .milliseconds(13),
                    firstResponse: .milliseconds(15), lost: 2))
    }

    @Test mutating func ignoresEventsBeforeFault() {
        timeline.record(.init(at: Self.beforeFault, term: 9, leader: 2, holders: [2]))
        timeline.record(.init(startTime: Self.beforeFault, endTime: Self.beforeFault, succeeded: false))
        #expect(timeline.result == FailoverDrillRoundResult())
    }

    /// Of two independent observations, the earlier one counts, whichever is recorded first.
    @Test mutating func usesEarliestOfSeveralObservations() {
        recordStatus(20, term: 4, leader: 2, holder: 2)
        recordStatus(9, term: 4, leader: 2, holder: 2)
        #expect(timeline.result.address == .milliseconds(9))
    }

    /// A response between two lost requests does not end the outage.
    @Test mutating func firstResponseIsMeasuredAfterLastLoss() {
        recordRequest(1, until: 3, succeeded: true)
        recordRequest(6, until: 8, succeeded: false)
        recordRequest(11, until: 12, succeeded: true)
        recordRequest(16, until: 17, succeeded: false)
        recordRequest(21, until: 25, succeeded: true)
        #expect(timeline.result.firstResponse == .milliseconds(25) && timeline.result.lost == 2)
    }

    @Test mutating func aPlannedMoveLosesNothing() {
        recordRequest(1, until: 3, succeeded: true)
        recordStatus(5, term: 4, leader: 2, holder: 2)
        recordRequest(6, until: 8, succeeded: true)
        #expect(timeline.result.firstResponse == .milliseconds(3) && timeline.result.lost == 0)
    }

    @Test mutating func roundEndsOnceRequestsStopFailing() {
        recordRequest(2, until: 1002, succeeded: false)
        recordRequest(30, until: 31, succeeded: true)
        recordStatus(20, term: 4, leader: nil, holder: nil)
        #expect(!timeline.isOver(at: Self.at(2000), oldestPendingStart: nil), "nobody has the address")
        recordStatus(28, term: 4, leader: 2, holder: 2)
        #expect(!timeline.isOver(at: Self.at(300), oldestPendingStart: nil), "too soon")
        #expect(!timeline.isOver(at: Self.at(600), oldestPendingStart: Self.at(20)), "an old request may still be lost")
        #expect(timeline.isOver(at: Self.at(600), oldestPendingStart: Self.at(598)))
        recordRequest(450, until: 590, succeeded: false)
        #expect(!timeline.isOver(at: Self.at(700), oldestPendingStart: nil), "lost again")
    }

    /// Covers the case in which no other node's status can be queried.
    @Test mutating func roundCanEndWithoutStatusObservations() {
        recordRequest(2, until: 3, succeeded: true)
        #expect(!timeline.isOver(at: Self.at(1000), oldestPendingStart: nil), "the fault may not have shown yet")
        #expect(timeline.isOver(at: Self.at(4000), oldestPendingStart: nil))
        recordRequest(6, until: 1006, succeeded: false)
        #expect(!timeline.isOver(at: Self.at(4000), oldestPendingStart: nil), "no answer since")
        recordRequest(50, until: 51, succeeded: true)
        #expect(timeline.isOver(at: Self.at(1100), oldestPendingStart: nil))
    }

    @Test mutating func aFaultLastsUntilItCountsAsADeath() {
        recordStatus(60, term: 4, leader: 2, holder: 2)
        #expect(timeline.isFaultTooBrief(at: Self.at(560)) && !timeline.isFaultTooBrief(at: Self.at(561)))
    }
}
