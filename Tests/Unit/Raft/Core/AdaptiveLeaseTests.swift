import Posix
import Raft
import Testing

@Suite struct AdaptiveLeaseTests {
    private func steadyCluster(_ ids: [NodeID] = CoreCluster.ids, adaptsLease: Bool = true) -> CoreCluster {
        var cluster = CoreCluster(ids)
        let empty = RecoveredRaftState(initialMembership: Membership(voters: ids))
        for id in ids { cluster.add(id, recovered: empty, adaptsLease: adaptsLease) }
        cluster.introduceNodes()
        cluster.elect(1)
        cluster.run(.milliseconds(100))
        return cluster
    }

    private func symptom(_ core: Raft) -> Slowdown.Symptom? {
        if case .slowdown(let slowdown) = core.status.longLeaseReason { slowdown.symptom } else { nil }
    }

    /// Delays the leader's replies, while the followers' timers stand still.
    private func delayReplies(in cluster: inout CoreCluster, by delay: Nanoseconds) {
        cluster.shouldHold = { $0.to == NodeID(1) }
        cluster.run(delay, ticking: [NodeID(1)])
        cluster.releaseHeld()
        cluster.run(.milliseconds(20), ticking: [NodeID(1)])
    }

    @Test func aLapseLengthensTheLeaseInTheSameTerm() throws {
        var cluster = steadyCluster()
        let term = cluster[1].term
        #expect(cluster[1].status.longLeaseEnd == nil)
        delayReplies(in: &cluster, by: .milliseconds(200))
        let lease = try #require(cluster[1].lease)
        #expect(lease.term == term && symptom(cluster[1]) == .lapse)
        #expect(lease.validUntil > cluster.now + .milliseconds(750))
    }

    @Test(arguments: [(40, 250), (60, 250), (100, 500), (200, 1000), (300, 2000), (5000, 2000)] as [(UInt64, UInt64)])
    func theLeaseIsFourTimesAsLongAsTheSilence(silence: UInt64, step: UInt64) throws {
        var cluster = steadyCluster()
        delayReplies(in: &cluster, by: .milliseconds(silence))
        for _ in 0..<100 {
            cluster.run(.milliseconds(10))
            let remaining = try #require(cluster[1].lease).validUntil - cluster.now
            #expect(remaining <= .milliseconds(step) && remaining >= .milliseconds(step * 3 / 4 - 10))
        }
    }

    @Test func afterAShortStallADeadLeaderIsReplacedWithinTheShortestStep() {
        var cluster = steadyCluster()
        delayReplies(in: &cluster, by: .milliseconds(40))
        let end = cluster[1].status.longLeaseEnd ?? .distantFuture
        cluster.nodes[NodeID(1)]!.isStopped = true
        cluster.run(.milliseconds(350))
        #expect(cluster[2].lease?.isHeld(at: cluster.now) == true && cluster[2].lease?.claimableFrom ?? .zero > end)
    }

    @Test func aVoterOfTheLastReleaseGetsOnlyTheFullLength() {
        var cluster = steadyCluster()
        cluster.introduceNodes(released: [3])
        delayReplies(in: &cluster, by: .milliseconds(40))
        let steps = cluster.sent.compactMap {
            if case .longLeaseRequest(let request) = $0.message { request } else { nil }
        }
        #expect(!steps.isEmpty && steps.allSatisfy { $0.step == nil })
        cluster.introduceNodes()
        cluster.run(.seconds(2))
        #expect(cluster[1].status.longLeaseDuration == .milliseconds(250))
    }

    @Test func aBareMajorityKeepsTheFullLengthInASlowdown() {
        var cluster = steadyCluster()
        delayReplies(in: &cluster, by: .milliseconds(40))
        cluster.isolate(3)
        cluster.run(.milliseconds(1100))
        #expect(cluster[1].status.longLeaseDuration == .seconds(2))
    }

    @Test func aStepShortensNeitherTheLeaseNorAPromise() {
        var cluster = steadyCluster()
        for id in CoreCluster.ids { cluster.nodes[id]!.diskIsStalled = true }
        let end = cluster.now + .seconds(2)
        cluster[1].requestLongLease(at: cluster.now)
        cluster[1].recordLapse(at: cluster.now)
        cluster.run(.milliseconds(200))
        for id in CoreCluster.ids { cluster.unstallDisk(of: id.number) }
        cluster.run(.milliseconds(200))
        #expect(cluster[1].status.longLeaseEnd == end && cluster[2].status.promisedUntil ?? .zero > end)
    }

    @Test func theNodeFileCanKeepTheLeaseShort() {
        var cluster = steadyCluster(adaptsLease: false)
        delayReplies(in: &cluster, by: .milliseconds(200))
        cluster.nodes[NodeID(3)]!.isStopped = true
        cluster.run(.milliseconds(1500))
        #expect(cluster.leader != nil)
        #expect(!cluster.sent.contains { if case .longLeaseRequest = $0.message { true } else { false } })
    }

    @Test func renewalsEndAsSoonAsTheMissingVoterReturns() {
        var cluster = steadyCluster()
        cluster.isolate(3)
        cluster.run(.milliseconds(1100))
        #expect(cluster[1].status.longLeaseReason == .bareMajority)
        cluster.releaseHeld()
        #expect(cluster[1].status.longLeaseReason == nil)
    }

    @Test func costlyRenewalsLengthenTheLeaseWhileTheyLast() {
        var cluster = steadyCluster()
        cluster[1].hostHasCostlyRenewals = true
        cluster.run(.seconds(3))
        #expect(cluster[1].status.longLeaseEnd ?? .zero > cluster.now + .seconds(1))
        cluster[1].hostHasCostlyRenewals = false
        cluster.run(.seconds(2))
        #expect(cluster[1].status.longLeaseEnd ?? .zero <= cluster.now)
    }

    @Test func oneVoterOrTwoWithHoldNeverLengthenTheLease() {
        var pair = steadyCluster([NodeID(1), NodeID(2)])
        #expect(pair[1].status.longLeaseReason == .bareMajority)
        pair[1].hostMayHoldAlone = true
        for var cluster in [pair, steadyCluster([NodeID(1)])] {
            cluster[1].recordLapse(at: cluster.now)
            #expect(cluster[1].status.longLeaseReason == nil)
        }
    }

    @Test(arguments: [(200, true), (700, false)] as [(UInt64, Bool)])
    func anElectionIsNeedlessOnlyIfTheLeaderReturnsSoon(silence: UInt64, isNeedless: Bool) {
        var cluster = steadyCluster()
        cluster.isolate(1)
        cluster.run(.milliseconds(silence), ticking: [NodeID(2), NodeID(3)])
        cluster.releaseHeld()
        #expect(cluster.leader == NodeID(2) && symptom(cluster[2]) == (isNeedless ? .needlessElection : nil))
    }

    @Test func datagramsStartWithTheFirstMissedRound() {
        var cluster = steadyCluster()
        let stamp = HeartbeatStamp(round: 1001, sentAt: cluster.now)
        let heartbeat = RaftMessage.heartbeat(Heartbeat(term: cluster[1].term, stamp: stamp, commit: .zero))
        let reply = RaftMessage.heartbeatReply(HeartbeatReply(term: cluster[1].term, stamp: stamp, matched: .zero))
        #expect(!cluster[1].needsDatagramCopy(of: heartbeat) && !cluster[2].needsDatagramCopy(of: reply))
        cluster.isolate(1)
        cluster.run(.milliseconds(20))
        cluster[2].stepDatagram(heartbeat, from: NodeID(1), at: cluster.now)
        #expect(cluster[1].needsDatagramCopy(of: heartbeat) && cluster[2].needsDatagramCopy(of: reply))
    }

    @Test func aTransferIsNoSlowdown() throws {
        var cluster = steadyCluster()
        try cluster[1].transferLeadership(to: NodeID(2), at: cluster.now)
        cluster.run(.milliseconds(100))
        #expect(cluster.leader == NodeID(2) && cluster[2].status.longLeaseReason == nil)
    }

    @Test func theOnlySlowNodeLeadsOnlyIfItIsNamed() throws {
        var cluster = steadyCluster()
        func runWithSlowNode(steps: Int) {
            for _ in 0..<steps {
                cluster.isolate(2)
                cluster.run(.milliseconds(30))
                cluster.releaseHeld(thenHolding: cluster.shouldHold)
            }
        }
        runWithSlowNode(steps: 4)
        cluster.run(.milliseconds(20))
        #expect(cluster[1].status.nextLeader == NodeID(3))
        try cluster[1].transferLeadership(to: NodeID(2), at: cluster.now)
        runWithSlowNode(steps: 8)
        #expect(cluster.leader == NodeID(2))
    }

    @Test func aDeposedLeaderThatResignsIsNotReinstated() {
        var cluster = steadyCluster()
        let term = cluster[1].term
        cluster.isolate(1)
        cluster.run(.milliseconds(100), ticking: [NodeID(1)])
        cluster[1].stepDown(at: cluster.now)
        cluster.releaseHeld()
        #expect(cluster[1].lease?.term != term)
    }

    @Test func onlyRepeatedLateAcknowledgementsAreASlowdown() {
        var detector = SlowdownDetector(.lan)
        for second in [1, 2, 10, 11, 12] as [UInt64] {
            let now = Instant.zero + .seconds(second)
            detector.recordLateAcknowledgement(delay: .milliseconds(25), at: now)
            #expect((detector.slowdown(at: now) != nil) == (second == 12))
        }
    }

    @Test func theQuietTimeGrowsWithEachRelapseAndStartsOverLater() {
        var detector = SlowdownDetector(.lan)
        var now = Instant.zero
        let quietSeconds = ([1, 1, 1, 1, 1, 1, 1, 3600] as [UInt64]).map { pause in
            now = now + .seconds(pause)
            let start = now
            detector.record(.lapse, delay: .milliseconds(40), at: now)
            while detector.slowdown(at: now) != nil { now = now + .seconds(1) }
            return (now - start).seconds
        }
        #expect(quietSeconds == [16, 32, 64, 128, 256, 512, 512, 16])
    }

    private func steps(of detector: SlowdownDetector, at seconds: [UInt64]) -> [Nanoseconds?] {
        seconds.map { detector.slowdown(at: .zero + .seconds($0))?.step }
    }

    @Test func theLeaseGoesDownOneStepAfterEachQuietTime() {
        var detector = SlowdownDetector(.lan)
        detector.record(.lapse, delay: .seconds(1), at: .zero + .seconds(1))
        #expect(
            steps(of: detector, at: [16, 17, 33, 49, 65])
                == [.seconds(2), .seconds(1), .milliseconds(500), .milliseconds(250), nil])
    }

    @Test func frequentShortStallsDoNotProlongALongerStep() {
        var detector = SlowdownDetector(.lan)
        for second in stride(from: 1, through: 1001, by: 50) {
            detector.record(.lapse, delay: .milliseconds(40), at: .zero + .seconds(UInt64(second)))
        }
        detector.record(.lapse, delay: .milliseconds(100), at: .zero + .seconds(1002))
        #expect(
            steps(of: detector, at: [1017, 1018, 1060]) == [.milliseconds(500), .milliseconds(250), .milliseconds(250)])
    }

    @Test func aLapseOfTheGuardCountsOnlyIfItHasOutlastedTheStep() {
        var detector = SlowdownDetector(.lan)
        detector.recordLapse(at: .zero + .seconds(1))
        detector.recordLapse(at: .zero + .milliseconds(1020))
        #expect(steps(of: detector, at: [2]) == [.milliseconds(250)])
        detector.recordLapse(at: .zero + .seconds(3))
        #expect(steps(of: detector, at: [4]) == [.seconds(1)])
    }

    @Test func noStepIsAsShortAsTheShortLease() {
        for (timing, step) in [(RaftTiming.cautious, Nanoseconds.milliseconds(500)), (.wan, .seconds(2))] {
            var detector = SlowdownDetector(timing)
            detector.recordLapse(at: .zero + .seconds(1))
            #expect(steps(of: detector, at: [2]) == [step])
        }
    }
}
