import Posix
import Testing
import VirtualIP

private let address = IPAddress("10.0.0.1")!
private let otherMAC: [UInt8] = [2, 0, 0, 0, 0, 9]

private func at(_ milliseconds: UInt64) -> Instant { .zero + .milliseconds(milliseconds) }

@Suite struct AddressConflictDetectorTests {
    private var detector = AddressConflictDetector()

    init() { detector.setHeld([address], at: at(1000)) }

    @Test mutating func probesAfterTheClaimAndThenPeriodically() {
        #expect(detector.nextDeadline == at(1200) && detector.takeDueProbes(at: at(1199)) == [])
        #expect(detector.takeDueProbes(at: at(1200)) == [address])
        #expect(detector.nextDeadline == at(11_200))
    }

    @Test mutating func repliesToTwoProbesConfirmAConflict() {
        _ = detector.takeDueProbes(at: at(1200))
        detector.handleReply(address, from: otherMAC, at: at(1201))
        #expect(detector.conflicts == [:] && detector.nextDeadline == at(1701))
        #expect(detector.takeDueProbes(at: at(1701)) == [address])
        detector.handleReply(address, from: otherMAC, at: at(1702))
        #expect(detector.conflicts == [address: otherMAC])
    }

    /// The replies could be the previous holder's last packet and an immediate repeat of it.
    @Test mutating func repliesToOneProbeAreNotAConflict() {
        _ = detector.takeDueProbes(at: at(1200))
        detector.handleReply(address, from: otherMAC, at: at(1201))
        detector.handleReply(address, from: otherMAC, at: at(1202))
        for second in UInt64(2)...60 { _ = detector.takeDueProbes(at: at(second * 1000)) }
        #expect(detector.conflicts == [:])
    }

    @Test mutating func conflictClearsAfterThreeUnansweredProbes() {
        detector.handleReply(address, from: otherMAC, at: at(1201))
        detector.handleReply(address, from: otherMAC, at: at(1801))
        #expect(detector.conflicts == [address: otherMAC])
        var probeCount = 0
        var now = at(1801)
        while detector.conflicts != [:] {
            now = max(now, detector.nextDeadline)
            probeCount += detector.takeDueProbes(at: now).count
        }
        #expect(probeCount == 4)
    }

    @Test mutating func ignoresAddressesThatAreNotHeld() {
        detector.setHeld([], at: at(1100))
        detector.handleReply(address, from: otherMAC, at: at(1201))
        detector.handleReply(address, from: otherMAC, at: at(2201))
        #expect(detector.conflicts == [:] && detector.nextDeadline == .distantFuture)
    }
}
