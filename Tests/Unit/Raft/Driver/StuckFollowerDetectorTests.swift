import Posix
import Raft
import Testing

@Suite struct StuckFollowerDetectorTests {
    /// Runs the cluster for about `seconds` and returns the followers that a new detector on the leader reports as
    /// stuck.
    private func stuckFollowers(_ cluster: inout CoreCluster, seconds: Int) -> [NodeID] {
        var detector = StuckFollowerDetector()
        var stuck: [NodeID] = []
        for _ in 0...seconds {
            stuck = detector.detectStuckFollowers(cluster[1].status, at: cluster.now)
            cluster.run(.seconds(1), ticking: [NodeID(1)])
        }
        return stuck
    }

    @Test("heartbeats are not progress: who answers and takes no entries is named")
    func responsiveFollowerThatAppendsNothingIsStuck() {
        var cluster = CoreCluster()
        cluster.elect(1)
        #expect(stuckFollowers(&cluster, seconds: 5) == [])
        cluster.shouldHold = { $0.message.lane == .bulk && $0.to == NodeID(3) }
        cluster.propose(at: 1)
        #expect(stuckFollowers(&cluster, seconds: 2) == [])
        #expect(stuckFollowers(&cluster, seconds: 5) == [NodeID(3)])
        cluster.shouldHold = { _ in false }
        #expect(stuckFollowers(&cluster, seconds: 5) == [])
    }

    @Test func unreachableFollowerIsNotStuck() {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.isolate(3)
        cluster.propose(at: 1)
        #expect(stuckFollowers(&cluster, seconds: 5) == [])
    }
}
