import Posix
import Testing
import VirtualIP

private let address = IPAddress("10.0.0.1")!
private let other: [UInt8] = [2, 0, 0, 0, 0, 9]

private func at(_ milliseconds: UInt64) -> Instant { .zero + .milliseconds(milliseconds) }

@Suite struct AddressConflictDetectorTests {
    private var holders = AddressConflictDetector()

    init() { holders.hold([address], at: at(1000)) }

    @Test mutating func neighboursAreAskedAfterTheClaimAndFromTimeToTime() {
        #expect(holders.nextDeadline == at(1200) && holders.questions(at: at(1199)) == [])
        #expect(holders.questions(at: at(1200)) == [address])
        #expect(holders.nextDeadline == at(11_200))
    }

    @Test mutating func whoAnswersTwiceHasTheAddress() {
        _ = holders.questions(at: at(1200))
        holders.heard(address, from: other, at: at(1201))
        #expect(holders.found == [:] && holders.nextDeadline == at(1701))
        #expect(holders.questions(at: at(1701)) == [address])
        holders.heard(address, from: other, at: at(1702))
        #expect(holders.found == [address: other])
    }

    /// The replies could be the previous holder's last packet and an immediate repeat of it.
    @Test mutating func oneAnswerIsNone() {
        _ = holders.questions(at: at(1200))
        holders.heard(address, from: other, at: at(1201))
        holders.heard(address, from: other, at: at(1202))
        for second in UInt64(2)...60 { _ = holders.questions(at: at(second * 1000)) }
        #expect(holders.found == [:])
    }

    @Test mutating func whoIsSilentForThreeQuestionsIsGone() {
        holders.heard(address, from: other, at: at(1201))
        holders.heard(address, from: other, at: at(1801))
        #expect(holders.found == [address: other])
        var asked = 0
        var now = at(1801)
        while holders.found != [:] {
            now = max(now, holders.nextDeadline)
            asked += holders.questions(at: now).count
        }
        #expect(asked == 4)
    }

    @Test mutating func whatIsNotHeldIsNobodysBusiness() {
        holders.hold([], at: at(1100))
        holders.heard(address, from: other, at: at(1201))
        holders.heard(address, from: other, at: at(2201))
        #expect(holders.found == [:] && holders.nextDeadline == .distantFuture)
    }
}
