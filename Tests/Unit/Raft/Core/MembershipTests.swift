import Posix
import Raft
import Testing

@Suite struct MembershipTests {
    private func change(_ cluster: inout CoreCluster, _ change: MembershipChange) throws {
        let leader = try #require(cluster.leader)
        try cluster.nodes[leader]!.core.changeMembership(change, at: cluster.now)
        cluster.settle()
    }

    private func join(_ cluster: inout CoreCluster, _ number: UInt64) throws {
        cluster.add(NodeID(number), recovered: RecoveredRaftState(initialMembership: Membership(voters: [])))
        try change(&cluster, .addLearner(NodeID(number)))
        cluster.run(.milliseconds(100), ticking: [NodeID(1)])
        try change(&cluster, .promote(NodeID(number)))
    }

    @Test func growsToFiveVotersAndShrinksToThree() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        for number in UInt64(4)...5 { try join(&cluster, number) }
        #expect(cluster[1].membership.voters.map(\.number) == [1, 2, 3, 4, 5])
        try change(&cluster, .remove(NodeID(2)))
        try change(&cluster, .remove(NodeID(3)))
        let membership = cluster[4].membership
        #expect(membership == Membership(voters: [NodeID(1), NodeID(4), NodeID(5)]))
        let id = cluster.propose(at: 5)
        #expect(cluster.hasApplied(id, at: 4) && !cluster.hasApplied(id, at: 2))
    }

    @Test func demotedVoterKeepsReplicatingAndIsNoLongerNeeded() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        for node in [NodeID(2), NodeID(3)] { try change(&cluster, .demote(node)) }
        #expect(cluster[3].membership == Membership(voters: [NodeID(1)], learners: [NodeID(2), NodeID(3)]))
        #expect(throws: MembershipChangeError.lastVoter) { try change(&cluster, .demote(NodeID(1))) }
        cluster.isolate(2)
        let id = cluster.propose(at: 1)
        #expect(cluster.hasApplied(id, at: 3))
    }

    @Test func learnerNoticesThatItsLeaderIsSilent() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        try change(&cluster, .demote(NodeID(3)))
        cluster.run(.milliseconds(200))
        #expect(cluster[3].status.hasQuorum)
        cluster.isolate(3)
        cluster.run(RaftTiming.lan.longLeaseDuration + .milliseconds(200))
        #expect(!cluster[3].status.hasQuorum && cluster[3].role == .follower)
    }

    @Test func joiningNodeIsPromotedOnceCaughtUp() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        for _ in 0..<50 { cluster.propose(at: 1) }
        cluster.isolate(4)
        cluster.add(NodeID(4), recovered: RecoveredRaftState(initialMembership: Membership(voters: [])))
        try change(&cluster, .addVoter(NodeID(4)))
        cluster.run(.milliseconds(200), ticking: [NodeID(1)])
        #expect(cluster[1].membership.joining == [NodeID(4)], "a node that does not answer gets no vote")
        cluster.releaseHeld()
        cluster.run(.milliseconds(100), ticking: [NodeID(1)])
        #expect(cluster[4].membership == Membership(voters: (1...4).map { NodeID($0) }))
    }

    @Test func removedNodeLearnsOfItsRemoval() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        try change(&cluster, .remove(NodeID(3)))
        cluster.run(.milliseconds(20))
        #expect(!cluster[3].status.isMember && cluster[2].status.isMember)
        cluster.run(.milliseconds(400))
        #expect(cluster[3].nextDeadline == .distantFuture && cluster[3].role == .follower)
        cluster.clearSent()
        cluster.run(.milliseconds(50))
        #expect(!cluster.sent.contains { $0.to == NodeID(3) })
    }

    @Test func tooManyMembersAreRefused() throws {
        var limits = RaftLimits()
        limits.maxMembers = 3
        var cluster = CoreCluster(limits: limits)
        cluster.elect(1)
        #expect(throws: MembershipChangeError.tooManyMembers) {
            try cluster[1].changeMembership(.addLearner(NodeID(4)), at: cluster.now)
        }
    }

    @Test func aNodeThatWaitsToJoinStaysPassive() {
        var cluster = CoreCluster([NodeID(1), NodeID(2), NodeID(3), NodeID(9)], voters: CoreCluster.ids)
        cluster.nodes[NodeID(9)] = nil
        cluster.add(NodeID(9), recovered: RecoveredRaftState(initialMembership: Membership(voters: [])))
        cluster.run(.milliseconds(300), ticking: [NodeID(9)])
        #expect(cluster[9].role == .follower && cluster[9].nextDeadline == .distantFuture)
    }

    @Test func learnersReplicateButDoNotCountForQuorum() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.add(NodeID(4), recovered: RecoveredRaftState(initialMembership: Membership(voters: [])))
        try change(&cluster, .addLearner(NodeID(4)))
        let id = cluster.propose(at: 4)
        #expect(cluster.hasApplied(id, at: 4))
        cluster.nodes[NodeID(2)]!.isStopped = true
        cluster.nodes[NodeID(3)]!.isStopped = true
        let lost = cluster.propose(at: 1)
        #expect(!cluster.hasApplied(lost, at: 1))
    }

    @Test("removed server disrupts: not those that stay")
    func removedServerDoesNotDisrupt() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.isolate(3)
        try change(&cluster, .remove(NodeID(3)))
        let term = cluster[1].term
        cluster.releaseHeld()
        cluster.run(.milliseconds(500))
        #expect(cluster[1].role == .leader && cluster[1].term == term)
    }

    @Test("leader removes itself: another takes over at once")
    func leaderRemovesItself() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        let startedAt = cluster.now
        try change(&cluster, .remove(NodeID(1)))
        #expect(cluster[1].role == .follower)
        #expect(cluster.leader != nil && cluster.now == startedAt)
        let leader = try #require(cluster.leader)
        #expect(cluster.nodes[leader]!.core.membership.voters.map(\.number) == [2, 3])
        cluster.run(.milliseconds(300))
        #expect(cluster[1].role == .follower)
    }

    @Test("two-node removal: the node that leaves may be needed to commit its leaving")
    func removalOfOneOfTwo() throws {
        var cluster = CoreCluster([NodeID(1), NodeID(2)])
        cluster.elect(1)
        // Node 2 receives the joint configuration but not the final one. Then the cluster loses its leader.
        cluster.shouldHold = { sent in
            guard case .appendRequest(let request) = sent.message else { return false }
            return request.entries.contains { entry in
                if case .membership(let membership) = entry.payload { !membership.isJoint } else { false }
            }
        }
        try change(&cluster, .remove(NodeID(1)))
        #expect(cluster[1].membership.voters == [NodeID(2)] && cluster[2].membership.isJoint)
        cluster.shouldHold = { _ in true }
        cluster.run(RaftTiming.lan.longLeaseDuration + .milliseconds(150))
        #expect(cluster.leader == nil)
        cluster.shouldHold = { _ in false }
        cluster.run(.milliseconds(500))
        #expect(cluster.leader == NodeID(2))
        #expect(cluster[2].membership == Membership(voters: [NodeID(2)]))
        let id = cluster.propose(at: 2)
        #expect(cluster.hasApplied(id, at: 2))
    }

    @Test func truncatedMembershipChangeIsRolledBack() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.isolate(1)
        try change(&cluster, .remove(NodeID(3)))
        #expect(cluster[1].membership.isJoint)
        cluster.elect(2)
        cluster.releaseHeld()
        cluster.run(.milliseconds(100))
        #expect(cluster[1].membership == Membership(voters: CoreCluster.ids))
    }

    @Test func aNewLeaderFinishesAJointChange() throws {
        var cluster = CoreCluster((1...5).map { NodeID($0) })
        cluster.elect(1)
        cluster.shouldHold = { sent in
            guard case .appendRequest(let request) = sent.message else { return false }
            return request.entries.contains { entry in
                if case .membership(let membership) = entry.payload { !membership.isJoint } else { false }
            }
        }
        try change(&cluster, .remove(NodeID(5)))
        cluster.nodes[NodeID(1)]!.isStopped = true
        cluster.shouldHold = { _ in false }
        cluster.run(.milliseconds(500))
        let leader = try #require(cluster.leader)
        #expect(leader != NodeID(1))
        #expect(cluster.nodes[leader]!.core.membership.voters.map(\.number) == [1, 2, 3, 4])
        #expect(!cluster.nodes[leader]!.core.membership.isJoint)
    }

    @Test("raft-dev 2015: no change before an entry of the present term is committed, and one at a time")
    func oneChangeAtATime() throws {
        var cluster = CoreCluster()
        cluster.shouldHold = { $0.message.lane == .bulk }
        cluster.run(.milliseconds(150), ticking: [NodeID(1)])
        #expect(throws: MembershipChangeError.changeInProgress) {
            try cluster[1].changeMembership(.addLearner(NodeID(4)), at: cluster.now)
        }
        cluster.releaseHeld()
        cluster.elect(1)
        cluster.isolate(1)
        try cluster[1].changeMembership(.addLearner(NodeID(4)), at: cluster.now)
        #expect(throws: MembershipChangeError.changeInProgress) {
            try cluster[1].changeMembership(.addLearner(NodeID(5)), at: cluster.now)
        }
    }

    @Test("a node that is leaving campaigns, though its snapshot is older than its vote (dissertation, section 4.2.2)")
    func leavingNodeHelpsCommitItsRemovalAfterARestart() {
        let (one, two) = (NodeID(1), NodeID(2))
        let changes = [
            Membership(voters: [one, two]), Membership(voters: [two], outgoingVoters: [one, two]),
            Membership(voters: [two]),
        ]
        let entries = changes.enumerated().map { offset, membership in
            LogEntry(term: Term(1), index: LogIndex(UInt64(3 + offset)), payload: .membership(membership))
        }
        let before = Membership(voters: [two], joining: [one])
        // The departing node has the last change. The remaining node lost it before it became durable.
        let recovered = [(one, entries), (two, Array(entries.dropLast()))].map { node, entries in
            let snapshot = RaftSnapshot(index: LogIndex(2), term: Term(1), membership: before, state: [])
            return (
                node,
                RecoveredRaftState(
                    hardState: HardState(term: Term(1)), snapshot: snapshot, entries: entries,
                    initialMembership: before)
            )
        }
        var cluster = CoreCluster([one, two], recovered: Dictionary(uniqueKeysWithValues: recovered))
        cluster.run(.seconds(2))
        #expect(cluster[2].role == .leader && cluster[2].commit > entries[2].index)
    }

    @Test func invalidChangesAreRejected() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        let refusals: [(MembershipChange, MembershipChangeError)] = [
            (.addLearner(NodeID(2)), .alreadyMember), (.addVoter(NodeID(2)), .alreadyMember),
            (.promote(NodeID(2)), .notMember),
            (.remove(NodeID(9)), .notMember),
        ]
        for (change, refusal) in refusals {
            #expect(throws: refusal) { try cluster[1].changeMembership(change, at: cluster.now) }
        }
        #expect(throws: MembershipChangeError.notLeader(leader: NodeID(1))) {
            try cluster[2].changeMembership(.remove(NodeID(3)), at: cluster.now)
        }
        var single = CoreCluster([NodeID(1)])
        single.elect(1)
        #expect(throws: MembershipChangeError.lastVoter) {
            try single[1].changeMembership(.remove(NodeID(1)), at: single.now)
        }
    }

    @Test func laggingLearnerIsNotPromoted() throws {
        var cluster = CoreCluster()
        cluster.elect(1)
        try change(&cluster, .addLearner(NodeID(4)))
        #expect(throws: MembershipChangeError.notCaughtUp) {
            try cluster[1].changeMembership(.promote(NodeID(4)), at: cluster.now)
        }
    }
}
