import Posix
import Raft
import Testing
import VirtualIP

private let one = IPAddress("10.0.0.100")!
private let two = IPAddress("10.0.0.101")!
private let (own, first, second) = (NodeID(1), NodeID(2), NodeID(3))

/// Tests which node a departing address goes to, so that its connections can be migrated first, and which nodes may
/// hand connections over.
@Suite struct AddressSpreaderTests {
    private func status(leader: NodeID) -> RaftCoreStatus {
        let recovered = RecoveredState(foundingMembership: Membership(voters: [own, first, second]))
        var status = Raft(RaftSettings(id: own, timing: .lan, seed: 1), recovered: recovered, at: .zero).status
        (status.leader, status.role) = (leader, leader == own ? .leader : .follower)
        return status
    }

    private func conditions(_ raft: RaftCoreStatus, at now: Instant, _ loans: [IPAddress: AddressLoan] = [:]) -> AddressSpreader.Conditions {
        AddressSpreader.Conditions(
            now: now, raft: raft, addresses: [one, two], isSpread: true, loans: loans,
            occupied: [one, two])
    }

    private func leading(at now: Instant) -> RaftCoreStatus {
        var raft = status(leader: own)
        raft.lease = Lease(term: Term(3), validUntil: now + .milliseconds(40), claimableFrom: .zero)
        (raft.lending.knowsState, raft.lending.hasReplayed) = (true, true)
        raft.peers = [
            PeerStatus(id: first, matched: .zero, lastContact: now, receivesSnapshot: false, isWilling: true)
        ]
        return raft
    }

    /// A node that cannot hold addresses must say so explicitly, or the leader would act on its previous report.
    @Test func whoTakesPartSaysWhetherItIsWilling() {
        func wish(_ change: (inout AddressSpreader.Conditions) -> Void) -> BorrowerRequest? {
            let now = Instant.zero + .seconds(1)
            var conditions = conditions(status(leader: first), at: now)
            change(&conditions)
            var spreading = AddressSpreader()
            return spreading.turn(conditions).wish
        }
        #expect(wish { _ in } == BorrowerRequest(isWilling: true))
        #expect(wish { $0.isAble = false } == BorrowerRequest(isWilling: false))
        #expect(wish { $0.isSpread = false } == nil)
        #expect(wish { ($0.isSpread, $0.loans) = (false, [one: AddressLoan(own, number: 1)]) } == BorrowerRequest())
        let unused = BorrowedResources(grant: GrantID(term: Term(3), round: 1), rights: [], validUntil: .distantFuture)
        #expect(wish { ($0.isSpread, $0.raft.borrowed) = (false, unused) }?.isWilling == false)
    }

    @Test func anAddressThatIsLentGoesToTheBorrower() {
        var spreading = AddressSpreader()
        var now = Instant.zero + .seconds(1)
        _ = spreading.turn(conditions(leading(at: now), at: now))
        now = now + AddressSpreader.calm
        for _ in 0..<2 {
            let turn = spreading.turn(conditions(leading(at: now), at: now))
            #expect(turn.departing == [two] && turn.nextHolder == first && turn.changes == [])
        }
        var deserted = conditions(leading(at: now), at: now)
        deserted.deserted = [two]
        let turn = spreading.turn(deserted)
        #expect(turn.changes == [AddressLoanChange(two, from: nil, to: .lent(first), term: Term(3))])
    }

    @Test func aBarredNodeGetsNoLoanAndLosesTheOneItHas() {
        var spreading = AddressSpreader()
        func turn(at seconds: UInt64, _ loans: [IPAddress: AddressLoan] = [:]) -> AddressSpreader.Decision {
            let now = Instant.zero + .seconds(seconds)
            var conditions = conditions(leading(at: now), at: now, loans)
            conditions.barred = [first]
            return spreading.turn(conditions)
        }
        #expect(turn(at: 1).departing == [] && turn(at: 60).departing == [])
        let loan = AddressLoan(first, number: 1)
        #expect(turn(at: 61, [two: loan]).changes == [AddressLoanChange(two, from: loan, to: .recalled(first), term: Term(3))])
    }

    @Test func whatANodeHasJustLostStaysWithTheLeaderForAWhile() {
        var spreading = AddressSpreader()
        var now = Instant.zero + .seconds(1)
        func departing(_ loans: [IPAddress: AddressLoan], returned: [LendableResource] = []) -> Set<IPAddress> {
            var raft = leading(at: now)
            raft.peers.append(
                PeerStatus(
                    id: second, matched: .zero, lastContact: now, receivesSnapshot: false, isWilling: true,
                    returned: returned))
            return spreading.turn(conditions(raft, at: now, loans)).departing
        }
        let loans = [two: AddressLoan(second, number: 1)]
        #expect(departing(loans) == [])
        now = now + AddressSpreader.calm
        #expect(departing(loans, returned: [LendableResource(two)]) == [])
        #expect(departing([:]) == [], "the leader rebuilds the connections of its clients")
        now = now + AddressSpreader.calm
        #expect(departing([:]) == [two])
    }

    @Test func whatIsGivenBackGoesToTheLeader() {
        var raft = status(leader: first)
        let now = Instant.zero + .seconds(1)
        raft.borrowed = BorrowedResources(
            grant: GrantID(term: Term(3), round: 1), rights: [LendableResource(one), LendableResource(two)],
            validUntil: now + .milliseconds(40))
        let loans = [one: AddressLoan(own, number: 1), two: AddressLoan(own, isRecalled: true, number: 2)]
        var spreading = AddressSpreader()
        let recalled = spreading.turn(conditions(raft, at: now, loans))
        #expect(recalled.departing == [two] && recalled.nextHolder == first && recalled.wish?.returned == [])
        var drained = conditions(raft, at: now, loans)
        drained.drained = [own]
        #expect(spreading.turn(drained).departing == [one, two])
    }

    /// The mover finishes as soon as the address is removed from this machine, which can be before the leader knows.
    @Test func whatWasGivenBackIsNotClaimedAgain() {
        var spreading = AddressSpreader()
        func returned(lent: [IPAddress], deserted: Set<IPAddress> = []) -> [LendableResource]? {
            var raft = status(leader: first)
            raft.borrowed = BorrowedResources(
                grant: GrantID(term: Term(3), round: 1), rights: lent.map(LendableResource.init), validUntil: .distantFuture)
            var conditions = conditions(raft, at: .zero + .seconds(1), [two: AddressLoan(own, isRecalled: true, number: 2)])
            conditions.deserted = deserted
            return spreading.turn(conditions).wish?.returned
        }
        #expect(returned(lent: [one, two], deserted: [two]) == [LendableResource(two)])
        #expect(returned(lent: [one, two]) == [LendableResource(two)])
        #expect(returned(lent: [one]) == [])
        #expect(returned(lent: [one, two]) == [], "it is lent anew")
    }

    @Test func whoLeadsOrHasTheLoanHandsConnectionsOver() {
        let loans = AddressLoanTable([one: AddressLoan(first, number: 1), two: AddressLoan(second, number: 2)])
        #expect(loans.pass([one, two], from: first, to: status(leader: first)))
        #expect(!loans.pass([one], from: first, to: status(leader: second)))
        #expect(loans.pass([one], from: first, to: status(leader: own)))
        #expect(!loans.pass([one, two], from: first, to: status(leader: own)))
        #expect(!loans.pass([one], from: own, to: status(leader: own)))
        #expect(!AddressLoanTable().pass([one], from: first, to: status(leader: own)))
    }
}
