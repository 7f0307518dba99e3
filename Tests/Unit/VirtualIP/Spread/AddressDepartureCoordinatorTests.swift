import Posix
import Raft
import Testing
import VirtualIP

private let one = IPAddress("10.0.0.100")!
private let two = IPAddress("10.0.0.101")!

@Suite struct AddressDepartureCoordinatorTests {
    private let departure = VirtualIPMove([one, two], to: NodeID(2))

    @Test func addressThatReturnsImmediatelyStillCountsAsDeparted() {
        let coordinator = VirtualIPMoveCoordinator()
        #expect(coordinator.request(departure, held: [one, two]))
        #expect(coordinator.start() == departure && coordinator.start() == nil)
        coordinator.record(evacuated: [one, two])
        _ = coordinator.request(departure, held: [one, two])
        #expect(!coordinator.haveEvacuatedAddressesLeft, "nothing was given up yet")
        _ = coordinator.request(VirtualIPMove([two], to: NodeID(2)), held: [two])
        #expect(!coordinator.haveEvacuatedAddressesLeft)
        _ = coordinator.request(VirtualIPMove(), held: [one])
        _ = coordinator.request(departure, held: [one, two])
        #expect(coordinator.haveEvacuatedAddressesLeft, "both came back at once")
        coordinator.finish()
        #expect(coordinator.evacuated == [] && coordinator.start() == departure)
    }

    @Test func failedMigrationIsRepeatedOnceBeforeConnectionsEnd() {
        let coordinator = VirtualIPMoveCoordinator()
        for defers in [true, false] {
            _ = coordinator.request(departure, held: [one, two])
            #expect(coordinator.defersAfterFailure(of: departure) == defers)
            coordinator.finish()
        }
        _ = coordinator.request(VirtualIPMove(), held: [one, two])
        #expect(coordinator.defersAfterFailure(of: departure), "the next holder has failed")
        _ = coordinator.request(departure, held: [one, two])
        #expect(coordinator.defersAfterFailure(of: departure), "a new move has two attempts again")
    }

    @Test func departureIsObsoleteIfAnAddressStaysOrGoesElsewhere() {
        let coordinator = VirtualIPMoveCoordinator()
        _ = coordinator.request(departure, held: [one, two])
        #expect(
            coordinator.isStillRequested(departure)
                && coordinator.isStillRequested(VirtualIPMove([one], to: NodeID(2))))
        #expect(!coordinator.isStillRequested(VirtualIPMove([one], to: NodeID(3))))
        _ = coordinator.request(VirtualIPMove([one], to: NodeID(2)), held: [one, two])
        #expect(!coordinator.isStillRequested(departure))
        #expect(coordinator.evacuated == [])
    }
}
