import Posix
import Raft
import Testing

private let resource = LendableResourceID(high: 0, low: 7)
private let otherResource = LendableResourceID(high: 0, low: 8)

/// Tests loans of resources. Node 1 is the leader and node 2 is the borrower.
@Suite struct LendingTests {
    private func cluster() -> CoreCluster {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.setBorrowerRequest(2, LoanPreferences(acceptsLoans: true))
        cluster.run(.milliseconds(20))
        return cluster
    }

    private func claims(_ cluster: CoreCluster) -> [LendableResourceID] {
        cluster[1].status.peers.first { $0.id == NodeID(2) }?.claims ?? []
    }

    @Test func heartbeatsCarryNoLoanDataWithoutLending() {
        var cluster = CoreCluster()
        cluster.elect(1)
        cluster.run(.milliseconds(50))
        for sent in cluster.sent {
            if case .heartbeat(let heartbeat) = sent.message { #expect(heartbeat.grant == nil) }
            if case .heartbeatReply(let reply) = sent.message { #expect(reply.borrower == nil) }
        }
    }

    @Test func borrowerReportsWhenItStopsAcceptingLoans() {
        var cluster = cluster()
        func acceptsLoans() -> Bool? { cluster[1].status.peers.first { $0.id == NodeID(2) }?.acceptsLoans }
        cluster.setBorrowerRequest(2, LoanPreferences(acceptsLoans: false))
        #expect(acceptsLoans() == false)
        cluster.setBorrowerRequest(2, LoanPreferences(acceptsLoans: true))
        #expect(acceptsLoans() == true)
        cluster.setBorrowerRequest(2, nil)
        #expect(acceptsLoans() == false, "lending ends, and no leader is to keep the older word")
    }

    @Test func staleBorrowerReportIsIgnored() throws {
        var cluster = cluster()
        cluster.shouldHold = { sent in if case .heartbeatReply = sent.message { sent.from == NodeID(2) } else { false }
        }
        cluster.run(.milliseconds(20))
        let late = cluster.held
        #expect(!late.isEmpty)
        cluster.shouldHold = { _ in false }
        cluster.run(.milliseconds(1))
        cluster.setBorrowerRequest(2, LoanPreferences(acceptsLoans: false))
        for sent in late { cluster.deliver(sent.message, from: 2, to: 1) }
        let peer = try #require(cluster[1].status.peers.first { $0.id == NodeID(2) })
        #expect(!peer.acceptsLoans)
    }

    @Test func grantLastsOneLeaseFromTheLastReportAndIsRenewed() throws {
        var cluster = cluster()
        #expect(cluster[1].status.peers.first { $0.id == NodeID(2) }?.acceptsLoans == true)
        cluster.lend([NodeID(2): [resource]])
        let first = try #require(cluster[2].status.borrowed)
        #expect(first.resources == [resource] && first.validUntil <= cluster.now + RaftTiming.lan.leaseDuration)
        cluster.run(.milliseconds(200))
        let later = try #require(cluster[2].status.borrowed)
        #expect(later.validUntil > cluster.now && claims(cluster) == [resource])
    }

    @Test func recalledResourceIsFreeOnceTheBorrowerConfirms() throws {
        var cluster = cluster()
        cluster.lend([NodeID(2): [resource, otherResource]])
        cluster.lend([NodeID(2): [otherResource]])
        #expect(Set(claims(cluster)) == [resource, otherResource], "the borrower may not have heard of it")
        let grant = try #require(cluster[2].status.borrowed)
        #expect(grant.resources == [otherResource])
        cluster.setBorrowerRequest(2, LoanPreferences(acceptsLoans: true, settledGrant: grant.grant))
        #expect(claims(cluster) == [otherResource])
    }

    @Test func silentBorrowersResourceIsFreeOnlyAfterTheGrantExpires() throws {
        var cluster = cluster()
        cluster.lend([NodeID(2): [resource]])
        cluster.run(.milliseconds(30))
        let borrowed = try #require(cluster[2].status.borrowed)
        cluster.nodes[NodeID(2)]!.isStopped = true
        while claims(cluster) == [resource] { cluster.run(.milliseconds(1)) }
        #expect(cluster.now >= borrowed.validUntil)
        #expect(cluster.now <= borrowed.validUntil + .milliseconds(20))
        cluster.nodes[NodeID(2)]!.isStopped = false
        cluster.run(.milliseconds(50))
        #expect(claims(cluster) == [], "it is not lent again by itself")
    }

    @Test func processExitFreesOnlyThatProcessesLoans() {
        var cluster = cluster()
        cluster.lend([NodeID(2): [resource]])
        cluster.run(.milliseconds(30))
        let boot = cluster[2].status.lending.boot
        cluster[1].handleBorrowerDeath(NodeID(2), boot: boot &+ 1, at: cluster.now)
        #expect(claims(cluster) == [resource], "another process is meant")
        cluster[1].handleBorrowerDeath(NodeID(2), boot: boot, at: cluster.now)
        #expect(claims(cluster) == [])
    }

    @Test func grantForAnotherProcessIsIgnored() {
        var cluster = cluster()
        let stamp = LoanReportTimestamp(boot: 1, sentAt: cluster.now)
        let heartbeat = Heartbeat(
            term: cluster[1].term, stamp: HeartbeatStamp(round: 1 << 40, sentAt: cluster.now), commit: .zero,
            grant: LoanGrantToFollower(echo: stamp, resources: [resource]))
        cluster.deliver(.heartbeat(heartbeat), from: 1, to: 2)
        #expect(cluster[2].status.borrowed == nil)
    }

    /// The new leader learns which node led before it, so it knows whose grants ended with the previous lease.
    @Test func borrowersKeepLoansAcrossALeadershipTransfer() throws {
        var cluster = cluster()
        cluster.lend([NodeID(2): [resource]])
        cluster.run(.milliseconds(30))
        try cluster[1].transferLeadership(to: NodeID(3), at: cluster.now)
        cluster.settle()
        cluster.run(.milliseconds(3))
        #expect(cluster[3].role == .leader && cluster[3].status.lending.formerLeader == NodeID(1))
        #expect(cluster[2].status.borrowed?.resources == [resource])
        #expect(try #require(cluster[2].status.borrowed).validUntil > cluster.now)
    }

    // MARK: Long grants

    private func recovered(_ core: Raft) -> RecoveredRaftState {
        let entries = (1...core.last.index.number).compactMap { core.entry(at: LogIndex($0)) }
        return RecoveredRaftState(
            hardState: core.hardState, entries: entries, initialMembership: Membership(voters: CoreCluster.ids))
    }

    @Test func leaderWaitsOutThePausedBorrowersLongGrant() throws {
        var cluster = cluster()
        cluster.setBorrowerRequest(2, LoanPreferences(acceptsLoans: true, wantsLongGrant: true))
        cluster.lend([NodeID(2): [resource]], long: [NodeID(2)])
        let peer = try #require(cluster[1].status.peers.first { $0.id == NodeID(2) })
        #expect(
            peer.wantsLongGrant && peer.hasLongGrant
                && peer.longGrantsEnd > cluster.now + RaftTiming.lan.longLeaseDuration)
        let borrowed = try #require(cluster[2].status.borrowed)
        #expect(borrowed.validUntil == cluster.now + RaftTiming.lan.longLeaseDuration)
        cluster.nodes[NodeID(2)]!.isStopped = true
        // Shorter grants that never reach the borrower must not let the leader reclaim the resource sooner.
        cluster.lend([NodeID(2): [resource]])
        while claims(cluster) == [resource] { cluster.run(.milliseconds(1)) }
        #expect(cluster.now >= borrowed.validUntil)
    }

    @Test func upgradedBorrowerKeepsItsIdentityAndLoans() throws {
        var cluster = cluster()
        cluster.setBorrowerRequest(2, LoanPreferences(acceptsLoans: true, wantsLongGrant: true))
        cluster.lend([NodeID(2): [resource]], long: [NodeID(2)])
        let previous = cluster[2].status
        let resumeState = try #require(cluster[2].resumeState)
        let diskState = recovered(cluster[2])
        cluster.nodes[NodeID(2)]!.isStopped = true
        cluster.run(.milliseconds(300))
        cluster.add(NodeID(2), recovered: diskState, resuming: resumeState)
        #expect(cluster[2].status.borrowed == previous.borrowed)
        #expect(cluster[2].status.lending.boot == previous.lending.boot)
        cluster.setBorrowerRequest(2, LoanPreferences(acceptsLoans: true))
        cluster.lend([NodeID(2): [resource]])
        cluster.run(.seconds(3))
        #expect(claims(cluster) == [resource])
        #expect(try #require(cluster[2].status.borrowed).validUntil <= cluster.now + RaftTiming.lan.leaseDuration)
    }

    @Test func upgradedLeaderWaitsOutTheOldProcessesGrants() throws {
        var cluster = cluster()
        cluster[1].requestLongLease(at: cluster.now)
        cluster.lend([NodeID(2): [resource]], long: [NodeID(2)])
        let resumeState = try #require(cluster[1].resumeState)
        let end = try #require(cluster[2].status.borrowed).validUntil
        cluster.add(NodeID(1), recovered: recovered(cluster[1]), resuming: resumeState)
        let lending = cluster[1].status.lending
        #expect(cluster[1].role == .leader && lending.isResumed && lending.inheritedLongGrantsEnd > end)
    }
}

extension CoreCluster {
    fileprivate mutating func setBorrowerRequest(_ number: UInt64, _ request: LoanPreferences?) {
        self[number].borrow(request, at: now)
        settle()
    }

    /// Sets the resources that node 1 lends, as the real host does on every turn.
    fileprivate mutating func lend(_ resources: [NodeID: [LendableResourceID]], long: Set<NodeID> = []) {
        self[1].lend(resources, longGrantees: long, at: now)
        settle()
    }
}
