import Posix
import Raft
import Testing

/// Node 1 leads and stays intact. A copy of a core stands for a snapshot of a running machine.
struct RollbackRecoveryTests {
    private static let others = [NodeID(2), NodeID(3)]

    private var cluster: CoreCluster

    init() {
        var limits = RaftLimits()
        limits.retainedEntries = 0
        cluster = CoreCluster(limits: limits)
        cluster.elect(1)
        for (peer, node) in [(2, 1), (3, 1), (2, 3)] as [(UInt64, UInt64)] {
            _ = admits(peer, at: node, marks: [1, 2])
        }
    }

    /// The node knows the peer's second start, so by default the peer looks rolled back.
    private mutating func admits(
        _ peer: UInt64, at node: UInt64, marks: [UInt64] = [1, 3], as core: Raft? = nil,
        after delay: Nanoseconds = .zero
    ) -> Bool {
        let message = (core ?? cluster[peer]).introduction(starts: NodeStartHistory(marks: marks))
        let now = cluster.now + delay
        return cluster[node].admits(NodeID(peer), incarnation: peer, message, at: now)
    }

    private mutating func takeReadmitted(by node: UInt64) -> [NodeID] {
        cluster[node].ready().standingEvents.compactMap { if case .readmitted(let peer) = $0 { peer } else { nil } }
    }

    private mutating func compactIntactLog() {
        cluster[1].didTakeSnapshot(cluster[1].snapshot(ofAppliedState: []), at: cluster.now)
    }

    private mutating func revertFollowers(losing changes: [[UInt8]] = [[1]]) {
        let snapshots = (cluster[2], cluster[3])
        for change in changes { cluster.propose(change, at: 1) }
        cluster.isolate(1)
        (cluster[2], cluster[3]) = snapshots
    }

    private mutating func deposeLeader() throws {
        cluster.run(.seconds(5), ticking: [NodeID(1)])
        try #require(cluster[1].role != .leader)
    }

    /// Returns the voters that node 1 accepts again after refusing `peers` in this order.
    private mutating func refuse(_ peers: [UInt64], after delay: Nanoseconds = .zero) -> [NodeID] {
        for peer in peers {
            let isAdmitted = admits(peer, at: 1, after: delay)
            #expect(!isAdmitted)
        }
        return takeReadmitted(by: 1)
    }

    @Test mutating func aLeaderRefusesACopyThatLacksItsNewestCommit() {
        let copy = cluster[2]
        cluster.propose(at: 1)
        let verdicts = [admits(2, at: 1, marks: [1, 2, 3], as: copy), admits(2, at: 1, marks: [1, 2, 3])]
        #expect(verdicts == [false, true])
    }

    @Test mutating func aFormerLeaderRefusesACopyThatLacksItsNewestCommit() throws {
        revertFollowers()
        try deposeLeader()
        let isAdmitted = admits(2, at: 1, marks: [1, 2, 3])
        #expect(!isAdmitted)
    }

    @Test mutating func theOnlyIntactVoterRestoresTheOthersInANewTerm() throws {
        revertFollowers()
        let term = cluster[1].term
        try deposeLeader()
        #expect(refuse([2, 3, 2]) == [])
        #expect(refuse([3]) == Self.others)
        for peer: UInt64 in [2, 3] { cluster[peer].setRefusingPeers([NodeID(1)]) }
        cluster.shouldHold = { _ in false }
        cluster.run(.seconds(5))
        #expect(cluster.leader == NodeID(1) && cluster[1].term > term)
        #expect(cluster[2].last == cluster[1].last && cluster[3].last == cluster[1].last)
    }

    @Test mutating func aLearnerAcceptsAVoterThatHasCaughtUpWithTheLeader() throws {
        try cluster[1].changeMembership(.demote(NodeID(3)), at: cluster.now)
        cluster.settle()
        let outdated = cluster[2]
        cluster.propose([1], at: 1)
        cluster.run(.milliseconds(200))
        func readmits(_ core: Raft, at node: UInt64) -> Bool {
            _ = admits(2, at: node, as: core)
            return takeReadmitted(by: node) == [NodeID(2)]
        }
        #expect(!readmits(outdated, at: 3))
        #expect(!readmits(cluster[2], at: 1), "a voter's verdict stands")
        let learner = cluster[3]
        #expect(readmits(cluster[2], at: 3))
        cluster[3] = learner
        cluster.isolate(3)
        cluster.run(.seconds(5))
        #expect(!readmits(cluster[2], at: 3), "an absent voter may have more")
    }

    @Test mutating func anAbsentVoterMayHaveNewerData() throws {
        revertFollowers()
        try deposeLeader()
        #expect(refuse([2, 2, 2]) == [])
        #expect(refuse([3, 3, 3], after: .seconds(3)) == [])
    }

    @Test mutating func aLeaderWaitsUntilItIsDeposed() {
        revertFollowers()
        #expect(refuse([2, 3, 2, 3]) == [])
    }

    @Test mutating func aNodeThatWasRolledBackItselfAcceptsNobody() throws {
        revertFollowers()
        try deposeLeader()
        cluster[1].setRefusingPeers([NodeID(4)])
        #expect(refuse([2, 3, 2, 3]) == [])
    }

    @Test mutating func aCompactionBeforeTheEndOfTheirLogsIsNoObstacle() throws {
        compactIntactLog()
        for _ in 0..<20 { cluster.propose(at: 1) }
        revertFollowers()
        try deposeLeader()
        #expect(refuse([2, 3, 2, 3]) == Self.others)
    }

    /// Node 1 has the longer log. Its large entry shortens the range of its checksums.
    @Test(arguments: [false, true])
    mutating func logsThatCannotBeComparedStayRefused(isCompacted: Bool) throws {
        revertFollowers(losing: [[1], [UInt8](repeating: 1, count: 300 << 10), [1]])
        if isCompacted { compactIntactLog() }
        try deposeLeader()
        cluster.run(.seconds(5), ticking: Set(Self.others))
        cluster.propose([9], at: try #require(cluster.leader).number)
        try #require(cluster[2].commit.next == cluster[1].last.index)
        #expect(refuse([2, 3, 2, 3]) == [])
    }

    /// The entry of their election makes their logs as long as that of node 1, and a change makes them longer.
    @Test(arguments: [0, 1])
    mutating func votersThatHaveContinuedOnTheirOwnStayRefused(changes: Int) throws {
        revertFollowers()
        try deposeLeader()
        cluster.run(.seconds(5), ticking: Set(Self.others))
        let leader = try #require(cluster.leader)
        for _ in 0..<changes { cluster.propose([9], at: leader.number) }
        try #require(cluster[2].commit.number == cluster[1].last.index.number + UInt64(changes))
        #expect(refuse([2, 3, 2, 3]) == [])
    }
}
