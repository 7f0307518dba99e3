import Posix
import Raft
import Testing
import VirtualIP

private func at(_ milliseconds: UInt64) -> Instant { .zero + .milliseconds(milliseconds) }

@Suite struct AddressReleaseNoticeTests {
    private let notice = VirtualIPReleaseNotice(node: NodeID(2), term: Term(9), cause: .processGone)
    private let key = ReleaseNoticeSigningKey(first: 0x0706_0504_0302_0100, second: 0x0f0e_0d0c_0b0a_0908)

    /// The vectors come from appendix A of the SipHash paper and from the reference implementation.
    @Test(
        arguments: [(0, 0x726f_db47_dd0e_0e31), (8, 0x93f5_f579_9a93_2462), (15, 0xa129_ca61_49be_45e5)]
            as [(UInt8, UInt64)])
    func sipHashMatchesTestVectors(count: UInt8, expected: UInt64) {
        #expect(SipHash.hash(Array(0..<count), key: SipHash.Key(key.first, key.second)) == expected)
    }

    @Test func signedNoticeRoundTrips() {
        let bytes = notice.encoded(key: key)
        #expect(bytes.count == VirtualIPReleaseNotice.byteCount)
        #expect(VirtualIPReleaseNotice(bytes) { $0 == NodeID(2) ? key : nil } == notice)
    }

    @Test func forgedOrTruncatedNoticeIsRejected() {
        let bytes = notice.encoded(key: key)
        #expect(VirtualIPReleaseNotice(bytes) { _ in nil } == nil)
        #expect(VirtualIPReleaseNotice(bytes) { _ in ReleaseNoticeSigningKey(first: 1, second: 2) } == nil)
        #expect(VirtualIPReleaseNotice(bytes + [0]) { _ in key } == nil)
        for offset in bytes.indices {
            var forged = bytes
            forged[offset] ^= 1
            #expect(VirtualIPReleaseNotice(forged) { _ in key } == nil)
            #expect(VirtualIPReleaseNotice(Array(bytes.prefix(offset))) { _ in key } == nil)
        }
    }
}

@Suite struct ReleaseNoticeScheduleTests {
    private var schedule = VirtualIPReleaseNoticeSchedule()

    @Test mutating func gatewayExitIsReportedRepeatedly() {
        schedule.update(holdsAddresses: true, lease: Term(3), isGatewayGone: false, now: at(0))
        #expect(schedule.nextDeadline == .distantFuture)
        schedule.update(holdsAddresses: false, lease: Term(3), isGatewayGone: true, now: at(100))
        var sentAt: [Instant] = []
        while schedule.nextDeadline != .distantFuture {
            let now = schedule.nextDeadline
            let due = schedule.takeDue(at: now)
            #expect(due?.term == Term(3) && due?.cause == .processGone)
            #expect(schedule.takeDue(at: now) == nil)
            sentAt.append(now)
        }
        #expect(sentAt == VirtualIPReleaseNoticeSchedule.offsets.map { at(100) + $0 })
    }

    @Test mutating func noNoticeWhileAddressesAreStillHeld() {
        schedule.update(holdsAddresses: true, lease: Term(3), isGatewayGone: true, now: at(0))
        #expect(schedule.takeDue(at: at(0)) == nil)
        schedule.update(holdsAddresses: false, lease: Term(3), isGatewayGone: true, now: at(5))
        #expect(schedule.takeDue(at: at(5))?.cause == .processGone)
    }

    @Test mutating func noNoticeForALeaseThatTheGatewayReleased() {
        schedule.update(holdsAddresses: true, lease: Term(3), isGatewayGone: false, now: at(0))
        schedule.update(holdsAddresses: false, lease: nil, isGatewayGone: false, now: at(1))
        schedule.update(holdsAddresses: false, lease: nil, isGatewayGone: true, now: at(2))
        #expect(schedule.takeDue(at: at(2)) == nil)
    }

    @Test mutating func reportsLeaseExpiryOnceAndThenTheGatewayExit() {
        schedule.update(holdsAddresses: true, lease: Term(3), isGatewayGone: false, now: at(0))
        schedule.update(holdsAddresses: false, lease: Term(3), isGatewayGone: false, now: at(40))
        #expect(schedule.takeDue(at: at(40))?.cause == .leaseExpired)
        while schedule.nextDeadline != .distantFuture { _ = schedule.takeDue(at: schedule.nextDeadline) }
        schedule.update(holdsAddresses: false, lease: Term(3), isGatewayGone: false, now: at(200))
        #expect(schedule.takeDue(at: at(200)) == nil)
        schedule.update(holdsAddresses: false, lease: Term(3), isGatewayGone: true, now: at(300))
        #expect(schedule.takeDue(at: at(300))?.cause == .processGone)
    }

    @Test mutating func noNoticeIfNoAddressWasHeld() {
        schedule.update(holdsAddresses: false, lease: Term(3), isGatewayGone: false, now: at(0))
        schedule.update(holdsAddresses: false, lease: Term(3), isGatewayGone: true, now: at(1))
        #expect(schedule.takeDue(at: at(1)) == nil)
    }
}
