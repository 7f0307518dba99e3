import Posix
import Raft
import Testing
import VirtualIP

private let one = IPAddress("10.0.0.100")!
private let two = IPAddress("10.0.0.101")!
private let (local, first, second) = (NodeID(1), NodeID(2), NodeID(3))

/// Tests which node a departing address goes to, so that its connections can be migrated first, and which nodes may
/// hand connections over.
@Suite struct AddressSpreaderTests {
    private func status(leader: NodeID) -> RaftCoreStatus {
        let recovered = RecoveredRaftState(initialMembership: Membership(voters: [local, first, second]))
        var status = Raft(RaftSettings(id: local, timing: .lan, seed: 1), recovered: recovered, at: .zero).status
        (status.leader, status.role) = (leader, leader == local ? .leader : .follower)
        return status
    }

    private func conditions(_ raft: RaftCoreStatus, at now: Instant, _ loans: [IPAddress: VirtualIPLoan] = [:])
        -> VirtualIPSpreader.Conditions
    {
        VirtualIPSpreader.Conditions(
            now: now, raft: raft, addresses: [one, two], isSpread: true, loans: loans,
            occupied: [one, two])
    }

    private func leaderStatus(at now: Instant) -> RaftCoreStatus {
        var raft = status(leader: local)
        raft.lease = LeaderLease(term: Term(3), validUntil: now + .milliseconds(40), claimableFrom: .zero)
        (raft.lending.hasAppliedEarlierTerms, raft.lending.hasReplayed) = (true, true)
        raft.peers = [
            PeerReplicationStatus(
                id: first, matched: .zero, lastContact: now, isReceivingSnapshot: false, acceptsLoans: true)
        ]
        return raft
    }

    /// A node that cannot hold addresses must say so explicitly, or the leader would act on its previous report.
    @Test func participantReportsWhetherItAcceptsLoans() {
        func request(_ change: (inout VirtualIPSpreader.Conditions) -> Void) -> LoanPreferences? {
            let now = Instant.zero + .seconds(1)
            var conditions = conditions(status(leader: first), at: now)
            change(&conditions)
            var spreader = VirtualIPSpreader()
            return spreader.turn(conditions).request
        }
        #expect(request { _ in } == LoanPreferences(acceptsLoans: true))
        #expect(request { $0.canHold = false } == LoanPreferences(acceptsLoans: false))
        #expect(request { $0.isSpread = false } == nil)
        #expect(
            request { ($0.isSpread, $0.loans) = (false, [one: VirtualIPLoan(local, number: 1)]) } == LoanPreferences())
        let unused = LoansFromLeader(
            grant: LoanGrantID(term: Term(3), round: 1), resources: [], validUntil: .distantFuture)
        #expect(request { ($0.isSpread, $0.raft.borrowed) = (false, unused) }?.acceptsLoans == false)
    }

    @Test func failingLeaderLendsWithoutClaimingUnlessTheLoanIsLate() {
        var spreader = VirtualIPSpreader()
        func turn(at now: Instant) -> VirtualIPSpreader.Decision {
            var conditions = conditions(leaderStatus(at: now), at: now)
            conditions.occupied = []
            conditions.placements = [one: AddressPlacement(ready: [first], failing: [local])]
            return spreader.turn(conditions)
        }
        let decision = turn(at: .zero + .seconds(1))
        #expect(decision.share == .leader([two]))
        #expect(decision.changes == [VirtualIPLoanChange(one, from: nil, to: .lent(first), term: Term(3))])
        #expect(turn(at: .zero + .seconds(2)).share == .leader([one, two]))
    }

    @Test(arguments: ["dns", "other"]) func addressJoinsALentOneWithTheSameNeeds(need: String) {
        let now = Instant.zero + .seconds(1)
        var conditions = conditions(leaderStatus(at: now), at: now, [one: VirtualIPLoan(first, number: 1)])
        let placement = AddressPlacement(ready: [local, first])
        conditions.isSpread = false
        conditions.placements = [one: placement, two: placement]
        conditions.placements?[one]?.needs = ["dns"]
        conditions.placements?[two]?.needs = [need]
        var spreader = VirtualIPSpreader()
        #expect(spreader.turn(conditions).departing == (need == "dns" ? [two] : []))
    }

    @Test func successorThatFailsTheNeedsIsWorseUnlessAllDo() {
        let placement = AddressPlacement(ready: [first], failing: [second])
        let opposite = AddressPlacement(ready: [second], failing: [first])
        #expect([placement].worseSuccessors(among: [first, second]) == [second])
        #expect([placement, opposite].worseSuccessors(among: [first, second]).isEmpty)
    }

    @Test func anAddressThatIsLentGoesToTheBorrower() {
        var spreader = VirtualIPSpreader()
        var now = Instant.zero + .seconds(1)
        _ = spreader.turn(conditions(leaderStatus(at: now), at: now))
        now = now + VirtualIPSpreader.stablePeriod
        for _ in 0..<2 {
            let turn = spreader.turn(conditions(leaderStatus(at: now), at: now))
            #expect(turn.departing == [two] && turn.nextHolder == first && turn.changes == [])
        }
        var evacuated = conditions(leaderStatus(at: now), at: now)
        evacuated.evacuated = [two]
        let turn = spreader.turn(evacuated)
        #expect(turn.changes == [VirtualIPLoanChange(two, from: nil, to: .lent(first), term: Term(3))])
    }

    @Test func recentlyLostAddressStaysWithTheLeaderForAWhile() {
        var spreader = VirtualIPSpreader()
        var now = Instant.zero + .seconds(1)
        func departing(_ loans: [IPAddress: VirtualIPLoan], returned: [LendableResourceID] = []) -> Set<IPAddress> {
            var raft = leaderStatus(at: now)
            raft.peers.append(
                PeerReplicationStatus(
                    id: second, matched: .zero, lastContact: now, isReceivingSnapshot: false, acceptsLoans: true,
                    returned: returned))
            return spreader.turn(conditions(raft, at: now, loans)).departing
        }
        let loans = [two: VirtualIPLoan(second, number: 1)]
        #expect(departing(loans) == [])
        now = now + VirtualIPSpreader.stablePeriod
        #expect(departing(loans, returned: [LendableResourceID(two)]) == [])
        #expect(departing([:]) == [], "the leader rebuilds the connections of its clients")
        now = now + VirtualIPSpreader.stablePeriod
        #expect(departing([:]) == [two])
    }

    @Test func returnedAddressGoesToTheLeader() {
        var raft = status(leader: first)
        let now = Instant.zero + .seconds(1)
        raft.borrowed = LoansFromLeader(
            grant: LoanGrantID(term: Term(3), round: 1), resources: [LendableResourceID(one), LendableResourceID(two)],
            validUntil: now + .milliseconds(40))
        let loans = [one: VirtualIPLoan(local, number: 1), two: VirtualIPLoan(local, isRecalled: true, number: 2)]
        var spreader = VirtualIPSpreader()
        let recalled = spreader.turn(conditions(raft, at: now, loans))
        #expect(recalled.departing == [two] && recalled.nextHolder == first && recalled.request?.returned == [])
        var drained = conditions(raft, at: now, loans)
        drained.drained = [local]
        #expect(spreader.turn(drained).departing == [one, two])
    }

    /// The mover finishes as soon as the address is removed from this machine, which can be before the leader knows.
    @Test func returnedAddressIsNotClaimedAgain() {
        var spreader = VirtualIPSpreader()
        func returned(lent: [IPAddress], evacuated: Set<IPAddress> = []) -> [LendableResourceID]? {
            var raft = status(leader: first)
            raft.borrowed = LoansFromLeader(
                grant: LoanGrantID(term: Term(3), round: 1), resources: lent.map(LendableResourceID.init),
                validUntil: .distantFuture)
            var conditions = conditions(
                raft, at: .zero + .seconds(1), [two: VirtualIPLoan(local, isRecalled: true, number: 2)])
            conditions.evacuated = evacuated
            return spreader.turn(conditions).request?.returned
        }
        #expect(returned(lent: [one, two], evacuated: [two]) == [LendableResourceID(two)])
        #expect(returned(lent: [one, two]) == [LendableResourceID(two)])
        #expect(returned(lent: [one]) == [])
        #expect(returned(lent: [one, two]) == [], "it is lent anew")
    }

    @Test func onlyTheLeaderOrBorrowerMayHandOverConnections() {
        let loans = VirtualIPLoanTable([one: VirtualIPLoan(first, number: 1), two: VirtualIPLoan(second, number: 2)])
        #expect(loans.permitsHandover([one, two], from: first, to: status(leader: first)))
        #expect(!loans.permitsHandover([one], from: first, to: status(leader: second)))
        #expect(loans.permitsHandover([one], from: first, to: status(leader: local)))
        #expect(!loans.permitsHandover([one, two], from: first, to: status(leader: local)))
        #expect(!loans.permitsHandover([one], from: local, to: status(leader: local)))
        #expect(!VirtualIPLoanTable().permitsHandover([one], from: first, to: status(leader: local)))
    }
}
