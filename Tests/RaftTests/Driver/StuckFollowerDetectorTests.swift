import Posix
import Raft
import Testing

@Suite struct StuckFollowerDetectorTests {
    /// Runs the cluster for about `seconds` and returns the followers that a new detector on the leader reports as
    /// stuck.
    private func stuck(_ cluster: inout CoreCluster, seconds: Int) -> [NodeID] {
        var watch = StuckFollowerDetector()
        var stuck: [NodeID] = []
        for _ in 0...seconds {
            stuck = watch.stuck(cluster[1].status, at: cluster.now)
            cluster.run(.seconds(1), ticking: [NodeID(1)])
        }
        return stuck
    }

    @Test("heartbeats are not progress: who answers and takes no entries is named")
    func whoTakesNoEntriesIsNamed() {
        var cluster = CoreCluster()
        cluster.elect(1)
        #expect(stuck(&cluster, seconds: 5) == [])
        cluster.holds = { $0.message.lane == .bulk && $0.to == NodeID(3) }
        cluster.propose(at: 1)
        #expect(stuck(&cluster, seconds: 2) == [])
        #expect(stuck(&cluster, seconds: 5) == [NodeID(3)])
        cluster.holds = { _ in false }
        #expect(stuck(&cluster, seconds: 5) == [])
    }

    @Test func whoIsSilentIsNotStuck() {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.isolate(3)
        cluster.propose(at: 1)
        #expect(stuck(&cluster, seconds: 5) == [])
    }
}
