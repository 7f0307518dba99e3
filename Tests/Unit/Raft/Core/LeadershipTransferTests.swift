import Posix
import Raft
import Testing

@Suite struct LeadershipTransferTests {
    @Test("transfer cancelled by pre-vote: not by followers that still hear their leader")
    func followersWithALiveLeaderAcceptATransfer() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        let startedAt = cluster.now
        try cluster[1].transferLeadership(to: NodeID(3), at: cluster.now)
        cluster.settle()
        #expect(cluster[3].role == .leader && cluster.now == startedAt)
        let id = cluster.propose(at: 1)
        #expect(cluster.hasApplied(id, at: 1), "a released lease lets the new leader commit at once")
    }

    @Test(arguments: [(30, 3), (150, 2)] as [(UInt64, UInt64)])
    func aThirdVoterWaitsBrieflyForAStalledTarget(stallMilliseconds: UInt64, winner: UInt64) throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.shouldHold = { $0.to == NodeID(3) }
        try cluster[1].transferLeadership(to: NodeID(3), at: cluster.now)
        cluster.settle()
        cluster.run(.milliseconds(stallMilliseconds), ticking: [NodeID(1), NodeID(2)])
        cluster.releaseHeld()
        #expect(cluster.leader == NodeID(winner))
    }

    @Test("transfer target not caught up: it catches up first, and proposals are refused meanwhile")
    func targetCatchesUpFirst() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.shouldHold = { $0.to == NodeID(2) && $0.message.lane == .bulk }
        let before = cluster.propose(at: 1)
        try cluster[1].transferLeadership(to: NodeID(2), at: cluster.now)
        cluster.settle()
        #expect(cluster[1].role == .leader)
        cluster.propose(at: 1)
        #expect(cluster.nodes[NodeID(1)]!.failedProposals.map(\.reason) == [.handingOver])
        cluster.releaseHeld()
        #expect(cluster[2].role == .leader && cluster.hasApplied(before, at: 2))
    }

    @Test func transferIsAbortedIfTheTargetDoesNotCatchUp() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.isolate(2)
        cluster.propose(at: 1)
        try cluster[1].transferLeadership(to: NodeID(2), at: cluster.now)
        cluster.run(.milliseconds(100), ticking: [NodeID(1)])
        #expect(cluster[1].role == .leader && cluster[1].lease?.isHeld(at: cluster.now) == true)
        let id = cluster.propose(at: 1)
        #expect(cluster.hasApplied(id, at: 1))
    }

    private func startTransferToANodeWithAStalledDisk() throws -> CoreCluster {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.nodes[NodeID(2)]!.diskIsStalled = true
        cluster.propose(at: 1)
        try cluster[1].transferLeadership(to: NodeID(2), at: cluster.now)
        return cluster
    }

    @Test func transferWaitsForATargetWithASlowDisk() throws {
        var cluster = try startTransferToANodeWithAStalledDisk()
        cluster.run(.milliseconds(400))
        #expect(cluster[1].lease?.isHeld(at: cluster.now) == true)
        cluster.unstallDisk(of: 2)
        #expect(cluster.leader == NodeID(2))
    }

    @Test func transferIsAbortedBeforeBlockedClientsRepeatTheirSYN() throws {
        var cluster = try startTransferToANodeWithAStalledDisk()
        cluster.run(.milliseconds(900))
        cluster.unstallDisk(of: 2)
        let id = cluster.propose(at: 1)
        #expect(cluster.leader == NodeID(1) && cluster.hasApplied(id, at: 1))
    }

    @Test(arguments: [(400, true), (700, false)] as [(UInt64, Bool)], [3, 5] as [UInt64])
    func votersWaitBrieflyForTheTargetsOwnVote(write: (milliseconds: UInt64, wins: Bool), voters: UInt64) throws {
        var cluster = CoreCluster((1...voters).map { NodeID($0) })
        cluster.elect(1)
        cluster.nodes[NodeID(2)]!.diskIsStalled = true
        try cluster[1].transferLeadership(to: NodeID(2), at: cluster.now)
        cluster.run(.milliseconds(write.milliseconds))
        cluster.unstallDisk(of: 2)
        #expect((try #require(cluster.leader) == NodeID(2)) == write.wins)
    }

    @Test("reads served mid-transfer: none under a lease that is being handed on")
    func noLeaseReadDuringHandover() {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster[1].stepDown(at: cluster.now)
        let id = LinearizableReadID(boot: 9, sequence: 9)
        cluster[1].read(id, at: cluster.now)
        #expect(cluster[1].ready().servedReads.isEmpty)
    }

    @Test func steppingDownElectsAnotherNodeImmediately() {
        var cluster = CoreCluster()
        cluster.elect(1)
        let startedAt = cluster.now
        cluster[1].stepDown(at: cluster.now)
        cluster.settle()
        #expect(cluster.leader != nil && cluster.leader != NodeID(1))
        #expect(cluster.now == startedAt)
    }

    @Test func electsALeaderEvenIfTimeoutNowIsLost() {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.shouldHold = { sent in if case .timeoutNow = sent.message { true } else { false } }
        cluster[1].stepDown(at: cluster.now)
        cluster.settle()
        #expect(cluster.leader == nil)
        cluster.run(RaftTiming.lan.minElectionTimeout + .milliseconds(20))
        #expect(cluster.leader != nil && cluster.leader != NodeID(1))
    }

    @Test func invalidTransfersAreRejected() {
        var cluster = CoreCluster()
        cluster.elect(1)
        #expect(throws: LeadershipTransferError.noTarget) {
            try cluster[1].transferLeadership(to: NodeID(1), at: cluster.now)
        }
        #expect(throws: LeadershipTransferError.noTarget) {
            try cluster[1].transferLeadership(to: NodeID(7), at: cluster.now)
        }
        #expect(throws: LeadershipTransferError.notLeader(leader: NodeID(1))) {
            try cluster[2].transferLeadership(to: NodeID(3), at: cluster.now)
        }
    }
}
