import Posix
import Raft
import Testing

@Suite struct VotePolicyTests {
    @Test func rolledBackNodeElectsOnlyTheIntactOne() {
        var cluster = CoreCluster()
        cluster[2].setVotePolicy(.only(for: [NodeID(1)]))
        cluster.isolate(1)
        cluster.run(.seconds(2))
        #expect(cluster.leader == nil)
        cluster.isolate(3)
        cluster.run(.seconds(2))
        #expect(cluster.leader == NodeID(1))
    }
}
