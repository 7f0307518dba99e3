import Posix
import Raft
import Testing

@Suite struct JoinGracePeriodTests {
    @Test func onlyARecentJoinExcusesARefusal() {
        var grace = JoinGracePeriod()
        let refusals: [(peer: NodeID, reason: PeerRefusal?)] = [
            (NodeID(2), PeerRefusal(received: "node 2 has not learned that node 1 has joined", by: NodeID(1))),
            (NodeID(3), PeerRefusal("its key is not the one that the cluster knows for node 3")), (NodeID(4), nil),
        ]
        let excused: [Set<NodeID>] = [Nanoseconds.seconds(0), .seconds(9), .seconds(10)].map { elapsed in
            grace.excusedPeers(among: refusals, at: Instant.zero + elapsed)
        }
        #expect(excused == [[NodeID(2)], [NodeID(2)], []])
    }
}
