import Posix
import Raft
import Testing
import VirtualIP

/// Node 2 stops, and has drained for 3 s.
@Suite struct StopDelayTests {
    private let first: NodeID = NodeID(1)
    private let second: NodeID = NodeID(2)
    private let third: NodeID = NodeID(3)

    private func limit(voters: [NodeID]? = nil, connected: [NodeID], stops: [NodeID: Nanoseconds] = [:]) -> Nanoseconds
    {
        let recovered = RecoveredRaftState(initialMembership: Membership(voters: voters ?? [first, second, third]))
        let raft = Raft(RaftSettings(id: second, timing: .lan, seed: 1), recovered: recovered, at: .zero).status
        return AddressView(
            raft: raft, loans: VirtualIPLoanTable(), isDrained: false, connectedPeers: connected, heldAddresses: [],
            isAnycast: false, ingressBlock: .nothing, fence: .kernel, reports: [:], stops: stops
        ).stopDelay(afterDraining: .seconds(3))
    }

    @Test func aSpareVoterLeavesAtOnce() { #expect(limit(connected: [first, third]) == .zero) }

    @Test func aNeededVoterMakesUpForBothDrains() {
        #expect(limit(connected: [first]) == .seconds(3))
        #expect(limit(connected: [first], stops: [third: .seconds(10)]) == .seconds(13))
    }

    @Test func stoppingNodesDoNotWaitForEachOther() {
        #expect(limit(connected: [first, third], stops: [first: .seconds(5)]) == .seconds(8))
        #expect(limit(connected: [first, third], stops: [third: .seconds(5)]) == .zero)
    }

    @Test func nobodyWaitsForAQuorumThatIsLostAnyway() {
        #expect(limit(connected: []) == .zero)
        #expect(limit(voters: [first, second], connected: [first]) == .zero)
    }
}
