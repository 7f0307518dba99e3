import Posix
import Raft
import Testing
import VirtualIP

private let one = IPAddress("10.0.0.100")!
private let two = IPAddress("10.0.0.101")!

@Suite struct AddressDepartureCoordinatorTests {
    private let departure = AddressDeparture([one, two], to: NodeID(2))

    @Test func anAbsenceCountsHoweverShortItIs() {
        let departures = AddressDepartureCoordinator()
        #expect(departures.want(departure, held: [one, two]))
        #expect(departures.begin() == departure && departures.begin() == nil)
        departures.note(deserted: [one, two])
        _ = departures.want(departure, held: [one, two])
        #expect(!departures.haveLeft, "nothing was given up yet")
        _ = departures.want(AddressDeparture([two], to: NodeID(2)), held: [two])
        #expect(!departures.haveLeft)
        _ = departures.want(AddressDeparture(), held: [one])
        _ = departures.want(departure, held: [one, two])
        #expect(departures.haveLeft, "both came back at once")
        departures.end()
        #expect(departures.deserted == [] && departures.begin() == departure)
    }

    @Test func whatIsToStayOrGoElsewhereIsNotCarried() {
        let departures = AddressDepartureCoordinator()
        _ = departures.want(departure, held: [one, two])
        #expect(departures.isWanted(departure) && departures.isWanted(AddressDeparture([one], to: NodeID(2))))
        #expect(!departures.isWanted(AddressDeparture([one], to: NodeID(3))))
        _ = departures.want(AddressDeparture([one], to: NodeID(2)), held: [one, two])
        #expect(!departures.isWanted(departure))
        #expect(departures.deserted == [])
    }
}
