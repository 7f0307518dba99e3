import Node
import Posix
import Raft
import State
import Testing

@Suite struct AddressHolderRecorderTests {
    /// Commits each record at once, and requires that it changes the state.
    struct Leader {
        var recorder = AddressHolderRecorder(node: NodeID(1))
        var state = ClusterState()
        var term = Term(2)
        var now = Instant.zero

        mutating func spend(seconds: Int, quorum: Bool = true, holding: Bool) {
            for _ in 0..<seconds {
                now = now + Nanoseconds.seconds(1)
                recorder.update(leadsWithQuorum: quorum, holdsAddresses: holding, at: now)
                let record = recorder.record(after: state.virtualAddressHolder, in: term, at: now, stamp: .now())
                if let record { #expect(state.apply(.virtualAddressesMoved(record)) == .applied) }
            }
        }
    }

    @Test func resumedTermKeepsItsHolder() {
        var leader = Leader()
        leader.spend(seconds: 1, holding: true)
        leader.spend(seconds: 10, quorum: false, holding: false)
        leader.spend(seconds: 10, holding: false)
        leader.spend(seconds: 2, holding: true)
        #expect(leader.state.virtualAddressHolder?.holder == NodeID(1))
    }

    @Test(arguments: [(3, NodeID(1)), (4, nil)] as [(Int, NodeID?)])
    func onlyALastingReleaseIsRecorded(seconds: Int, holder: NodeID?) {
        var leader = Leader()
        leader.spend(seconds: 1, holding: true)
        leader.spend(seconds: seconds, holding: false)
        #expect(leader.state.virtualAddressHolder?.holder == holder)
    }

    @Test func claimAfterARecordedReleaseWaitsForTheNextTerm() {
        var leader = Leader()
        leader.spend(seconds: 1, holding: true)
        leader.spend(seconds: 10, holding: false)
        leader.spend(seconds: 10, holding: true)
        #expect(leader.state.virtualAddressHolder?.holder == nil)
        leader.term = Term(3)
        leader.spend(seconds: 2, holding: true)
        #expect(leader.state.virtualAddressHolder?.holder == NodeID(1))
    }
}
