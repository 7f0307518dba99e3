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
        let recovered = RecoveredState(initialMembership: Membership(voters: [local, first, second]))
        var status = Raft(RaftSettings(id: local, timing: .lan, seed: 1), recovered: recovered, at: .zero).status
        (status.leader, status.role) = (leader, leader == local ? .leader : .follower)
        return status
    }

    private func conditions(_ raft: RaftCoreStatus, at now: Instant, _ loans: [IPAddress: AddressLoan] = [:])
        -> AddressSpreader.Conditions
    {
        AddressSpreader.Conditions(
            now: now, raft: raft, addresses: [one, two], isSpread: true, loans: loans,
            occupied: [one, two])
    }

    private func leaderStatus(at now: Instant) -> RaftCoreStatus {
        var raft = status(leader: local)
        raft.lease = Lease(term: Term(3), validUntil: now + .milliseconds(40), claimableFrom: .zero)
        (raft.lending.hasAppliedEarlierTerms, raft.lending.hasReplayed) = (true, true)
        raft.peers = [
            PeerStatus(id: first, matched: .zero, lastContact: now, isReceivingSnapshot: false, acceptsLoans: true)
        ]
        return raft
    }

    /// A node that cannot hold addresses must say so explicitly, or the leader would act on its previous report.
    @Test func participantReportsWhetherItAcceptsLoans() {
        func request(_ change: (inout AddressSpreader.Conditions) -> Void) -> BorrowerRequest? {
            let now = Instant.zero + .seconds(1)
            var conditions = conditions(status(leader: first), at: now)
            change(&conditions)
            var spreader = AddressSpreader()
            return spreader.turn(conditions).request
        }
        #expect(request { _ in } == BorrowerRequest(acceptsLoans: true))
        #expect(request { $0.canHold = false } == BorrowerRequest(acceptsLoans: false))
        #expect(request { $0.isSpread = false } == nil)
        #expect(
            request { ($0.isSpread, $0.loans) = (false, [one: AddressLoan(local, number: 1)]) } == BorrowerRequest())
        let unused = BorrowedResources(
            grant: GrantID(term: Term(3), round: 1), resources: [], validUntil: .distantFuture)
        #expect(request { ($0.isSpread, $0.raft.borrowed) = (false, unused) }?.acceptsLoans == false)
    }

    @Test func anAddressThatIsLentGoesToTheBorrower() {
        var spreader = AddressSpreader()
        var now = Instant.zero + .seconds(1)
        _ = spreader.turn(conditions(leaderStatus(at: now), at: now))
        now = now + AddressSpreader.stablePeriod
        for _ in 0..<2 {
            let turn = spreader.turn(conditions(leaderStatus(at: now), at: now))
            #expect(turn.departing == [two] && turn.nextHolder == first && turn.changes == [])
        }
        var evacuated = conditions(leaderStatus(at: now), at: now)
        evacuated.evacuated = [two]
        let turn = spreader.turn(evacuated)
        #expect(turn.changes == [AddressLoanChange(two, from: nil, to: .lent(first), term: Term(3))])
    }

    @Test func aBarredNodeGetsNoLoanAndLosesTheOneItHas() {
        var spreader = AddressSpreader()
        func turn(at seconds: UInt64, _ loans: [IPAddress: AddressLoan] = [:]) -> AddressSpreader.Decision {
            let now = Instant.zero + .seconds(seconds)
            var conditions = conditions(leaderStatus(at: now), at: now, loans)
            conditions.barred = [first]
            return spreader.turn(conditions)
        }
        #expect(turn(at: 1).departing == [] && turn(at: 60).departing == [])
        let loan = AddressLoan(first, number: 1)
        #expect(
            turn(at: 61, [two: loan]).changes == [
                AddressLoanChange(two, from: loan, to: .recalled(first), term: Term(3))
            ])
    }

    @Test func recentlyLostAddressStaysWithTheLeaderForAWhile() {
        var spreader = AddressSpreader()
        var now = Instant.zero + .seconds(1)
        func departing(_ loans: [IPAddress: AddressLoan], returned: [LendableResource] = []) -> Set<IPAddress> {
            var raft = leaderStatus(at: now)
            raft.peers.append(
                PeerStatus(
                    id: second, matched: .zero, lastContact: now, isReceivingSnapshot: false, acceptsLoans: true,
                    returned: returned))
            return spreader.turn(conditions(raft, at: now, loans)).departing
        }
        let loans = [two: AddressLoan(second, number: 1)]
        #expect(departing(loans) == [])
        now = now + AddressSpreader.stablePeriod
        #expect(departing(loans, returned: [LendableResource(two)]) == [])
        #expect(departing([:]) == [], "the leader rebuilds the connections of its clients")
        now = now + AddressSpreader.stablePeriod
        #expect(departing([:]) == [two])
    }

    @Test func returnedAddressGoesToTheLeader() {
        var raft = status(leader: first)
        let now = Instant.zero + .seconds(1)
        raft.borrowed = BorrowedResources(
            grant: GrantID(term: Term(3), round: 1), resources: [LendableResource(one), LendableResource(two)],
            validUntil: now + .milliseconds(40))
        let loans = [one: AddressLoan(local, number: 1), two: AddressLoan(local, isRecalled: true, number: 2)]
        var spreader = AddressSpreader()
        let recalled = spreader.turn(conditions(raft, at: now, loans))
        #expect(recalled.departing == [two] && recalled.nextHolder == first && recalled.request?.returned == [])
        var drained = conditions(raft, at: now, loans)
        drained.drained = [local]
        #expect(spreader.turn(drained).departing == [one, two])
    }

    /// The mover finishes as soon as the address is removed from this machine, which can be before the leader knows.
    @Test func returnedAddressIsNotClaimedAgain() {
        var spreader = AddressSpreader()
        func returned(lent: [IPAddress], evacuated: Set<IPAddress> = []) -> [LendableResource]? {
            var raft = status(leader: first)
            raft.borrowed = BorrowedResources(
                grant: GrantID(term: Term(3), round: 1), resources: lent.map(LendableResource.init),
                validUntil: .distantFuture)
            var conditions = conditions(
                raft, at: .zero + .seconds(1), [two: AddressLoan(local, isRecalled: true, number: 2)])
            conditions.evacuated = evacuated
            return spreader.turn(conditions).request?.returned
        }
        #expect(returned(lent: [one, two], evacuated: [two]) == [LendableResource(two)])
        #expect(returned(lent: [one, two]) == [LendableResource(two)])
        #expect(returned(lent: [one]) == [])
        #expect(returned(lent: [one, two]) == [], "it is lent anew")
    }

    @Test func onlyTheLeaderOrBorrowerMayHandOverConnections() {
        let loans = AddressLoanTable([one: AddressLoan(first, number: 1), two: AddressLoan(second, number: 2)])
        #expect(loans.permitsHandover([one, two], from: first, to: status(leader: first)))
        #expect(!loans.permitsHandover([one], from: first, to: status(leader: second)))
        #expect(loans.permitsHandover([one], from: first, to: status(leader: local)))
        #expect(!loans.permitsHandover([one, two], from: first, to: status(leader: local)))
        #expect(!loans.permitsHandover([one], from: local, to: status(leader: local)))
        #expect(!AddressLoanTable().permitsHandover([one], from: first, to: status(leader: local)))
    }
}
