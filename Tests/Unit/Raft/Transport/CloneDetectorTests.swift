import Posix
import Raft
import Testing

@Suite struct CloneDetectorTests {
    private let member = IPAddress(v4: 1)
    private let other = IPAddress(v4: 2)
    private let third = IPAddress(v4: 3)
    private let now = Instant.zero + .seconds(100)

    /// Connects from `first`, and returns whether a second connection from `other` counts as a clone.
    private func isClone(after first: IPAddress, isNewProcess: Bool = true, lastActivity: Instant?) -> Bool {
        var detector = CloneDetector()
        _ = detector.isClone(from: first, isNewProcess: true, memberAddress: member, lastActivity: nil, at: now)
        let result = detector.isClone(
            from: other, isNewProcess: isNewProcess, memberAddress: member, lastActivity: lastActivity, at: now)
        #expect(detector.clone(at: now) == (result ? other : nil))
        return result
    }

    @Test func anotherAddressIsRefusedEvenWhileTheMemberIsDown() { #expect(isClone(after: member, lastActivity: nil)) }

    @Test func oneProcessMayUseSeveralAddresses() {
        #expect(!isClone(after: member, isNewProcess: false, lastActivity: now))
    }

    @Test func aPeerBehindNATMayReturnFromAnotherAddressOnceItIsSilent() {
        #expect(isClone(after: third, lastActivity: now))
        #expect(!isClone(after: third, lastActivity: now - .seconds(10)))
    }
}
