import Posix
import Raft
import Testing

struct StorageFailureTests {
    private var cluster: CoreCluster
    private let term: Term

    init() {
        var limits = RaftLimits()
        (limits.maxEntriesPerAppend, limits.maxInFlightAppends, limits.maxBufferedBytes) = (2, 2, 4000)
        cluster = CoreCluster(limits: limits)
        cluster.elect(1)
        term = cluster[1].term
    }

    private var keepsLease: Bool { cluster[1].term == term && cluster[1].lease?.isHeld(at: cluster.now) == true }

    private mutating func fail(_ nodes: [UInt64]) {
        for node in nodes { cluster[node].handleStorageFailure() }
        cluster.run(.milliseconds(10))
    }

    private mutating func recover(_ nodes: [UInt64]) {
        for node in nodes {
            let (state, now) = (cluster[node].beginRecovery(), cluster.now)
            cluster[node].didRecover(state.id, at: now)
        }
    }

    @Test(arguments: [[1, 2, 3], [1, 2], [2, 3]] as [[UInt64]])
    mutating func theLeaseOutlastsPartitionsWhileMostDisksHaveFailed(failed: [UInt64]) {
        fail(failed)
        for _ in 0..<2 {
            cluster.isolate(1)
            cluster.run(.seconds(3))
            #expect(!keepsLease)
            cluster.shouldHold = { _ in false }
            cluster.run(.milliseconds(100))
            #expect(keepsLease)
        }
    }

    @Test(arguments: [[], [3], [2, 3], [1, 2, 3]] as [[UInt64]])
    mutating func theLeaderResignsOnlyIfAnotherCouldBeElected(frozen: [UInt64]) {
        for node in frozen { cluster.nodes[NodeID(node)]!.diskIsStalled = true }
        let now = cluster.now
        cluster[1].resign(at: now)
        cluster.settle()
        #expect(keepsLease == (frozen.count > 1))
    }

    @Test mutating func aResignationThatNobodyHearsDoesNotEndTheTerm() {
        cluster.shouldHold = { _ in true }
        let now = cluster.now
        cluster[1].resign(at: now)
        cluster.run(.milliseconds(500))
        fail([1, 2, 3])
        cluster.shouldHold = { _ in false }
        cluster.run(.milliseconds(100))
        #expect(keepsLease)
    }

    @Test mutating func changesAreRefusedUntilTheDisksReturn() {
        fail([1, 2, 3])
        let refused = cluster.propose(at: 1)
        #expect(cluster.nodes[NodeID(1)]!.failedProposals == [FailedProposal(id: refused, reason: .storageFailed)])
        recover([1, 2, 3])
        let accepted = cluster.propose(at: 1)
        #expect(cluster.hasApplied(accepted, at: 3) && keepsLease)
    }

    @Test mutating func aChangeDoesNotNeedTheLeadersDisk() {
        cluster[1].handleStorageFailure()
        let accepted = cluster.propose(at: 2)
        #expect(cluster.hasApplied(accepted, at: 2))
    }

    @Test mutating func theLeaderHandsOverOnceTheOthersCanElectOne() throws {
        fail([1, 3])
        try cluster[1].transferLeadership(to: NodeID(2), at: cluster.now)
        cluster.run(.seconds(1))
        #expect(keepsLease)
        recover([3])
        cluster.run(.seconds(6))
        #expect(try #require(cluster.leader) != NodeID(1))
    }

    @Test mutating func aFollowerAppliesMoreThanItsWindowFromMemoryButCountsForNoCommit() {
        fail([3])
        let committed = (0..<20).map { _ in cluster.propose(at: 1) }
        #expect(cluster.hasApplied(committed[19], at: 3))
        cluster.isolate(2)
        let waiting = cluster.propose(at: 1)
        cluster.run(.milliseconds(300))
        #expect(!cluster.hasApplied(waiting, at: 1))
        recover([3])
        cluster.settle()
        #expect(cluster.hasApplied(waiting, at: 1))
    }

    @Test mutating func aFollowerWithAFullBufferKnowsThatItMissesCommits() {
        fail([3])
        for _ in 0..<100 { cluster.propose(at: 1) }
        #expect(cluster[3].bufferedBytes < 4200)
        #expect(cluster[3].commitAwaitingStorage == cluster[1].commit && cluster[3].applied < cluster[1].commit)
    }

    @Test mutating func aFollowerNoticesThatTheLogHasStalled() {
        var detector = LogStallDetector()
        func observe(seconds: Int) -> [Bool] {
            (0..<seconds).map { _ in
                cluster.run(.seconds(1))
                return detector.update(cluster[2].status, at: cluster.now)
            }
        }
        fail([1, 2, 3])
        #expect(observe(seconds: 4) == [false, false, false, true])
        recover([1, 2, 3])
        #expect(observe(seconds: 4) == [true, true, true, false])
    }
}
