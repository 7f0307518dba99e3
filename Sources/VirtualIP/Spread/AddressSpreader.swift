import Posix
import Raft

/// Decides which virtual addresses this node holds when they are spread across the nodes, and which it lends as the
/// leader.
///
/// The leader holds every address that is not lent, under its lease. A loan is replicated before the borrower may use
/// it, and is usable only while the leader renews its grant (`Raft.lend`). These rules keep two nodes from holding one
/// address:
/// - An address is lent only when no other borrower can still use it, and is granted only once it is off the leader's
///   machine.
/// - An address that the borrower lost, returned or did not renew goes back to the leader once the borrower can no
///   longer use it. The loan ends after that, and is never granted again in this term.
/// - A new leader honours and renews the existing loans. It reclaims a loan immediately only from the previous leader,
///   whose grants ended with its lease. For any other, it waits until all grants of earlier terms have expired.
/// - A long grant (`AddressLoan.isLong`) is given only once the log allows it, so that a new leader knows to wait
///   longer.
package struct AddressSpreader: Sendable {
    /// How long a node must be healthy before it is lent an address. The period doubles with each further address that
    /// the node loses, up to `maxBackoffFactor` times this value.
    package static let calm = Nanoseconds.seconds(3)
    static let longestCalm: UInt64 = 20
    /// A peer that has been silent for this long does not count as healthy.
    static let silence = Nanoseconds.milliseconds(250)
    private static let proposalPatience = Nanoseconds.seconds(1)

    /// The lending state that a leader keeps for the duration of its term.
    struct LeaderState: Sendable {
        let term: Term
        /// The loans whose grants are no longer renewed in this term.
        var ended: [IPAddress: AddressLoan] = [:]
        var begun: [IPAddress: Instant] = [:]
        var proposed: [IPAddress: Proposal] = [:]
        /// The loans for which a change to short grants has been proposed, and may be applied at any moment.
        var shortened: [IPAddress: AddressLoan] = [:]
        var wellSince: [NodeID: Instant] = [:]
        var losses: [NodeID: UInt64] = [:]
        /// The last time at which a borrower lost an address unexpectedly.
        var lostAt: Instant?
        var leaving: PendingMove?
    }

    struct Proposal: Sendable {
        var aim: DesiredLoanState
        var at: Instant
    }

    struct PendingMove: Sendable {
        var address: IPAddress
        var to: NodeID
    }

    let calm: Nanoseconds
    private var lead: LeaderState?
    /// The borrowed addresses whose connections have already moved to the leader. The leader's grants still list them
    /// until it learns of the return.
    private var givenBack: Set<IPAddress> = []

    package init(calm: Nanoseconds = AddressSpreader.calm) { self.calm = calm }

    package mutating func turn(_ conditions: Conditions) -> Decision {
        let raft = conditions.raft
        guard let lease = raft.lease else {
            lead = nil
            return borrow(conditions)
        }
        let isInvolved = conditions.isSpread || !conditions.loans.isEmpty || !raft.lending.hasReplayed
        guard isInvolved else {
            lead = nil
            return Decision(lease: lease)
        }
        guard lease.isHeld(at: conditions.now), raft.lending.knowsState else {
            if raft.lending.isContinued, lease.isHeld(at: conditions.now) { return goOn(conditions, lease) }
            var turn = borrow(conditions)
            if conditions.now < lease.claimableFrom { turn.deadline = min(turn.deadline, lease.claimableFrom) }
            return turn
        }
        return lend(conditions, by: lease)
    }

    /// Keeps the addresses that this leader's old process held, until the new process is ready to make lending
    /// decisions.
    private func goOn(_ conditions: Conditions, _ lease: Lease) -> Decision {
        Decision(lease: lease, share: .own(conditions.occupied.sorted { LendableResource($0) < LendableResource($1) }))
    }

    // MARK: Borrowing

    /// Decides as a borrower, which holds only the addresses that the leader currently grants to it.
    private mutating func borrow(_ conditions: Conditions) -> Decision {
        let id = conditions.raft.id
        let isDrained = conditions.drained.contains(id)
        var turn = Decision(share: .borrowed([], boot: conditions.raft.lending.boot))
        guard conditions.isSpread || !conditions.loans.isEmpty || conditions.raft.borrowed != nil else { return turn }
        turn.wish = BorrowerRequest(
            isWilling: conditions.isSpread && conditions.isAble && !isDrained, pauses: conditions.pauses)
        guard let borrowed = conditions.raft.borrowed, conditions.now < borrowed.validUntil else { return turn }
        let lent = borrowed.rights.map(IPAddress.init)
        let leaving = lent.filter { isDrained || conditions.loans[$0].map { $0.node == id && $0.isRecalled } ?? false }
        givenBack = givenBack.intersection(lent).union(conditions.deserted.intersection(leaving))
        let returned = lent.filter { !conditions.isAble || conditions.refused.contains($0) || givenBack.contains($0) }
        turn.lease = Lease(term: borrowed.grant.term, validUntil: borrowed.validUntil, claimableFrom: .zero)
        turn.share = .borrowed(
            lent.filter { !returned.contains($0) }, boot: conditions.raft.lending.boot)
        turn.departing = Set(leaving)
        turn.nextHolder = conditions.raft.leader
        turn.wish?.returned = returned.map(LendableResource.init)
        if conditions.occupied.isSubset(of: lent) { turn.wish?.settled = borrowed.grant }
        turn.deadline = borrowed.validUntil
        return turn
    }

    // MARK: Lending

    private mutating func lend(_ conditions: Conditions, by lease: Lease) -> Decision {
        givenBack = []
        var lead = self.lead?.term == lease.term ? self.lead! : begin(conditions, lease)
        lead.ended = lead.ended.filter { conditions.loans[$0.key] == $0.value }
        lead.begun = lead.begun.filter { conditions.loans[$0.key] != nil }
        lead.shortened = lead.shortened.filter { conditions.loans[$0.key] == $0.value }
        for (address, loan) in conditions.loans where loan.node != conditions.raft.id {
            guard !isGood(loan, of: address, conditions, lead) else { continue }
            let isWanted = loan.isRecalled || conditions.drained.contains(loan.node)
            end(loan, of: address, isWanted: isWanted, at: conditions.now, &lead)
        }
        var turn = Decision(lease: lease)
        var own: [IPAddress] = []
        for address in conditions.addresses where !conditions.raft.isClaimed(address) {
            switch conditions.loans[address] {
            case nil: own.append(address)
            case .some(let loan) where loan.node == conditions.raft.id: own.append(address)
            case .some: if isFree(address, conditions, lead) { own.append(address) }
            }
        }
        turn.share = .own(own)
        grant(conditions, &lead, &turn)
        setLength(conditions, &lead, &turn)
        endLoans(conditions, &lead, &turn)
        balance(conditions, &lead, &turn)
        turn.wish = BorrowerRequest(isWilling: conditions.isSpread && conditions.isAble)
        turn.deadline = deadline(conditions, lead)
        self.lead = lead
        return turn
    }

    private func begin(_ conditions: Conditions, _ lease: Lease) -> LeaderState {
        var lead = LeaderState(term: lease.term)
        for (address, loan) in conditions.loans where isOfFormerLeader(loan, conditions.raft) {
            lead.ended[address] = loan
        }
        return lead
    }

    private func isGood(_ loan: AddressLoan, of address: IPAddress, _ conditions: Conditions, _ lead: LeaderState) -> Bool {
        guard conditions.addresses.contains(address), conditions.raft.membership.contains(loan.node),
            let peer = conditions.raft.peer(loan.node)
        else { return false }
        let right = LendableResource(address)
        if peer.returned.contains(right) { return false }
        guard let begun = lead.begun[address] else { return true }
        if !peer.claims.contains(right) { return false }
        return peer.granted.contains(right) || conditions.now < patience(for: loan, since: begun, conditions.raft)
    }

    /// Returns the time by which a live borrower has confirmed its grant and all grants of earlier terms have expired.
    private func patience(for loan: AddressLoan, since begun: Instant, _ raft: RaftCoreStatus) -> Instant {
        max(inheritedUntil(loan, raft), begun + raft.lending.grantGuard)
    }

    private func inheritedUntil(_ loan: AddressLoan, _ raft: RaftCoreStatus) -> Instant {
        loan.isLong ? raft.lending.longInheritedUntil : raft.lending.inheritedUntil
    }

    /// Returns whether the loan belongs to the previous leader, which stops using it when its lease ends. Long loans
    /// are excluded, because a long grant from before that leadership can outlast the lease.
    private func isOfFormerLeader(_ loan: AddressLoan, _ raft: RaftCoreStatus) -> Bool {
        loan.node == raft.lending.formerLeader && !loan.isLong
    }

    private func end(
        _ loan: AddressLoan, of address: IPAddress, isWanted: Bool, at now: Instant, _ lead: inout LeaderState
    ) {
        guard lead.ended[address] == nil else { return }
        lead.ended[address] = loan
        lead.wellSince[loan.node] = nil
        if isWanted { return }
        lead.losses[loan.node, default: 0] += 1
        lead.lostAt = now
    }

    /// Returns whether the address's loan has ended and the borrower can no longer be using it.
    private func isFree(_ address: IPAddress, _ conditions: Conditions, _ lead: LeaderState) -> Bool {
        guard let loan = lead.ended[address], !conditions.raft.isClaimed(address) else { return false }
        return isOfFormerLeader(loan, conditions.raft) || conditions.now >= inheritedUntil(loan, conditions.raft)
    }

    private func grant(_ conditions: Conditions, _ lead: inout LeaderState, _ turn: inout Decision) {
        for (address, loan) in conditions.sortedLoans
        where loan.node != conditions.raft.id && lead.ended[address] == nil {
            guard !conditions.occupied.contains(address) else { continue }
            turn.lent[loan.node, default: []].append(LendableResource(address))
            if lead.begun[address] == nil { lead.begun[address] = conditions.now }
        }
    }

    private func endLoans(_ conditions: Conditions, _ lead: inout LeaderState, _ turn: inout Decision) {
        for (address, loan) in lead.ended.sorted(by: { LendableResource($0.key) < LendableResource($1.key) })
        where isFree(address, conditions, lead) {
            propose(address, from: loan, to: .own, conditions, &lead, &turn)
        }
    }

    /// Switches loans to long grants before the borrower or the leader is upgraded, and back afterwards. A proposal may
    /// be applied at any later time, so no long grant is given once a switch back has been proposed.
    private func setLength(_ conditions: Conditions, _ lead: inout LeaderState, _ turn: inout Decision) {
        let raft = conditions.raft
        for (address, loan) in conditions.sortedLoans where lead.ended[address] == nil {
            let peer = raft.peer(loan.node)
            let isWanted = loan.node != raft.id && (conditions.pauses || peer?.pauses == true)
            if isWanted, !loan.isLong {
                propose(address, from: loan, to: .long, conditions, &lead, &turn)
            } else if !isWanted, loan.isLong, conditions.now >= longGrantsEnd(peer, raft) {
                lead.shortened[address] = loan
                propose(address, from: loan, to: .short, conditions, &lead, &turn)
            }
        }
        for (node, rights) in turn.lent where conditions.pauses || raft.peer(node)?.pauses == true {
            let loans = rights.map { (address: IPAddress($0), loan: conditions.loans[IPAddress($0)]) }
            if loans.allSatisfy({ $0.loan?.isLong == true && lead.shortened[$0.address] == nil }) {
                turn.long.insert(node)
            }
        }
    }

    private func longGrantsEnd(_ peer: PeerStatus?, _ raft: RaftCoreStatus) -> Instant {
        max(raft.lending.longInheritedUntil, peer?.longGrantsEnd ?? .zero)
    }

    func propose(
        _ address: IPAddress, from: AddressLoan?, to: DesiredLoanState, _ conditions: Conditions, _ lead: inout LeaderState, _ turn: inout Decision
    ) {
        if let earlier = lead.proposed[address], earlier.aim == to,
            conditions.now < earlier.at + Self.proposalPatience
        {
            return
        }
        lead.proposed[address] = Proposal(aim: to, at: conditions.now)
        turn.changes.append(AddressLoanChange(address, from: from, to: to, term: lead.term))
    }

    private func deadline(_ conditions: Conditions, _ lead: LeaderState) -> Instant {
        var deadline = Instant.distantFuture
        func note(_ instant: Instant) { if instant > conditions.now { deadline = min(deadline, instant) } }
        note(conditions.raft.lending.inheritedUntil)
        for (address, loan) in conditions.loans {
            if let begun = lead.begun[address], !conditions.raft.isGranted(address) {
                note(patience(for: loan, since: begun, conditions.raft))
            }
            if loan.isLong { note(longGrantsEnd(conditions.raft.peer(loan.node), conditions.raft)) }
        }
        for (node, since) in lead.wellSince { note(since + calm(for: node, lead)) }
        if let lostAt = lead.lostAt { note(lostAt + calm) }
        for proposed in lead.proposed.values { note(proposed.at + Self.proposalPatience) }
        return deadline
    }
}
