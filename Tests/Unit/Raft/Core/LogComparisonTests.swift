import Posix
import Raft
import Testing

/// A copy of a core stands for a snapshot of a running machine.
@Suite struct LogComparisonTests {
    private var cluster: CoreCluster

    init() {
        var limits = RaftLimits()
        limits.retainedEntries = 0
        cluster = CoreCluster(limits: limits)
        cluster.elect(1)
        cluster.propose([1], at: 1)
    }

    /// Node 3 keeps the `lost` changes, and is cut off while the others go back in time and commit `new` ones.
    private mutating func revertMajority(lost: [UInt8], new: [UInt8]) {
        let snapshots = (cluster[1], cluster[2])
        commit(lost)
        cluster.isolate(3)
        (cluster[1], cluster[2]) = snapshots
        commit(new)
    }

    /// A reverted process also repeats its proposals' IDs.
    private mutating func commit(_ commands: [UInt8]) {
        for (sequence, command) in commands.enumerated() {
            let id = ProposalID(node: NodeID(1), boot: 2, sequence: UInt64(sequence))
            cluster[1].propose(id, [command], at: cluster.now)
            cluster.settle()
        }
    }

    private mutating func reconnect() {
        cluster.shouldHold = { _ in false }
        cluster.introduce(1, to: 3, comparesLogs: false)
    }

    private mutating func review(_ node: UInt64, after delay: Nanoseconds = .zero) -> (LogComparisonMessage, NodeID)? {
        let now = cluster.now + delay
        return cluster[node].reviewStanding(at: now)
    }

    /// Returns whether node 3 has asked.
    @discardableResult
    private mutating func compare(after delay: Nanoseconds = .zero) throws -> Bool {
        guard let (query, leader) = review(3, after: delay) else { return false }
        let received = try #require(try LogComparisonMessage(query.encoded()))
        guard let reply = cluster[leader.number].handle(received, from: NodeID(3)) else { return true }
        _ = cluster[3].handle(try #require(try LogComparisonMessage(reply.encoded())), from: leader)
        return true
    }

    @Test(arguments: [[], [2], [2, 9], [9, 3], [9, 3, 4, 5]] as [[UInt8]])
    mutating func aRevertWithinOneTermIsNoticed(new: [UInt8]) throws {
        revertMajority(lost: [2, 3], new: new)
        let last = cluster[3].last
        reconnect()
        for _ in 0..<2 { try compare() }
        #expect(cluster[3].hasDivergedFromLeader)
        commit([6, 7, 8])
        for _ in 0..<2 { try compare(after: .seconds(2)) }
        cluster.run(.seconds(1), ticking: [NodeID(1)])
        #expect(cluster[3].last == last && cluster[3].hasDivergedFromLeader)
    }

    @Test mutating func resentEntriesAreComparedBeforeAnyReply() {
        revertMajority(lost: [2], new: [9, 3])
        let last = cluster[3].last
        let entries = [last.index, last.index.next].compactMap { cluster[1].entry(at: $0) }
        let previous = LogPosition(term: last.term, index: last.index.previous)
        let request = AppendRequest(term: last.term, previous: previous, entries: entries, commit: cluster[1].commit)
        cluster.deliver(.appendRequest(request), from: 1, to: 3)
        #expect(cluster[3].last == last && cluster[3].hasDivergedFromLeader)
    }

    @Test mutating func aRevertIsNoticedAfterTheFollowerHasCaughtUp() throws {
        revertMajority(lost: [2], new: [9])
        reconnect()
        cluster.deliver(
            .appendReply(AppendReply(term: cluster[1].term, outcome: .matched(cluster[3].commit))), from: 3, to: 1)
        for _ in 0..<10 { cluster.propose([UInt8](repeating: 0, count: 100_000), at: 1) }
        try #require(cluster[3].commit == cluster[1].commit)
        try compare()
        #expect(cluster[3].hasDivergedFromLeader)
    }

    @Test mutating func aLaggingFollowerAsksOnceAndCatchesUp() throws {
        cluster.isolate(3)
        commit([2, 3])
        reconnect()
        #expect(try compare())
        #expect(try !compare(after: .seconds(5)))
        cluster.run(.seconds(1), ticking: [NodeID(1)])
        #expect(cluster[3].commit == cluster[1].commit && !cluster[3].hasDivergedFromLeader)
    }

    @Test(arguments: [1, 3] as [UInt64])
    mutating func aCompactedLogIsNoDifference(compacted: UInt64) throws {
        cluster[compacted].didTakeSnapshot(cluster[compacted].snapshot(ofAppliedState: []), at: cluster.now)
        commit([2])
        reconnect()
        #expect(try compare())
        #expect(try !compare(after: .seconds(5)))
        #expect(!cluster[3].hasDivergedFromLeader)
    }

    @Test mutating func anUnansweredQueryIsRepeated() throws {
        reconnect()
        let lost = review(3)
        #expect(lost != nil)
        #expect(try !compare())
        #expect(try compare(after: .seconds(1)))
    }

    @Test mutating func aLeaderThatHasOnlyLostEntriesIsReplaced() throws {
        let snapshot = cluster[1]
        commit([2, 3])
        cluster[1] = snapshot
        commit([9])
        reconnect()
        for _ in 0..<2 { try compare() }
        try #require(cluster[3].hasDivergedFromLeader)
        cluster.isolate(1)
        cluster.run(.seconds(1), ticking: [NodeID(3)])
        let id = cluster.propose(at: 3)
        #expect(cluster.hasApplied(id, at: 2) && !cluster[2].hasDivergedFromLeader)
    }

    @Test mutating func aLeaderThatNobodyFollowsKeepsNobodyFromLeading() throws {
        let snapshot = cluster[1]
        commit([2])
        cluster[1] = snapshot
        cluster.isolate(1)
        commit([9, 8])
        reconnect()
        #expect(try compare())
        #expect(cluster[3].divergedThrough == nil)
    }

    @Test mutating func aLongerLogThatHasDivergedWinsNoElection() throws {
        revertMajority(lost: [2, 3, 4], new: [9])
        reconnect()
        for _ in 0..<2 { try compare() }
        let last = cluster[2].last
        cluster.isolate(1)
        cluster.run(.seconds(1))
        #expect(cluster[3].role != .leader && cluster[2].last == last)
    }

    /// Each pair has a longer log on another side.
    @Test(arguments: [([2, 3, 4], [9]), ([2], [9, 8, 7])] as [([UInt8], [UInt8])])
    mutating func nodesWithDifferentHistoriesDoNotElectEachOther(lost: [UInt8], new: [UInt8]) throws {
        revertMajority(lost: lost, new: new)
        for (node, peer) in [(2, 3), (3, 2), (1, 2), (2, 1)] as [(UInt64, UInt64)] {
            cluster.introduce(peer, to: node)
        }
        cluster.isolate(1)
        cluster.run(.seconds(1))
        #expect(cluster[2].role != .leader && cluster[3].role != .leader)
        cluster.isolate(3)
        #expect(cluster.electAny() != nil)
    }

    @Test mutating func aLeaderWithTheSameEntriesIsFollowedAgain() throws {
        cluster[3].standing = DataStanding(.init(divergedThrough: cluster[3].commit))
        try compare()
        let id = cluster.propose(at: 1)
        #expect(cluster.hasApplied(id, at: 3) && !cluster[3].hasDivergedFromLeader)
    }

    @Test mutating func aFormerLeaderComparesItsNewestEntries() throws {
        try cluster[1].transferLeadership(to: NodeID(3), at: cluster.now)
        cluster.elect(3)
        try compare()
        let snapshots = (cluster[1], cluster[2])
        cluster.propose([2], at: 3)
        try compare()
        cluster.isolate(3)
        (cluster[1], cluster[2]) = snapshots
        cluster.elect(1)
        cluster.shouldHold = { $0.message.lane == .bulk }
        cluster.run(.milliseconds(100), ticking: [NodeID(1)])
        try #require(!cluster[3].hasDivergedFromLeader)
        try compare(after: .seconds(2))
        #expect(cluster[3].hasDivergedFromLeader)
    }

    @Test mutating func theLeadersSnapshotOverwritesNothing() throws {
        revertMajority(lost: [2], new: [9, 3])
        reconnect()
        try compare()
        cluster[1].didTakeSnapshot(cluster[1].snapshot(ofAppliedState: []), at: cluster.now)
        reconnect()
        try compare()
        cluster.run(.seconds(1), ticking: [NodeID(1)])
        #expect(cluster.sent.contains { if case .snapshotChunk = $0.message { true } else { false } })
        #expect(cluster.nodes[NodeID(3)]?.restoredSnapshots == [] && cluster[3].hasDivergedFromLeader)
    }

    @Test mutating func aRestartedNodeComparesTheSameEntries() throws {
        try aRevertIsNoticedAfterTheFollowerHasCaughtUp()
        cluster[3].standing = DataStanding(cluster[3].standing.record)
        #expect(try compare())
        #expect(cluster[3].hasDivergedFromLeader)
    }

    @Test mutating func aClusterOfOneForgetsTheDifference() {
        cluster = CoreCluster([NodeID(1)])
        cluster[1].standing = DataStanding(.init(divergedThrough: LogIndex(1)))
        cluster.elect(1)
        _ = review(1)
        #expect(cluster[1].divergedThrough == nil)
    }
}
