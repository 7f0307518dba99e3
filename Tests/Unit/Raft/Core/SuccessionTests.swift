import Posix
import Raft
import Testing

/// Tests which node becomes the next leader when several are eligible.
@Suite struct SuccessionTests {
    private static let nodes = (1...5).map { NodeID($0) }

    /// Returns the time until the voter campaigns, which is its full election timeout right after a heartbeat.
    private func electionTimeout(of id: UInt64, in cluster: CoreCluster) -> Nanoseconds {
        cluster[id].nextDeadline - cluster.now
    }

    @Test("those that heard the same heartbeat never campaign at the same time", arguments: [3, 5])
    func electionTimeoutSlotsDoNotOverlap(_ count: Int) {
        let ids = Array(Self.nodes.prefix(count))
        for leader in ids.prefix(2) {
            var cluster = CoreCluster(ids)
            cluster.elect(leader.number)
            let timing = RaftTiming.lan
            let slot = (timing.maxElectionTimeout - timing.minElectionTimeout) / UInt64(2 * (count - 1) - 1)
            for _ in 0..<20 {
                let before = cluster.sent.count
                while !cluster.sent.dropFirst(before).contains(where: { $0.message.isHeartbeat }) {
                    cluster.run(.milliseconds(1), ticking: [leader])
                }
                let timeouts = ids.filter { $0 != leader }.map { electionTimeout(of: $0.number, in: cluster) }
                for (rank, timeout) in timeouts.enumerated() {
                    let start = timing.minElectionTimeout + slot * UInt64(2 * rank)
                    #expect(start <= timeout && timeout <= start + slot)
                }
            }
        }
    }

    @Test func deprioritizedNodeLetsOthersWin() {
        var cluster = CoreCluster()
        for id in cluster.nodes.keys { cluster.nodes[id]?.core.deprioritize([NodeID(2)]) }
        cluster.elect(1)
        let term = cluster[1].term
        cluster.isolate(1)
        cluster.run(.milliseconds(300), ticking: [NodeID(2), NodeID(3)])
        #expect(cluster[3].role == .leader && cluster[3].term == term.next, "nobody campaigned against it")
    }

    @Test func deprioritizedNodeLetsOthersWinAfterAProcessGoneNotice() {
        var cluster = CoreCluster()
        for id in cluster.nodes.keys { cluster.nodes[id]?.core.deprioritize([NodeID(2)]) }
        cluster.elect(1)
        cluster.isolate(1)
        for id in [UInt64(2), 3] {
            cluster[id].handleLeaderRelease(cluster[1].term, by: NodeID(1), processGone: true, at: cluster.now)
        }
        cluster.run(.milliseconds(3), ticking: [NodeID(2), NodeID(3)])
        #expect(cluster[3].role == .leader)
    }

    @Test func deprioritizedNodeLeadsWhenNoOtherCan() {
        var cluster = CoreCluster()
        for id in cluster.nodes.keys { cluster.nodes[id]?.core.deprioritize([NodeID(2)]) }
        cluster.elect(1)
        cluster.nodes[NodeID(1)]?.isStopped = true
        cluster.shouldHold = { $0.from == NodeID(3) && $0.message.isVoteRequest }
        cluster.run(.seconds(1), ticking: [NodeID(2), NodeID(3)])
        #expect(cluster[2].role == .leader)
    }

    @Test func transferSkipsDeprioritizedNodes() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster[1].deprioritize([NodeID(2)])
        try cluster[1].transferLeadership(to: nil, at: cluster.now)
        cluster.settle()
        #expect(cluster[3].role == .leader)
    }

    @Test func usualOrderAppliesIfAllNodesAreDeprioritized() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster[1].deprioritize([NodeID(1), NodeID(2), NodeID(3)])
        try cluster[1].transferLeadership(to: nil, at: cluster.now)
        cluster.settle()
        #expect(cluster[2].role == .leader)
    }
}

extension RaftMessage {
    fileprivate var isHeartbeat: Bool { if case .heartbeat = self { true } else { false } }

    fileprivate var isVoteRequest: Bool {
        switch self {
        case .preVoteRequest, .voteRequest: true
        case _: false
        }
    }
}
