import Posix
import Raft

/// Decides which virtual addresses this node holds when they can be on different nodes, and which it lends as the
/// leader.
///
/// The leader holds every address that is not lent, under its lease. A loan is replicated before the borrower may use
/// it, and is usable only while the leader renews its *grant*, a time-limited permission (`Raft.lend`). These rules
/// keep two nodes from holding one address:
/// - An address is lent only when no other borrower can still use it, and is granted only once it is off the leader's
///   machine.
/// - An address that the borrower lost, returned or did not renew goes back to the leader once the borrower can no
///   longer use it. The loan ends after that, and is never granted again in this term.
/// - A new leader honours and renews the existing loans. It reclaims a loan immediately only from the previous leader,
///   whose grants ended with its lease. For any other, it waits until all grants of earlier terms have expired.
/// - A long grant, which outlasts an upgrade or a slowdown, is given only once the log allows it
///   (`VirtualIPLoan.allowsLongGrants`), so that a new leader knows to wait longer.
package struct VirtualIPSpreader: Sendable {
    /// How long a node must be healthy before the leader lends it a virtual address. The period doubles with each
    /// further address that the node loses, up to `maxBackoffFactor` times this value.
    package static let stablePeriod = Nanoseconds.seconds(3)
    static let maxBackoffFactor: UInt64 = 20
    /// A peer that has been silent for this long, and for a lease, does not count as healthy, so the leader lends it no
    /// further virtual address.
    static let contactTimeout = Nanoseconds.milliseconds(250)
    private static let proposalRetryInterval = Nanoseconds.seconds(1)

    /// The state that a leader keeps for the duration of its term about the virtual addresses that it lends to other
    /// nodes.
    struct LeaderState: Sendable {
        let term: Term
        /// The lent virtual addresses whose borrowers' leases the leader no longer renews in this term, so that it can
        /// take them back.
        var ended: [IPAddress: VirtualIPLoan] = [:]
        /// The loans of addresses that this node held without a quorum when it was elected.
        var takenAlone: [IPAddress: VirtualIPLoan] = [:]
        var firstGrantedAt: [IPAddress: Instant] = [:]
        var proposed: [IPAddress: Proposal] = [:]
        /// The lent virtual addresses for which a return to leases of regular length has been proposed.
        /// The proposal may be applied at any moment, so they get no more long leases.
        var shortened: [IPAddress: VirtualIPLoan] = [:]
        var healthySince: [NodeID: Instant] = [:]
        var losses: [NodeID: UInt64] = [:]
        /// The last time at which a node unexpectedly lost a virtual address that was lent to it. Rebalancing pauses
        /// for `stablePeriod` afterwards.
        var lostAt: Instant? { lastLosses.values.max() }
        var lastLosses: [NodeID: Instant] = [:]
        var pendingMove: PendingMove?
        /// The time until which the leader leaves each address unclaimed, so that it goes straight to a ready node.
        var claimsDeferredUntil: [IPAddress: Instant] = [:]
    }

    struct Proposal: Sendable {
        var from: VirtualIPLoan?
        var at: Instant
    }

    struct PendingMove: Sendable {
        var addresses: Set<IPAddress>
        var to: NodeID
    }

    let stablePeriod: Nanoseconds
    private var leaderState: LeaderState?
    /// The borrowed virtual addresses whose connections have already moved back to the leader. This node no longer
    /// holds them, although the leader renews their loans until it learns of the return.
    private var givenBack: Set<IPAddress> = []
    /// These outlast a term, because an address can take leadership along to its preferred node.
    var failbacks: [IPAddress: Failback] = [:]

    package init(stablePeriod: Nanoseconds = VirtualIPSpreader.stablePeriod) { self.stablePeriod = stablePeriod }

    package mutating func turn(_ conditions: Conditions) -> Decision {
        let raft = conditions.raft
        // `leaderState` stays, because a deposed leader may continue its term, in which ended loans must remain so.
        guard let lease = raft.lease else { return borrow(conditions) }
        let isInvolved = conditions.usesLoans || !conditions.loans.isEmpty || !raft.lending.hasReplayed
        guard isInvolved else {
            leaderState = nil
            return Decision(lease: lease)
        }
        guard lease.isHeld(at: conditions.now), raft.lending.hasAppliedEarlierTerms else {
            if raft.lending.isResumed, lease.isHeld(at: conditions.now) {
                return continueAfterUpgrade(conditions, lease)
            }
            var turn = borrow(conditions)
            if conditions.now < lease.claimableFrom { turn.deadline = min(turn.deadline, lease.claimableFrom) }
            return turn
        }
        return lend(conditions, by: lease)
    }

    /// Keeps the virtual addresses that this leader held before an in-place upgrade, until the new process is ready to
    /// decide which to lend to other nodes.
    private func continueAfterUpgrade(_ conditions: Conditions, _ lease: LeaderLease) -> Decision {
        Decision(
            lease: lease, share: .leader(conditions.occupied.sorted { LendableResourceID($0) < LendableResourceID($1) })
        )
    }

    // MARK: Borrowing

    /// Decides which virtual addresses this node holds while it is not acting as the leader: only those that the leader
    /// has lent to it, until their lease expires.
    private mutating func borrow(_ conditions: Conditions) -> Decision {
        let id = conditions.raft.id
        let isDrained = conditions.drained.contains(id)
        var turn = Decision(share: .borrowed([], bootID: conditions.raft.lending.boot))
        guard conditions.usesLoans || !conditions.loans.isEmpty || conditions.raft.borrowed != nil else { return turn }
        turn.request = LoanPreferences(
            acceptsLoans: conditions.usesLoans && conditions.canHold && !isDrained,
            wantsLongGrant: conditions.isUpgrading)
        guard let borrowed = conditions.raft.borrowed, conditions.now < borrowed.validUntil else { return turn }
        let lent = borrowed.resources.map(IPAddress.init)
        let leaving = lent.filter { isDrained || conditions.loans[$0].map { $0.node == id && $0.isRecalled } ?? false }
        givenBack = givenBack.intersection(lent).union(conditions.evacuated.intersection(leaving))
        let returned = lent.filter { !conditions.canHold || conditions.refused.contains($0) || givenBack.contains($0) }
        turn.lease = LeaderLease(term: borrowed.grant.term, validUntil: borrowed.validUntil, claimableFrom: .zero)
        turn.share = .borrowed(
            lent.filter { !returned.contains($0) }, bootID: conditions.raft.lending.boot)
        turn.departing = Set(leaving)
        turn.nextHolder = conditions.raft.leader
        turn.request?.returned = returned.map(LendableResourceID.init)
        if conditions.occupied.isSubset(of: lent) { turn.request?.settledGrant = borrowed.grant }
        turn.deadline = borrowed.validUntil
        return turn
    }

    // MARK: Lending

    private mutating func lend(_ conditions: Conditions, by lease: LeaderLease) -> Decision {
        givenBack = []
        if self.leaderState?.term != lease.term { for address in failbacks.keys { failbacks[address]?.dueAt = nil } }
        var leaderState = self.leaderState?.term == lease.term ? self.leaderState! : makeLeaderState(conditions, lease)
        // A change of length that was proposed before a loan ended does not revive it.
        leaderState.ended = leaderState.ended.filter { conditions.loans[$0.key]?.node == $0.value.node }
        leaderState.takenAlone = leaderState.takenAlone.filter { conditions.loans[$0.key] == $0.value }
        leaderState.firstGrantedAt = leaderState.firstGrantedAt.filter { conditions.loans[$0.key] != nil }
        leaderState.shortened = leaderState.shortened.filter { conditions.loans[$0.key] == $0.value }
        for (address, loan) in conditions.loans where loan.node != conditions.raft.id {
            guard !shouldRenew(loan, of: address, conditions, leaderState) else { continue }
            let isWanted = loan.isRecalled || conditions.drained.contains(loan.node)
            endLoan(loan, of: address, isPlanned: isWanted, at: conditions.now, &leaderState)
        }
        var turn = Decision(lease: lease)
        var leaderAddresses: [IPAddress] = []
        for address in conditions.addresses where !conditions.raft.isClaimed(address) {
            switch conditions.loans[address] {
            case nil: leaderAddresses.append(address)
            case .some(let loan) where loan.node == conditions.raft.id: leaderAddresses.append(address)
            case .some: if isReclaimable(address, conditions, leaderState) { leaderAddresses.append(address) }
            }
        }
        let deferred = deferClaims(of: leaderAddresses, conditions, &leaderState)
        turn.share = .leader(leaderAddresses.filter { !deferred.contains($0) })
        var conditions = conditions
        conditions.evacuated.formUnion(deferred)
        grant(conditions, &leaderState, &turn)
        updateGrantLengths(conditions, &leaderState, &turn)
        proposeEndedLoans(conditions, &leaderState, &turn)
        updatePeerHealth(conditions, &leaderState)
        place(conditions, &leaderState, &turn)
        balance(conditions, &leaderState, &turn)
        turn.request = LoanPreferences(acceptsLoans: conditions.usesLoans && conditions.canHold)
        turn.deadline = deadline(conditions, leaderState)
        self.leaderState = leaderState
        return turn
    }

    private func makeLeaderState(_ conditions: Conditions, _ lease: LeaderLease) -> LeaderState {
        var leaderState = LeaderState(term: lease.term)
        leaderState.takenAlone = conditions.loans.filter { conditions.heldAlone.contains($0.key) }
        leaderState.ended = leaderState.takenAlone
        for (address, loan) in conditions.loans where belongsToPreviousLeader(loan, conditions.raft) {
            leaderState.ended[address] = loan
        }
        return leaderState
    }

    private func shouldRenew(
        _ loan: VirtualIPLoan, of address: IPAddress, _ conditions: Conditions, _ leaderState: LeaderState
    ) -> Bool {
        guard conditions.addresses.contains(address), conditions.raft.membership.contains(loan.node),
            let peer = conditions.raft.peer(loan.node)
        else { return false }
        let right = LendableResourceID(address)
        if peer.returned.contains(right) { return false }
        guard let grantedAt = leaderState.firstGrantedAt[address] else { return true }
        if conditions.now < slowBorrowerDeadline(peer, conditions.raft) { return true }
        if !peer.claims.contains(right) { return false }
        return peer.granted.contains(right)
            || conditions.now < confirmationDeadline(for: loan, since: grantedAt, conditions.raft)
    }

    /// Short grants lapse at the start of a slowdown, before the log allows long ones. That is no reason for a move.
    private func slowBorrowerDeadline(_ peer: PeerReplicationStatus, _ raft: RaftCoreStatus) -> Instant {
        guard case .slowdown = raft.longLeaseReason, peer.acceptsLoans else { return .zero }
        return peer.lastContact + raft.lending.maxLongGrantDuration
    }

    /// Returns the time by which a live node must have confirmed the virtual address that was lent to it at
    /// `grantedAt`. By then, all leases on the address from earlier terms have expired too.
    private func confirmationDeadline(for loan: VirtualIPLoan, since grantedAt: Instant, _ raft: RaftCoreStatus)
        -> Instant
    {
        max(inheritedUntil(loan, raft), grantedAt + raft.lending.maxGrantDuration)
    }

    private func inheritedUntil(_ loan: VirtualIPLoan, _ raft: RaftCoreStatus) -> Instant {
        loan.allowsLongGrants ? raft.lending.inheritedLongGrantsEnd : raft.lending.inheritedGrantsEnd
    }

    /// Returns whether the virtual address was lent to the previous leader, which stops using it when its leader lease
    /// ends. Loans with the longer leases for upgrades are excluded, because one given before that leadership can
    /// outlast the leader lease.
    private func belongsToPreviousLeader(_ loan: VirtualIPLoan, _ raft: RaftCoreStatus) -> Bool {
        loan.node == raft.lending.formerLeader && !loan.allowsLongGrants
    }

    private func endLoan(
        _ loan: VirtualIPLoan, of address: IPAddress, isPlanned: Bool, at now: Instant, _ leaderState: inout LeaderState
    ) {
        guard leaderState.ended[address] == nil else { return }
        leaderState.ended[address] = loan
        leaderState.healthySince[loan.node] = nil
        if isPlanned { return }
        leaderState.losses[loan.node, default: 0] += 1
        leaderState.lastLosses[loan.node] = now
    }

    /// Returns whether the leader may take back a lent virtual address, because it has stopped renewing the loan and
    /// the borrower can no longer be using it.
    private func isReclaimable(_ address: IPAddress, _ conditions: Conditions, _ leaderState: LeaderState) -> Bool {
        guard let loan = leaderState.ended[address], !conditions.raft.isClaimed(address) else { return false }
        if leaderState.takenAlone[address] != nil { return true }
        return belongsToPreviousLeader(loan, conditions.raft) || conditions.now >= inheritedUntil(loan, conditions.raft)
    }

    private func grant(_ conditions: Conditions, _ leaderState: inout LeaderState, _ turn: inout Decision) {
        for (address, loan) in conditions.sortedLoans
        where loan.node != conditions.raft.id && leaderState.ended[address] == nil {
            guard !conditions.occupied.contains(address) else { continue }
            if leaderState.firstGrantedAt[address] == nil, wouldShortenGrants(loan, conditions) { continue }
            turn.lent[loan.node, default: []].append(LendableResourceID(address))
            if leaderState.firstGrantedAt[address] == nil { leaderState.firstGrantedAt[address] = conditions.now }
        }
    }

    /// One grant covers all addresses of a borrower, so a new loan waits until it may be as long as the others.
    private func wouldShortenGrants(_ loan: VirtualIPLoan, _ conditions: Conditions) -> Bool {
        guard !loan.allowsLongGrants, case .slowdown = conditions.raft.longLeaseReason else { return false }
        return conditions.raft.peer(loan.node).map { peer in peer.hasLongGrant && !peer.granted.isEmpty } ?? false
    }

    private func proposeEndedLoans(_ conditions: Conditions, _ leaderState: inout LeaderState, _ turn: inout Decision) {
        for (address, loan) in conditions.sortedLoans where isReclaimable(address, conditions, leaderState) {
            propose(address, from: loan, to: .withLeader, conditions, &leaderState, &turn)
        }
    }

    /// Switches lent virtual addresses to long grants while they are needed, and back afterwards. A proposal may be
    /// applied at any later time, so no long grant is given once a switch back has been proposed.
    private func updateGrantLengths(_ conditions: Conditions, _ leaderState: inout LeaderState, _ turn: inout Decision)
    {
        let raft = conditions.raft
        for (address, loan) in conditions.sortedLoans where leaderState.ended[address] == nil {
            let peer = raft.peer(loan.node)
            let needsLongGrants = conditions.needsLongGrants(loan.node)
            let mayShorten = !needsLongGrants && loan.allowsLongGrants && conditions.now >= longGrantsEnd(peer, raft)
            if needsLongGrants, !loan.allowsLongGrants {
                propose(address, from: loan, to: .long, conditions, &leaderState, &turn)
            } else if mayShorten || leaderState.shortened[address] != nil {
                leaderState.shortened[address] = loan
                propose(address, from: loan, to: .short, conditions, &leaderState, &turn)
            }
        }
        // Even the empty grant that recalls a last address must be long, or it would expire on its way.
        for node in raft.peers.map(\.id) where conditions.needsLongGrants(node) {
            let rights = turn.lent[node] ?? []
            let loans = rights.map { (address: IPAddress($0), loan: conditions.loans[IPAddress($0)]) }
            if loans.allSatisfy({ $0.loan?.allowsLongGrants == true && leaderState.shortened[$0.address] == nil }) {
                turn.longGrantees.insert(node)
            }
        }
    }

    private func longGrantsEnd(_ peer: PeerReplicationStatus?, _ raft: RaftCoreStatus) -> Instant {
        max(raft.lending.inheritedLongGrantsEnd, peer?.longGrantsEnd ?? .zero)
    }

    func propose(
        _ address: IPAddress, from: VirtualIPLoan?, to: DesiredVirtualIPLoanState, _ conditions: Conditions,
        _ leaderState: inout LeaderState, _ turn: inout Decision
    ) {
        // Only one change of a loan can succeed, and two that took turns would be proposed in every turn.
        if let earlier = leaderState.proposed[address], earlier.from == from,
            conditions.now < earlier.at + Self.proposalRetryInterval
        {
            return
        }
        leaderState.proposed[address] = Proposal(from: from, at: conditions.now)
        turn.changes.append(VirtualIPLoanChange(address, from: from, to: to, term: leaderState.term))
    }

    private func deadline(_ conditions: Conditions, _ leaderState: LeaderState) -> Instant {
        var deadline = Instant.distantFuture
        func consider(_ instant: Instant) { if instant > conditions.now { deadline = min(deadline, instant) } }
        consider(conditions.raft.lending.inheritedGrantsEnd)
        for (address, loan) in conditions.loans {
            if let grantedAt = leaderState.firstGrantedAt[address], !conditions.raft.isGranted(address) {
                consider(confirmationDeadline(for: loan, since: grantedAt, conditions.raft))
            }
            if loan.allowsLongGrants { consider(longGrantsEnd(conditions.raft.peer(loan.node), conditions.raft)) }
        }
        for (node, since) in leaderState.healthySince { consider(since + requiredStablePeriod(for: node, leaderState)) }
        for lostAt in leaderState.lastLosses.values { consider(lostAt + stablePeriod) }
        for end in leaderState.claimsDeferredUntil.values { consider(end) }
        for failback in failbacks.values { consider(failback.dueAt ?? .zero) }
        for proposed in leaderState.proposed.values { consider(proposed.at + Self.proposalRetryInterval) }
        return deadline
    }
}
