import Admin
import Posix
import State
import Testing
import VirtualIP
import gwnode

@Suite struct DrainTrackerTests {
    private static let start = Instant.zero + .seconds(100)

    /// A status in which gw2 is drained, and gw1 leads and holds the address.
    private func status(connections: Int, isComplete: Bool = false) throws -> StatusDocument {
        var forwarding = ForwardingStatus()
        (forwarding.ownedConnections, forwarding.endsAt) = (connections, Self.start + .seconds(3599))
        var status = try SampleStatus.healthy()
        status.nodes[1].drained = true
        status.nodes[1].forwarding = .init(forwarding, at: Self.start)
        status.nodes[1].drain = .init(wait: false, complete: isComplete, safeToSwitchOff: isComplete)
        return status
    }

    private func tracker() throws -> DrainTracker {
        DrainTracker(of: try status(connections: 0).nodes[1], waitsForAllAddresses: false, at: Self.start)
    }

    @Test func waitsForTheMoveAndThenForTheConnections() throws {
        var holding = try status(connections: 0)
        holding.virtualAddresses[0].holder = 2
        let statuses = try [
            holding, status(connections: 0), status(connections: 3), status(connections: 0, isComplete: true),
        ]
        var tracker = try tracker()
        let phases = statuses.map { status in
            _ = tracker.observe(status, at: Self.start)
            return tracker.phase
        }
        #expect(phases == [.movingAddresses, .servingConnections, .servingConnections, .finished])
    }

    @Test(arguments: [(false, UInt64(65)), (true, 3665)])
    func givesUpOnlyAfterTheNodeShouldHaveEndedTheRest(waits: Bool, seconds: UInt64) throws {
        var tracker = try tracker()
        if !waits { tracker.endWaiting(at: Self.start) }
        let moved = Self.start + .seconds(3)
        var election = try status(connections: 3)
        election.leader = nil
        _ = tracker.observe(try status(connections: 3), at: moved)
        _ = tracker.observe(election, at: moved + .seconds(1))
        _ = tracker.observe(try status(connections: 3), at: moved + .seconds(2))
        #expect(tracker.deadline == moved + .seconds(seconds))
    }

    @Test func aTimeoutShortensTheWaitForConnections() throws {
        var tracker = try tracker()
        _ = tracker.observe(try status(connections: 3), at: Self.start)
        tracker.endWaiting(at: Self.start + .seconds(100))
        #expect(tracker.deadline == Self.start + .seconds(165))
    }

    @Test func waitsForAnAddressThatNoOtherNodeHasClaimed() throws {
        var (status, tracker) = try (status(connections: 0), tracker())
        (status.virtualAddresses[0].holder, status.virtualAddresses[0].remainsOn) = (nil, 2)
        _ = tracker.observe(status, at: Self.start)
        #expect(tracker.phase == .movingAddresses && status.leadsOrHoldsAddress(2))
    }

    @Test func givesUpSoonIfAReleasedAddressFindsNoHolder() throws {
        var status = try status(connections: 0, isComplete: true)
        var tracker = DrainTracker(
            of: status.nodes[1], holding: [status.virtualAddresses[0].address], waitsForAllAddresses: true,
            at: Self.start)
        status.virtualAddresses[0].holder = nil
        _ = tracker.observe(status, at: Self.start)
        #expect(tracker.phase == .awaitingClaim && tracker.deadline > Self.start + .seconds(60))
        for index in status.nodes.indices { status.nodes[index].conditions = [.init(NodeImpairment(.failedClaim))] }
        _ = tracker.observe(status, at: Self.start)
        #expect(tracker.deadline == Self.start + .seconds(3))
        status.virtualAddresses[0].holder = 1
        _ = tracker.observe(status, at: Self.start)
        #expect(tracker.phase == .finished)
    }

    @Test func aPauseOfTheNodeDoesNotFinishTheDrain() throws {
        var silent = try status(connections: 3)
        (silent.nodes[1].alive, silent.nodes[1].forwarding, silent.nodes[1].drain) = (false, nil, nil)
        var tracker = try tracker()
        _ = tracker.observe(silent, at: Self.start + .seconds(9))
        #expect(tracker.phase == .servingConnections)
        _ = tracker.observe(silent, at: Self.start + .seconds(10))
        #expect(tracker.phase == .finished)
        var ofDeadNode = DrainTracker(of: silent.nodes[1], waitsForAllAddresses: false, at: Self.start)
        _ = ofDeadNode.observe(silent, at: Self.start)
        #expect(ofDeadNode.phase == .finished)
    }

    @Test(arguments: [0, 3]) func removalEndsTheWaitingOnlyWithTheLastConnection(connections: Int) throws {
        var (status, tracker) = try (status(connections: connections), tracker())
        (status.nodes[1].drained, status.nodes[1].drain, status.nodes[1].transition) = (false, nil, .leaving)
        _ = tracker.observe(status, at: Self.start)
        #expect(tracker.phase == (connections == 0 ? .finished : .servingConnections))
    }

    @Test func anUndrainEndsTheWaiting() throws {
        var tracker = try tracker()
        _ = tracker.observe(try SampleStatus.healthy(), at: Self.start)
        #expect(tracker.phase == .undrained)
    }

    @Test func progressIsLimitedToFewLines() throws {
        var tracker = try tracker()
        var lines: [String] = []
        for (second, connections) in [(UInt64(0), 9), (1, 8), (5, 1), (20, 1), (65, 1)] {
            let line = tracker.observe(try status(connections: connections), at: Self.start + .seconds(second))
            if let line { lines.append("\(second) \(line)") }
        }
        #expect(
            lines == [
                "0 waiting: gw2 still serves 9 connections, for at most 60 min",
                "5 waiting: gw2 still serves 1 connection, for at most 60 min",
                "65 waiting: gw2 still serves 1 connection, for at most 60 min",
            ])
    }

    @Test func statusSaysWhetherTheNodeCanBeSwitchedOff() throws {
        var serving = try status(connections: 3)
        serving.nodes[1].forwarding?.endsInSeconds = 8
        #expect(
            ForwardingFormatter.lines(serving) == [
                "gw2 still serves 3 connections, for at most 8 s",
                "do not switch gw2 off yet: its connections have not ended",
            ])
        var idle = try status(connections: 0, isComplete: true)
        idle.nodes[1].forwarding?.obstacle = "its guard is too old"
        let text = ClusterStatusFormatter.text(idle, coloured: false)
        #expect(text.contains("\ngw2 does not forward connections, because its guard is too old\n"))
        #expect(text.contains("\ngw2 is drained and safe to switch off\n") && text.hasSuffix("\nhealthy\n"))
    }
}
