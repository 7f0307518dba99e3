import Posix
import Raft
import Testing

@Suite struct DataStandingTests {
    private var cluster = CoreCluster()

    private mutating func review(_ node: UInt64, after delay: Nanoseconds) {
        cluster.run(delay)
        let now = cluster.now
        _ = cluster[node].reviewStanding(at: now)
        cluster.settle()
    }

    @Test mutating func rolledBackNodeElectsOnlyTheIntactOne() {
        cluster[2].setRefusingPeers([NodeID(1)])
        cluster.isolate(1)
        cluster.run(.seconds(2))
        #expect(cluster.leader == nil)
        cluster.isolate(3)
        cluster.run(.seconds(2))
        #expect(cluster.leader == NodeID(1))
    }

    @Test mutating func theVerdictEndsOnlyWithAReadAfterTheLastRefusal() {
        cluster.elect(1)
        cluster[2].setRefusingPeers([NodeID(3)])
        review(2, after: .seconds(1))
        #expect(cluster[2].standing.record.newerPeers == [NodeID(3)], "it is still refused")
        cluster[2].setRefusingPeers([])
        cluster.shouldHold = { $0.from == NodeID(2) }
        review(2, after: .seconds(1))
        #expect(cluster[2].standing.record.newerPeers == [NodeID(3)], "it only hears the leader")
        cluster.releaseHeld()
        #expect(cluster[2].standing.record == DataStanding.Record())
        #expect(cluster.nodes[NodeID(2)]?.standingEvents == [.caughtUp])
    }

    /// Starts all nodes with logs that end at the given positions. Node 3 has a stored promise, so it campaigns last.
    private mutating func start(logs: [[UInt64]]) {
        for (id, terms) in zip(CoreCluster.ids, logs) {
            let entries = terms.enumerated().map {
                LogEntry(term: Term($1), index: LogIndex(UInt64($0 + 1)), payload: .noop)
            }
            let hardState = HardState(term: Term(2), vote: nil, promisedTerm: id == NodeID(3) ? Term(2) : .zero)
            cluster.add(
                id,
                recovered: RecoveredRaftState(
                    hardState: hardState, entries: entries, initialMembership: Membership(voters: CoreCluster.ids)))
        }
        cluster.introduceNodes()
    }

    @Test(arguments: [[[1], [1, 1], [1, 1, 1]], [[1, 1, 1], [1], [1, 2]]] as [[[UInt64]]])
    mutating func theNewestLogWinsAfterAColdStart(logs: [[UInt64]]) {
        start(logs: logs)
        cluster.run(.milliseconds(2200))
        #expect(cluster.leader == NodeID(3))
    }

    @Test mutating func aNewerVoterThatCannotLeadIsAwaitedOnce() {
        start(logs: [[1], [1], [1, 1]])
        cluster[3].handleStorageFailure()
        cluster.run(.seconds(2))
        #expect(cluster.leader == nil)
        cluster.run(.milliseconds(500))
        #expect(cluster.leader != nil)
    }

    @Test mutating func aNewerVoterThatHasDiedIsNotAwaited() {
        start(logs: [[1], [1], [1, 1]])
        cluster.nodes[NodeID(3)]!.isStopped = true
        let now = cluster.now
        for node: UInt64 in [1, 2] { cluster[node].handleProcessDeath(NodeID(3), at: now) }
        cluster.run(.milliseconds(200))
        #expect(cluster.leader != nil)
    }

    @Test mutating func aRolledBackLeaderDoesNotLeaveForNobody() {
        cluster.elect(1)
        let term = cluster[1].term
        for node: UInt64 in [1, 2] { cluster[node].setRefusingPeers([NodeID(3)]) }
        let now = cluster.now
        cluster[1].resign(at: now)
        cluster[1].makeWay(for: NodeID(2), at: now)
        cluster.settle()
        #expect(throws: LeadershipTransferError.rolledBack) {
            try cluster[1].transferLeadership(to: NodeID(2), at: now)
        }
        cluster.run(.seconds(1))
        #expect(cluster[1].term == term && cluster[1].lease?.isHeld(at: cluster.now) == true)
    }

    @Test mutating func aRolledBackLeaderOutlastsAPause() {
        cluster.elect(1)
        let term = cluster[1].term
        cluster.nodes[NodeID(3)]!.isStopped = true
        for node: UInt64 in [1, 2] { cluster[node].setRefusingPeers([NodeID(3)]) }
        cluster.isolate(1)
        cluster.run(.seconds(5))
        cluster.shouldHold = { _ in false }
        cluster.run(.milliseconds(100))
        #expect(cluster[1].term == term && cluster[1].lease?.isHeld(at: cluster.now) == true)
    }
}
