import Posix
import Raft
import Testing

/// Tests that implausibly high terms and indexes are ignored, and that a cluster that really has a very high term keeps
/// working.
@Suite struct PlausibilityCheckTests {
    private static let hugeTerm: UInt64 = 1 << 61

    private func recovered(_ term: UInt64) -> RecoveredRaftState {
        RecoveredRaftState(
            hardState: HardState(term: Term(term)), initialMembership: Membership(voters: CoreCluster.ids))
    }

    @Test(
        "one message with a very high term does not end elections for good",
        arguments: [
            RaftMessage.newerTerm(NewerTermNotice(term: Term(hugeTerm))),
            .heartbeat(Heartbeat(term: Term(hugeTerm), stamp: .never, commit: .zero)),
            .leaseReleased(LeaseReleased(term: Term(hugeTerm))),
        ])
    func oneImplausibleTermDoesNotBreakElections(message: RaftMessage) {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.deliver(message, from: 3, to: 1)
        cluster.deliver(message, from: 3, to: 2)
        #expect(cluster[1].role == .leader && cluster[1].implausibleTerms == [NodeID(3): Term(Self.hugeTerm)])
        cluster.settle()
        cluster.nodes[NodeID(1)]!.isStopped = true
        #expect(cluster.electAny() != nil)
        #expect(cluster[2].term.number < 1000)
    }

    @Test("a cluster that was taken to the end of the old range elects on, also after a restart")
    func electionsContinueBeyondTheFormerTermLimit() {
        let last = UInt64(1) << 62
        var cluster = CoreCluster(
            recovered: Dictionary(uniqueKeysWithValues: CoreCluster.ids.map { ($0, recovered(last)) }))
        #expect(cluster.electAny() != nil)
        let term = cluster[1].term
        #expect(term.number > last)
        let id = cluster.propose(at: cluster.leader!.number)
        #expect(cluster.hasApplied(id, at: cluster.leader!.number))
        for message in cluster.sent.map(\.message) {
            var writer = BinaryWriter()
            writer.write(message)
            var reader = BinaryReader(writer.bytes)
            #expect((try? reader.readMessage()) == message)
        }
        var writer = BinaryWriter()
        writer.write(HardState(term: term))
        var reader = BinaryReader(writer.bytes)
        #expect((try? reader.readHardState()) == HardState(term: term))
    }

    @Test func laggingNodeAcceptsAHugeTermFromAMajority() {
        var cluster = CoreCluster(recovered: [
            NodeID(1): recovered(Self.hugeTerm), NodeID(2): recovered(Self.hugeTerm), NodeID(3): recovered(5),
        ])
        cluster.elect(1)
        let id = cluster.propose(at: 1)
        cluster.run(.milliseconds(500))
        #expect(cluster.hasApplied(id, at: 3))
        #expect(cluster[3].implausibleTerms.isEmpty)
    }

    @Test func singleNodeWithAHugeTermIsIgnored() {
        var cluster = CoreCluster(recovered: [
            NodeID(1): recovered(5), NodeID(2): recovered(5), NodeID(3): recovered(Self.hugeTerm),
        ])
        cluster.run(.seconds(1))
        #expect(cluster[1].role == .leader || cluster[2].role == .leader)
        #expect(cluster[1].term.number < 1000 && cluster[2].term.number < 1000)
    }

    @Test func joiningNodeAcceptsAnyTerm() {
        var cluster = CoreCluster(
            recovered: Dictionary(uniqueKeysWithValues: CoreCluster.ids.map { ($0, recovered(Self.hugeTerm)) }))
        cluster.elect(1)
        cluster.add(NodeID(4), recovered: RecoveredRaftState(initialMembership: Membership(voters: [])))
        #expect(throws: Never.self) { try cluster[1].changeMembership(.addLearner(NodeID(4)), at: cluster.now) }
        cluster.run(.milliseconds(300), ticking: [NodeID(1)])
        #expect(cluster[4].commit == cluster[1].commit)
    }

    @Test func snapshotWithAnImplausibleIndexIsIgnored() {
        var cluster = CoreCluster()
        cluster.elect(1)
        let chunk = SnapshotChunk(
            term: cluster[1].term, last: LogPosition(term: cluster[1].term, index: LogIndex((1 << 62) - 1)),
            membership: cluster[1].membership, totalBytes: 1, offset: 0, bytes: [1])
        cluster.deliver(.snapshotChunk(chunk), from: 1, to: 2)
        cluster.settle()
        #expect(cluster.nodes[NodeID(2)]!.restoredSnapshots.isEmpty)
        let id = cluster.propose(at: 1)
        #expect(cluster.hasApplied(id, at: 2))
    }
}
