import Posix
import Testing
import VirtualIP

private let (first, second) = (IPAddress("10.0.0.100")!, IPAddress("fd00::100")!)

@Suite struct AddressOwnershipTrackerTests {
    @Test func reportsNewlyGainedAddresses() {
        var tracker = VirtualIPOwnershipTracker()
        #expect(tracker.setHeld([first]) == [first])
        #expect(tracker.setHeld([first, second]) == [second])
        #expect(tracker.setHeld([second]) == [])
        #expect(tracker.held == [second])
        #expect(tracker.setHeld([first, second]) == [first])
    }

    /// Connections are dropped only once, and not before another node holds the address.
    @Test func lostAddressIsConcededOnce() {
        var tracker = VirtualIPOwnershipTracker()
        _ = tracker.setHeld([first, second])
        #expect(tracker.concede([first]) == [], "it is here")
        _ = tracker.setHeld([second])
        #expect(tracker.concede([second]) == [])
        #expect(tracker.concede([first, first, second]) == [first])
        #expect(tracker.concede([first]) == [])
    }

    @Test func regainedAddressIsNotConceded() {
        var tracker = VirtualIPOwnershipTracker()
        _ = tracker.setHeld([first, second])
        _ = tracker.setHeld([])
        _ = tracker.setHeld([first])
        #expect(tracker.concede([first, second]) == [second])
    }
}
