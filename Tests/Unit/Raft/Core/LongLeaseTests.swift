import Posix
import Raft
import Testing

/// Tests the long lease that lets a new process replace a node's running process during an upgrade.
@Suite struct LongLeaseTests {
    /// Returns a cluster in which node 1 leads with a long lease and has committed a command.
    private func clusterWithLongLease() throws -> CoreCluster {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.propose(at: 1)
        cluster[1].requestLongLease(at: cluster.now)
        cluster.settle()
        #expect(try #require(cluster[1].lease).validUntil == cluster.now + RaftTiming.lan.longLeaseDuration)
        return cluster
    }

    private func recovered(_ core: Raft) -> RecoveredRaftState {
        let entries = (1...core.last.index.number).compactMap { core.entry(at: LogIndex($0)) }
        return RecoveredRaftState(
            hardState: HardState(term: core.term, vote: core.id), entries: entries,
            initialMembership: Membership(voters: CoreCluster.ids))
    }

    @Test func newProcessResumesLeadingTheSameTerm() throws {
        var cluster = try clusterWithLongLease()
        let (term, commit) = (cluster[1].term, cluster[1].commit)
        let resumeState = try #require(cluster[1].resumeState)
        let diskState = recovered(cluster[1])
        cluster.nodes[NodeID(1)]!.isStopped = true
        cluster.run(.milliseconds(500))
        #expect(cluster[2].role == .follower && cluster[3].role == .follower)
        cluster.add(NodeID(1), recovered: diskState, resuming: resumeState)
        #expect(cluster[1].role == .leader && cluster[1].commit == commit)
        #expect(cluster[1].lease?.isHeld(at: cluster.now) == true)
        cluster.settle()
        let proposal = cluster.propose(at: 2)
        cluster.run(.milliseconds(100))
        #expect(cluster.hasApplied(proposal, at: 3))
        #expect(cluster[1].term == term && cluster.leader == NodeID(1))
    }

    @Test func anUpgradeDoesNotLengthenAStep() throws {
        var cluster = CoreCluster()
        cluster.introduceNodes()
        cluster.elect(1)
        cluster.run(.seconds(1))
        cluster[1].recordLapse(at: cluster.now)
        cluster.run(.milliseconds(20))
        let end = try #require(cluster[1].status.longLeaseEnd)
        cluster.add(NodeID(1), recovered: recovered(cluster[1]), resuming: cluster[1].resumeState)
        #expect(cluster[1].lease?.validUntil == end && end <= cluster.now + .milliseconds(250))
    }

    @Test func newLeaderWaitsOutTheLongLeaseOfAFailedUpgrade() throws {
        var cluster = try clusterWithLongLease()
        let end = try #require(cluster[1].lease).validUntil
        cluster.isolate(1)
        // One voter restarts and knows its promise only from its disk. Both voters then campaign, because they wrongly
        // conclude that the leader's process has exited.
        var diskState = recovered(cluster[3])
        diskState.hardState = HardState(term: cluster[3].term, vote: NodeID(1), promisedTerm: cluster[3].term)
        cluster.add(NodeID(3), recovered: diskState)
        cluster[3].handleProcessDeath(NodeID(1), at: cluster.now)
        cluster[2].handleProcessDeath(NodeID(1), at: cluster.now)
        for _ in 0..<5000 where cluster[2].lease == nil && cluster[3].lease == nil { cluster.run(.milliseconds(1)) }
        let lease = try #require(cluster[2].lease ?? cluster[3].lease)
        #expect(lease.claimableFrom > end)
    }

    @Test func timeSpentLoadingCountsTowardsAStoredPromise() throws {
        var cluster = try clusterWithLongLease()
        let promised = try #require(cluster[3].status.promisedUntil)
        var diskState = recovered(cluster[3])
        diskState.hardState = cluster[3].hardState
        diskState.writerEndedBy = cluster.now
        let expected = cluster.now + RaftTiming.lan.longLeaseWaitTime
        cluster.nodes[NodeID(3)]!.isStopped = true
        cluster.run(.seconds(1))
        cluster.add(NodeID(3), recovered: diskState)
        #expect(cluster[3].status.promisedUntil == expected && expected >= promised)
    }

    @Test func releasingEndsALongLease() throws {
        var cluster = try clusterWithLongLease()
        try cluster[1].transferLeadership(to: NodeID(2), at: cluster.now)
        cluster.settle()
        #expect(cluster[1].lease == nil)
        cluster.run(.milliseconds(3))
        #expect(cluster[2].lease?.isHeld(at: cluster.now) == true)
    }

    @Test func voterGrantsOnlyOnceItsPromiseIsDurable() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        for id in [UInt64(2), 3] { cluster.nodes[NodeID(id)]!.diskIsStalled = true }
        cluster[1].requestLongLease(at: cluster.now)
        cluster.settle()
        #expect(cluster[1].status.longLeaseEnd == nil)
        cluster.unstallDisk(of: 3)
        #expect(cluster[1].status.longLeaseEnd != nil)
    }

    @Test func leadershipIsNotResumedWithADifferentLog() throws {
        var cluster = try clusterWithLongLease()
        let resumeState = try #require(cluster[1].resumeState)
        var diskState = recovered(cluster[1])
        diskState.entries.removeLast()
        cluster.add(NodeID(1), recovered: diskState, resuming: resumeState)
        #expect(cluster[1].role == .follower)
    }

    @Test func resumedFollowerKeepsItsCommitIndex() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.propose(at: 1)
        cluster.run(.milliseconds(30))
        let resumeState = try #require(cluster[2].resumeState)
        cluster.add(NodeID(2), recovered: recovered(cluster[2]), resuming: resumeState)
        #expect(cluster[2].commit == cluster[1].commit && cluster[2].role == .follower)
    }

    /// Otherwise the node would wait for a long-expired lease after its next restart (simulation seed 732).
    @Test func voterThatBecameLeaderClearsItsExpiredPromise() throws {
        var cluster = try clusterWithLongLease()
        cluster.nodes[NodeID(1)]!.isStopped = true
        for id in [UInt64(2), 3] { cluster[id].handleProcessDeath(NodeID(1), at: cluster.now) }
        cluster.run(.milliseconds(3))
        cluster.add(NodeID(1), recovered: recovered(cluster[1]))
        #expect(cluster[2].hardState.promisedTerm < cluster[2].term && cluster[2].hardState.promisedTerm > .zero)
        cluster.run(RaftTiming.lan.longLeaseDuration + .milliseconds(500))
        #expect(cluster.leader == NodeID(2) && cluster[2].hardState.promisedTerm == .zero)
    }

    @Test func expiredPromiseIsCleared() throws {
        var cluster = try clusterWithLongLease()
        let promised = cluster[2].hardState.promisedTerm
        #expect(promised == cluster[1].term)
        cluster.run(RaftTiming.lan.longLeaseDuration + .milliseconds(500))
        #expect(cluster[2].hardState.promisedTerm == .zero && cluster.leader == NodeID(1))
    }
}
