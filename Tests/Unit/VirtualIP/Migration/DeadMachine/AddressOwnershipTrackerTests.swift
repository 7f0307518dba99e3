import Posix
import Testing
import VirtualIP

private let (first, second) = (IPAddress("10.0.0.100")!, IPAddress("fd00::100")!)
private let flows = [first, second].map {
    ConnectionRebuildRecord.Flow(local: SocketAddress(ip: $0, port: 80), peer: SocketAddress(ip: $0, port: 1))
}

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
        #expect(tracker.concede([first], at: .zero) == [], "it is here")
        _ = tracker.setHeld([second])
        #expect(tracker.concede([second], at: .zero) == [])
        #expect(tracker.concede([first, first, second], at: .zero) == [first])
        #expect(tracker.concede([first], at: .zero) == [])
    }

    @Test func droppedConnectionsOfALostAddressAreKeptForItsNextHolder() {
        var tracker = VirtualIPOwnershipTracker()
        _ = tracker.setHeld([first, second])
        _ = tracker.setHeld([second])
        tracker.recordDropped(flows)
        #expect(tracker.takeDropped(to: [first, second]) == [flows[0]])
        #expect(tracker.takeDropped(to: [first]).isEmpty)
        tracker.recordDropped(flows)
        _ = tracker.setHeld([first, second])
        #expect(tracker.takeAbandoned(adding: [], at: .zero) == [flows[0]], "the address has returned")
        #expect(tracker.takeDropped(to: [first]).isEmpty)
    }

    @Test(arguments: [true, false]) func reportJustBeforeTheLossCounts(isRecent: Bool) {
        var tracker = VirtualIPOwnershipTracker()
        _ = tracker.setHeld([first, second])
        _ = tracker.concede([first, second], at: .zero)
        _ = tracker.setHeld([second])
        let now = Instant.zero + VirtualIPOwnershipTracker.evidenceLifetime * (isRecent ? 1 : 2)
        #expect(tracker.concedeContested(at: now) == (isRecent ? [first] : []))
        #expect(tracker.concede([first], at: now) == (isRecent ? [] : [first]))
    }

    @Test(arguments: [true, false]) func abandonedConnectionsWaitForTheirAddress(isRecent: Bool) {
        var tracker = VirtualIPOwnershipTracker()
        _ = tracker.setHeld([first])
        #expect(tracker.takeAbandoned(adding: flows, at: .zero) == [flows[0]])
        _ = tracker.setHeld([first, second])
        let now = Instant.zero + VirtualIPOwnershipTracker.evidenceLifetime * (isRecent ? 1 : 2)
        #expect(tracker.takeAbandoned(adding: [], at: now) == (isRecent ? [flows[1]] : []))
        #expect(tracker.takeAbandoned(adding: [], at: now).isEmpty)
    }

    @Test func regainedAddressIsNotConceded() {
        var tracker = VirtualIPOwnershipTracker()
        _ = tracker.setHeld([first, second])
        _ = tracker.setHeld([])
        _ = tracker.setHeld([first])
        #expect(tracker.concede([first, second], at: .zero) == [second])
    }
}
