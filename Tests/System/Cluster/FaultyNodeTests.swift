import Posix
import Raft
import Testing

extension ClusterTests {
    /// Tests a cluster in which one member sends invalid Raft messages.
    @Suite struct FaultyNodeTests {
        @Test func implausiblyHighTermIsIgnored() throws {
            let cluster = try TestCluster()
            try cluster.waitUntilCaughtUp()
            let faulty = try cluster.leader() % 3 + 1
            cluster.kill(faulty)
            let heartbeat = Heartbeat(term: Term(1 << 61), stamp: .never, commit: .zero)
            try FaultyNode(faulty, of: cluster).send(.heartbeat(heartbeat), to: cluster, untilLogged: "claims term")

            for node in cluster.running { cluster.kill(node.id) }
            for node in cluster.nodes { try cluster.start(node.id) }
            try cluster.waitUntilServing()
            #expect(try cluster.confirmedStatus().term < 1000)
        }

        @Test func unreadableSnapshotLeavesStateIntact() throws {
            let cluster = try TestCluster()
            try #require(try cluster.runWithRetries(["keys", "put", "color", "red"]).status == 0)
            try cluster.waitUntilCaughtUp()
            try cluster.waitUntilAllWorkersRespond("/") { $0.status == 200 }
            for id in [1, 2] { cluster.kill(id) }
            let faulty = try FaultyNode(1, of: cluster)
            let term = Term(faulty.term.number + 10)
            let chunk = SnapshotChunk(
                term: term, last: LogPosition(term: term, index: LogIndex(10_000)),
                membership: Membership(voters: [NodeID(1), NodeID(2), NodeID(3)]), totalBytes: 4, offset: 0,
                bytes: [255, 1, 2, 3])
            try faulty.send(.snapshotChunk(chunk), to: cluster, untilLogged: "cannot load the leader's snapshot")
            #expect(try BlockingClient.get(cluster.nodes[2].proxy).status == 200)

            cluster.kill(3)
            for id in [2, 3] { try cluster.start(id) }
            try cluster.waitUntilCaughtUp()
            #expect(try BlockingClient.get(cluster.nodes[2].admin, "/v1/keys/color?stale").body == "red")
        }
    }
}
