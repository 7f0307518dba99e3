import Posix
import Raft
import Testing
import VirtualIP

private let address = IPAddress("10.0.0.100")!
private let (local, peer) = (NodeID(1), NodeID(2))

/// Holds whatever it is told to, at once.
final class ObedientProvider: VirtualIPProvider {
    var fence: VirtualIPFenceKind { .kernel }
    var hasCarrier: Bool { true }
    func configure(addresses: [IPAddress], ports: ServedPorts) {}
    func claim(_ address: IPAddress, until end: Instant) {}
    func extend(_ held: [IPAddress], until end: Instant) -> Bool { true }
    func announce(_ address: IPAddress) {}
    func blockIngress(_ block: IngressBlockLevel, for addresses: [IPAddress]) {}
    func release(_ address: IPAddress) {}
    func lostAddresses(among held: [IPAddress]) -> [IPAddress] { [] }
}

/// The simulator runs whole moves. These tests pin which move starts when.
@Suite struct AddressOwnershipTests {
    private let controller = VirtualIPClaimDriver(provider: ObedientProvider())
    private let ownership = AddressOwnershipDriver(AddressOwnership(timing: .lan, supportsAnycast: true))
    private var conditions: AddressOwnership.Conditions

    init() {
        let recovered = RecoveredRaftState(initialMembership: Membership(voters: [local, peer, NodeID(3)]))
        var raft = Raft(RaftSettings(id: local, timing: .lan, seed: 1), recovered: recovered, at: .zero).status
        (raft.leader, raft.role, raft.term, raft.lending.hasReplayed) = (local, .leader, Term(3), true)
        raft.lease = LeaderLease(term: Term(3), validUntil: .zero + .seconds(100), claimableFrom: .zero)
        conditions = AddressOwnership.Conditions(now: .zero + .seconds(1), raft: raft, connected: [peer])
        conditions.addresses = [address]
        ownership.configure(addresses: [address], ports: [], controller)
        _ = ownership.turn(conditions, controller)
        _ = ownership.takeActions()
    }

    /// Makes a change, runs a turn, and returns the move in progress.
    @discardableResult
    private func turn(after change: (inout AddressOwnership) -> Void = { _ in }) -> Departure.Goal? {
        ownership.withState(change)
        _ = ownership.turn(conditions, controller)
        return ownership.withState { $0.move }
    }

    /// Makes this node a borrower whose address the leader has recalled.
    private mutating func recallLoan() -> LoanMove {
        (conditions.raft.leader, conditions.raft.role, conditions.raft.lease) = (peer, .follower, nil)
        conditions.raft.borrowed = LoansFromLeader(
            grant: LoanGrantID(term: Term(3), round: 1), resources: [LendableResourceID(address)],
            validUntil: .zero + .seconds(100))
        conditions.isSpread = true
        conditions.loans = [address: VirtualIPLoan(local, isRecalled: true, number: 1)]
        return LoanMove([address], to: peer)
    }

    private func holds(withPass pass: ExclusiveAddressPass) -> Bool {
        turn { $0.exclusive.update([address: pass], among: [address]) }
        return controller.held == [address]
    }

    @Test(arguments: [false, true]) mutating func oldPassKeepsAnExclusiveAddressButCannotClaimIt(isBorrower: Bool) {
        if isBorrower {
            _ = recallLoan()
            conditions.loans[address]?.isRecalled = false
        }
        let old = ExclusiveAddressPass(claimUntil: .zero, keepUntil: .distantFuture)
        #expect(holds(withPass: old))
        #expect(!holds(withPass: .expired))
        #expect(!holds(withPass: old))
        #expect(holds(withPass: .init(claimUntil: .distantFuture, keepUntil: .distantFuture)))
    }

    @Test mutating func pauseBeyondTheLeaseNeedsAFreshPass() {
        conditions.now = .zero + .seconds(200)
        conditions.raft.lease?.validUntil = .zero + .seconds(300)
        #expect(!holds(withPass: .init(claimUntil: .zero, keepUntil: .distantFuture)))
    }

    @Test func exclusiveAddressIsNotClaimedDuringItsRemoval() {
        #expect(!holds(withPass: .expired))
        turn { $0.exclusive.update([:], among: []) }
        #expect(controller.held.isEmpty)
    }

    @Test func transferFromTheLogWaitsUntilTheNodeIsFree() {
        #expect(ownership.withState { $0.reserve() && !$0.reserve() && !$0.startTransfer(to: peer) })
        #expect(turn { $0.requestTransfer(to: peer, in: Term(3)) } == nil)
        #expect(turn { $0.endReservation() } == .leadership(to: peer))
        #expect(turn { $0.requestTransfer(to: nil, in: Term(3)) } == .leadership(to: peer))
        #expect(turn { $0.record(.ended) } == .leadership(to: nil))
        #expect(turn { $0.record(.ended) } == nil)
    }

    @Test mutating func obsoleteOrIneligibleTransferIsDropped() {
        #expect(turn { $0.requestTransfer(to: peer, in: Term(2)) } == nil)
        #expect(turn { $0.requestTransfer(to: local, in: Term(3)) } == nil)
        conditions.ineligible = [peer]
        #expect(turn { $0.requestTransfer(to: peer, in: Term(3)) } == nil)
        #expect(ownership.takeActions() == [.reportIneligible(peer)])
    }

    @Test mutating func aLoanThatHasFailedLeavesTimeForOtherRequests() {
        let (loanMove, end) = (recallLoan(), conditions.now + .milliseconds(250))
        #expect(turn() == .loan(loanMove))
        ownership.withState { $0.record(.postponedLoans(until: end)) }
        #expect(turn { $0.record(.ended) } == nil)
        #expect(ownership.turn(conditions, controller).deadline <= end)
        conditions.now = end
        #expect(turn() == .loan(loanMove))
    }

    @Test mutating func borrowedAddressLeavesOnlyAfterItsConnections() {
        let loanMove = recallLoan()
        #expect(turn() == .loan(loanMove))
        #expect(controller.held == [address])
        turn { $0.record(.released([address])) }
        #expect(controller.held.isEmpty)
    }

    @Test(arguments: [false, true]) mutating func stopWaitsForTheMoveInProgressButNotForEver(timesOut: Bool) {
        let settings = PlannedMove.Settings(
            migratesConnections: true, moveTimeout: .seconds(1), drainTimeout: .seconds(1),
            maxUnblockedWait: .seconds(1), convergenceTime: nil)
        let deadline = conditions.now + .milliseconds(2500)
        turn { _ = $0.startTransfer(to: peer) }
        ownership.withState { [now = conditions.now] in $0.requestStop(settings, mayAwaitVoters: true, at: now) }
        #expect(ownership.turn(conditions, controller).deadline <= deadline)
        if timesOut {
            conditions.now = deadline
            turn()
        } else {
            if case .stop = turn(after: { $0.record(.ended) }) {} else { Issue.record("the stop does not start") }
            #expect(ownership.withState { !$0.isReadyToStop })
            #expect(turn { $0.record(.ended) } == nil)
        }
        #expect(ownership.withState { $0.isReadyToStop && !$0.reserve() })
    }

    @Test func surrenderIsConfirmedOnceTheAddressesAreGone() {
        ownership.didSurrender(lease: Term(3), controller, at: conditions.now)
        #expect(controller.held.isEmpty && ownership.takeActions() == [.confirmSurrender(Term(3))])
    }

    @Test func anycastAddressesOutliveLeadershipUntilTheyAreWithdrawn() {
        turn { $0.setAnycast(true) }
        ownership.didSurrender(lease: Term(3), controller, at: conditions.now)
        #expect(controller.held == [address] && ownership.takeActions() == [.confirmSurrender(Term(3))])
        #expect(turn { _ = $0.startWithdrawal() } == .withdrawal && controller.held == [address])
        turn { $0.record(.withdrawn) }
        #expect(controller.held.isEmpty && ownership.withState { !$0.startAnnouncing() })
        turn { $0.record(.ended) }
        turn { _ = $0.startAnnouncing() }
        #expect(controller.held == [address])
    }
}
