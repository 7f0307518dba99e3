import Posix
import Raft
import Testing

@Suite struct MixedTimingTests {
    private static let profiles: [RaftTiming] = [.fast, .cautious, .wan]
    private static let empty = RecoveredRaftState(initialMembership: Membership(voters: CoreCluster.ids))

    /// Node 1 leads.
    private func cluster(_ timings: [RaftTiming]) throws -> CoreCluster {
        var cluster = CoreCluster()
        for (id, timing) in zip(CoreCluster.ids, timings) { cluster.add(id, recovered: Self.empty, timing: timing) }
        for id in UInt64(1)...3 {
            for (peer, timing) in zip(CoreCluster.ids, timings) where peer.number != id {
                cluster[id].setTiming(LeaseTiming(timing), of: peer, at: cluster.now)
            }
        }
        for _ in 0..<12 { cluster.elect(1) }
        try #require(cluster[1].lease?.isHeld(at: cluster.now) == true)
        return cluster
    }

    private func holders(in cluster: CoreCluster) -> [UInt64] {
        (1...3).filter { cluster[$0].lease?.isHeld(at: cluster.now) == true }
    }

    @Test(arguments: profiles, profiles) func leasesNeverOverlap(leader: RaftTiming, followers: RaftTiming) throws {
        var cluster = try cluster([leader, followers, followers])
        cluster.run(.seconds(1))
        #expect(holders(in: cluster) == [1], "a slow leader keeps fast followers from campaigning")
        cluster.isolate(1)
        for _ in 0..<6000 where holders(in: cluster).allSatisfy({ $0 == 1 }) { cluster.run(.milliseconds(1)) }
        #expect(holders(in: cluster).count == 1 && holders(in: cluster) != [1])
    }

    @Test func nodeThatRestartsWithFasterTimingHonorsTheLeaseThatItAcknowledged() throws {
        var cluster = try cluster([.wan, .wan, .wan])
        let lease = try #require(cluster[1].lease)
        cluster.isolate(1)
        var recovered = Self.empty
        recovered.hardState = cluster[2].hardState
        for id in [NodeID(2), NodeID(3)] { cluster.add(id, recovered: recovered, timing: .lan, after: .wan) }
        for _ in 0..<3000 where holders(in: cluster).allSatisfy({ $0 == 1 }) { cluster.run(.milliseconds(1)) }
        #expect(holders(in: cluster).count == 1 && cluster.now > lease.validUntil)
    }

    @Test func acknowledgementCountsForTheLeaseOfItsVoter() throws {
        var cluster = try cluster([.wan, .wan, .lan])
        cluster.isolate(3)
        cluster.run(.seconds(2))
        #expect(try #require(cluster[1].lease).validUntil > cluster.now + .seconds(1))
        cluster.releaseHeld()
        cluster.isolate(2)
        cluster.run(.seconds(2))
        #expect(try #require(cluster[1].lease).validUntil <= cluster.now + RaftTiming.lan.leaseDuration)
    }

    @Test func removedNodeNoLongerSlowsTheOthers() throws {
        var cluster = try cluster([.lan, .lan, .wan])
        #expect(cluster[1].status.longestLease == RaftTiming.wan.leaseDuration)
        cluster[1].forgetTimings(of: [NodeID(3)])
        #expect(cluster[1].status.longestLease == RaftTiming.lan.leaseDuration)
    }

    @Test func firstMessageCarriesTheTiming() throws {
        let message = NodeStartHistoryMessage(
            history: NodeStartHistory(marks: [3]), last: .zero, timing: LeaseTiming(.wan))
        #expect(try NodeStartHistoryMessage(message.encoded()) == message)
        #expect(throws: BinaryDecodingError.self) {
            try NodeStartHistoryMessage(message.encoded().dropLast(8) + [UInt8](repeating: 0xff, count: 8))
        }
    }
}
