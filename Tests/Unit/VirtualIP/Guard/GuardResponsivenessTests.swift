import Posix
import Testing
import VirtualIP

/// The guard's lease ends at 140 ms, and an extension is sent at 110 ms.
@Suite struct GuardResponsivenessTests {
    private var responsiveness = GuardResponsiveness()

    private func at(_ milliseconds: UInt64) -> Instant { .zero + .milliseconds(milliseconds) }

    private mutating func checkUnconfirmed(at now: Instant) -> GuardResponsiveness.Verdict {
        responsiveness.check(unconfirmedSince: at(110), holdsUntil: at(140), at: now)
    }

    @Test mutating func aHungGuardCostsTheLeadershipAndIsReplaced() {
        let first = checkUnconfirmed(at: at(110))
        let second = checkUnconfirmed(at: first.nextCheck)
        let third = checkUnconfirmed(at: second.nextCheck)
        #expect(first.nextCheck == at(190) && !first.hasMissedLease)
        #expect(second.hasMissedLease && !second.mustBeReplaced && third.mustBeReplaced)
    }

    @Test mutating func aGuardThatWasPausedWithItsGatewayGetsTimeToRespond() {
        _ = checkUnconfirmed(at: at(110))
        let verdict = checkUnconfirmed(at: at(1600))
        #expect(!verdict.hasMissedLease && !verdict.mustBeReplaced && verdict.nextCheck == at(1650))
    }

    @Test mutating func aGuardThatWaitsForTheKernelGetsMoreTime() {
        let busy = responsiveness.check(unconfirmedSince: at(110), holdsUntil: at(140), at: at(190)) { true }
        #expect(!busy.hasMissedLease && busy.nextCheck == at(640))
        let overdue = checkUnconfirmed(at: busy.nextCheck)
        #expect(overdue.hasMissedLease && !overdue.mustBeReplaced && overdue.nextCheck == at(5110))
    }

    @Test mutating func aLapseIsReportedOnlyOnceTheGuardResponds() {
        let late = checkUnconfirmed(at: at(150))
        let confirmed = responsiveness.check(unconfirmedSince: nil, holdsUntil: at(190), at: at(160))
        #expect(!late.hasRecoveredFromLapse && confirmed.hasRecoveredFromLapse)
    }
}
