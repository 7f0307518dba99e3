import Posix
import Raft
import Testing
import VirtualIP

@Suite struct TakeoverTimeTests {
    private let now = Instant.zero + .seconds(100)
    private var raft: RaftCoreStatus

    init() {
        let ids = [NodeID(1), NodeID(2), NodeID(3)]
        let recovered = RecoveredRaftState(initialMembership: Membership(voters: ids))
        raft = Raft(RaftSettings(id: ids[0], seed: 1), recovered: recovered, at: now).status
        raft.peers = ids.dropFirst().map { [now] in
            PeerReplicationStatus(id: $0, matched: .zero, lastContact: now, isReceivingSnapshot: false)
        }
    }

    private var milliseconds: Int { Int(RaftTiming.lan.takeoverTime(raft, at: now).milliseconds) }

    @Test mutating func itGrowsWithTheLeaseAndTheRoundTrip() {
        #expect(milliseconds == 75)
        (raft.longLeaseEnd, raft.longLeaseDuration) = (now + .milliseconds(200), .milliseconds(250))
        #expect(milliseconds == 337)
        raft.roundTrip = .milliseconds(25)
        #expect(milliseconds == 412)
    }

    @Test mutating func aLongerLeaseCountsUntilItHasExpired() {
        (raft.longLeaseEnd, raft.longLeaseDuration) = (now + .seconds(1), .milliseconds(250))
        #expect(milliseconds == 1110)
        raft.longLeaseEnd = now
        #expect(milliseconds == 75)
    }

    @Test mutating func aBorrowersLongGrantCounts() {
        raft.peers[0].granted = [LendableResourceID(IPAddress(v4: 1))]
        raft.longLeaseReason = .bareMajority
        #expect(milliseconds == 2065)
        (raft.longLeaseReason, raft.peers[0].longGrantsEnd) = (nil, now + .seconds(1))
        #expect(milliseconds == 2065)
    }

    @Test mutating func theLastNodeProbesBeforeItHoldsAlone() {
        raft.peers[0].lastContact = .zero
        #expect(milliseconds == 696)
    }
}
