import Posix
import Raft

/// Decides which virtual addresses this node holds, under which lease, and when a planned move starts. This is a pure
/// state machine, which `AddressOwnershipDriver` runs for the node and for the simulator.
///
/// Raft's lease or a loan comes first (`VirtualIPSpreader`). A local lease replaces it without a quorum (`LoneHolder`),
/// and anycast replaces both (`AnycastLease`). At most one `Departure` or upgrade is in progress at a time.
package struct AddressOwnership: Sendable {
    /// After failing to hold an address, a node borrows none for this long.
    package static let holdBackoff = Nanoseconds.seconds(5)

    private enum Stop: Sendable {
        /// The stop waits for the move in progress, but not beyond the deadline.
        case waiting(Departure.Goal, until: Instant)
        case moving
        case ready
    }

    private let supportsAnycast: Bool
    private let holdBackoff: Nanoseconds
    private var spreader: VirtualIPSpreader
    package var loneHolder: LoneHolder
    package var exclusive: ExclusiveAddresses
    package private(set) var anycast: AnycastMode
    /// Nil unless the cluster uses anycast. This lease then replaces all others, even while it is not current.
    private var anycastLease: AnycastLease?

    private var share = VirtualIPsToHold.all
    private var held: [IPAddress] = []
    /// The number of turns in which an address has left this machine.
    private var losses = 0
    private var reportedLosses: Int = 0
    /// The leader's term, and when this node first heard of that leader.
    private var currentTerm: (term: Term?, since: Instant) = (nil, .zero)
    private var needsLease = true
    private var claimDeadline = Instant.zero
    private var holdBackoffEnd = Instant.zero
    /// The term of a surrendered lease whose addresses may still be on this machine.
    private var surrendered: Term?
    private var actions: [Action] = []

    /// The move in progress. It ends with `MoveProgress.ended`.
    package private(set) var move: Departure.Goal?
    /// A leadership transfer from the log, with the term of its entry.
    private var requestedTransfer: (target: NodeID?, term: Term)?
    /// The addresses that the spreader wants to lend or return.
    private var requestedLoanMove = LoanMove()
    private var loansPostponedUntil: Instant = .zero
    /// The addresses whose connections have left, so that the spreader may let them go.
    private var released: Set<IPAddress> = []
    /// The released addresses that have not been off this machine yet. Even a brief absence counts.
    private var releasing: Set<IPAddress> = []

    private var isReserved = false
    /// Whether an upgrade is about to suspend consensus, which the leases must outlast.
    package var isUpgrading = false
    private var stop: Stop?
    private var hasStoppedBorrowing = false
    private var isShuttingDown = false

    /// - Parameter anycast: The mode that the guard was left in by the old process of an upgrade.
    package init(
        timing: RaftTiming, supportsAnycast: Bool, anycast: AnycastMode = .off, isUpgrade: Bool = false,
        stablePeriod: Nanoseconds = VirtualIPSpreader.stablePeriod, holdBackoff: Nanoseconds = holdBackoff
    ) {
        self.supportsAnycast = supportsAnycast
        self.anycast = anycast
        self.holdBackoff = holdBackoff
        spreader = VirtualIPSpreader(stablePeriod: stablePeriod)
        loneHolder = LoneHolder(timing: timing, stateExpiry: .zero)
        exclusive = ExclusiveAddresses(isUpgrade: isUpgrade)
    }

    /// Whether the last turn used anycast.
    package var isAnycast: Bool { anycastLease != nil }

    mutating func configure(_ addresses: [IPAddress], canHold: Bool) {
        needsLease = canHold && !addresses.isEmpty
        loneHolder.configure(addresses)
        exclusive.configure(addresses)
    }

    mutating func takeActions() -> [Action] {
        defer { actions = [] }
        return actions
    }

    // MARK: Turns

    /// Decides what to hold. The caller passes the claim to the controller, calls `record` and then `endTurn`.
    mutating func beginTurn(_ conditions: Conditions, _ local: LocalAddresses) -> Turn {
        renewAnycastLease(conditions)
        // The guard of another provider may be too old to know anycast.
        let holdsByAnycast = isAnycast && supportsAnycast
        let isStaying = !isShuttingDown && !hasStoppedBorrowing
        let needed = conditions.avoided.filter { node in
            guard let placements = conditions.placements else { return false }
            // The new process of an upgrade must not return a loan before it has evaluated the needs.
            return placements.isEmpty || placements.values.contains { $0.ready.contains(node) }
        }
        let withheld = exclusive.withheld(at: conditions.now)
        // The loans from before a switch to anycast end without moving an address.
        var spreading = VirtualIPSpreader.Conditions(
            now: conditions.now, raft: conditions.raft, addresses: conditions.addresses,
            isSpread: conditions.isSpread, loans: conditions.loans, drained: conditions.avoided.subtracting(needed),
            occupied: holdsByAnycast ? [] : local.occupied,
            evacuated: isAnycast ? Set(conditions.loans.keys) : released.union(withheld), refused: local.refused,
            canHold: local.canHold && isStaying && conditions.now >= holdBackoffEnd && !conditions.isStale,
            isUpgrading: isUpgrading, heldAlone: conditions.raft.holdsAlone ? loneHolder.held : [])
        (spreading.placements, spreading.unfit) = (conditions.placements, needed)
        var lending = spreader.turn(spreading)
        // A stopping node still meets the needs, so the next leader would send the addresses straight back.
        if stop != nil, conditions.placements != nil { lending.request?.acceptsLoans = false }
        let holding = loneHolder.turn(
            LoneHolder.Conditions(
                now: conditions.now, raft: conditions.raft, regular: (lending.lease, lending.share), held: local.held,
                connected: conditions.connected, avoided: conditions.avoided.union(conditions.ineligible),
                canHold: local.canHoldAlone && isStaying, isStale: conditions.isStale, isUpgrading: isUpgrading,
                withheld: withheld))
        let allowed = exclusive.restrict(holding.share, under: holding.lease, held: local.held, at: conditions.now)
        share = holdsByAnycast ? .anycast : allowed
        return Turn(
            claim: claim(under: anycastLease.map(\.current) ?? holding.lease), lending: lending, holding: holding,
            withheld: withheld)
    }

    mutating func record(_ result: VirtualIPTurnResult, at now: Instant) {
        if result.didHeldAddressesChange { actions.append(.reportHeldAddresses) }
        if result.hasLapsed { actions.append(.reportLapse) }
        if result.resignation != nil {
            actions.append(.stepDown)
            loneHolder.release()
            holdBackoffEnd = now + holdBackoff
        }
        claimDeadline = min(
            result.nextDeadline, exclusive.deadline(after: now), anycastLease?.nextRenewal ?? .distantFuture)
    }

    mutating func endTurn(_ turn: Turn, _ conditions: Conditions, held: [IPAddress], reportedLosses: Int, isClear: Bool)
        -> RaftApplicationTurnResult
    {
        let (lending, holding) = (turn.lending, turn.holding)
        if held.lacksAny(of: self.held) || reportedLosses != self.reportedLosses { losses += 1 }
        (self.held, self.reportedLosses) = (held, reportedLosses)
        if conditions.raft.leader != nil, conditions.raft.term != currentTerm.term {
            currentTerm = (conditions.raft.term, conditions.now)
        }
        if !holding.packets.isEmpty { actions.append(.send(holding.packets)) }
        actions += lending.changes.map(Action.propose)
        confirmSurrender(isClear: isClear)
        let departing = lending.departing.intersection(held).subtracting(turn.withheld)
        requestedLoanMove = LoanMove(isAnycast ? [] : departing, to: lending.nextHolder)
        releasing.formIntersection(held)
        // If the transfer fails, the loan follows.
        if let successor = lending.successor, requestedTransfer == nil, stop == nil {
            requestTransfer(to: successor, in: conditions.raft.term)
        }
        startNextMove(conditions)
        let loansDue: Instant = loansPostponedUntil > conditions.now ? loansPostponedUntil : .distantFuture
        return RaftApplicationTurnResult(
            deadline: min(claimDeadline, holding.deadline, lending.deadline, stopDeadline, loansDue),
            lent: lending.lent,
            longGrantees: lending.longGrantees, borrowerRequest: lending.request,
            isIdle: surrendered == nil && lending.request == nil && holding.lease == conditions.raft.lease,
            needsLease: needsLease, holdsAlone: loneHolder.blocksRaft(isClear: isClear, at: conditions.now),
            mayHoldAlone: loneHolder.isEnabled)
    }

    /// Returns the claim after heartbeats have merely extended the lease, or nil if the addresses do not depend on it.
    func claim(extendedTo lease: LeaderLease) -> Claim? { isAnycast ? nil : claim(under: lease) }

    mutating func recordExtension(nextDeadline: Instant) { claimDeadline = nextDeadline }

    /// Returns when the next turn is due if heartbeats have extended the lease since the last one.
    func deadline(under lease: LeaderLease) -> Instant {
        actions.isEmpty ? min(claimDeadline, loneHolder.deadline(under: lease), stopDeadline) : .zero
    }

    private func claim(under lease: LeaderLease?) -> Claim {
        Claim(lease: lease, share: share, isShuttingDown: isShuttingDown)
    }

    // MARK: Giving up addresses

    /// Returns the claim that releases the addresses of a surrendered lease, unless they do not depend on it.
    mutating func surrender(_ term: Term) -> Claim? {
        loneHolder.release()
        surrendered = term
        return share == .anycast ? nil : Claim(lease: nil, share: .all, isShuttingDown: isShuttingDown)
    }

    /// Other nodes may be told to claim the addresses only once none is left on this machine.
    mutating func confirmSurrender(isClear: Bool) {
        guard let term = surrendered, share == .anycast || isClear else { return }
        surrendered = nil
        actions.append(.confirmSurrender(term))
    }

    mutating func shutDown() -> Claim {
        isShuttingDown = true
        return Claim(lease: nil, share: .all, isShuttingDown: true)
    }

    // MARK: Planned moves

    private var isBusy: Bool { move != nil || isReserved }
    private var acceptsRequests: Bool { !isBusy && stop == nil }

    package var isStopping: Bool { stop != nil }
    package var isReadyToStop: Bool { if case .ready = stop { true } else { false } }

    private var stopDeadline: Instant { if case .waiting(_, let deadline) = stop { deadline } else { .distantFuture } }

    package func moveConditions(_ cluster: AddressView, _ settings: PlannedMove.Settings, owned: Int, at now: Instant)
        -> PlannedMove.Conditions
    {
        let hasLongLoan: Bool = cluster.heldAddresses.contains { cluster.loans.all[$0]?.allowsLongGrants == true }
        return PlannedMove.Conditions(
            now: now, cluster: cluster, settings: settings, ownedConnections: owned,
            requestedLoanMove: requestedLoanMove,
            releasing: releasing, losses: losses, anycast: anycast,
            loansReclaimableAt: hasLongLoan ? currentTerm.since + cluster.raft.lending.maxLongGrantDuration : .zero)
    }

    /// Records a leadership transfer that was applied from the log. Its sender does not repeat it, so it waits until
    /// the node is free.
    package mutating func requestTransfer(to target: NodeID?, in term: Term) { requestedTransfer = (target, term) }

    /// Starts a leadership transfer that this node wants. Returns false if the node is busy.
    package mutating func startTransfer(to target: NodeID?) -> Bool {
        guard acceptsRequests else { return false }
        move = .leadership(to: target)
        return true
    }

    /// Moves all addresses away once the node is free, and then sets `isReadyToStop`.
    package mutating func requestStop(_ settings: PlannedMove.Settings, mayAwaitVoters: Bool, at now: Instant) {
        // Waiting for the next holder of an exclusive address would only prolong the restart of a primary.
        let awaited = held.filter { !exclusive.contains($0) }
        let votingFor: Set<IPAddress> = loneHolder.isEnabled ? Set(awaited) : []
        let goal: Departure.Stop = Departure.Stop(since: now, votingFor: votingFor, mayAwaitVoters: mayAwaitVoters)
        stop = .waiting(.stop(goal), until: now + settings.maxMoveTime)
    }

    /// Keeps moves from starting, as an upgrade requires. Returns false if the node is busy.
    package mutating func reserve() -> Bool {
        guard acceptsRequests else { return false }
        isReserved = true
        return true
    }

    package mutating func endReservation() { (isReserved, isUpgrading) = (false, false) }

    package mutating func record(_ progress: MoveProgress) {
        switch progress {
        case .released(let addresses): (released, releasing) = (addresses, addresses)
        case .stoppedBorrowing: hasStoppedBorrowing = true
        case .withdrawn: if anycast == .withdrawing { anycast = .withdrawn }
        case .postponedLoans(let end): loansPostponedUntil = end
        case .ended:
            if case .moving = stop { stop = .ready }
            (move, released, releasing) = (nil, [], [])
        }
    }

    private mutating func startNextMove(_ conditions: Conditions) {
        if isBusy, conditions.now >= stopDeadline { stop = .ready }
        guard !isBusy, !isReadyToStop else { return }
        if let (target, term) = requestedTransfer.take(), isTransferValid(to: target, in: term, conditions) {
            move = .leadership(to: target)
        } else if case .waiting(let goal, _) = stop {
            if anycast == .announcing { anycast = .withdrawing }
            (move, stop) = (goal, .moving)
        } else if !requestedLoanMove.addresses.isEmpty, conditions.now >= loansPostponedUntil {
            move = .loan(requestedLoanMove)
        }
    }

    /// A request that is replayed after a restart, or applied by a later leader, is obsolete.
    private mutating func isTransferValid(to target: NodeID?, in term: Term, _ conditions: Conditions) -> Bool {
        let raft = conditions.raft
        guard raft.role == .leader, raft.term == term, target != raft.id else { return false }
        guard let target, conditions.ineligible.contains(target) else { return true }
        actions.append(.reportIneligible(target))
        return false
    }

    // MARK: Anycast

    /// A holder keeps its addresses when anycast is switched on.
    package mutating func setAnycast(_ isOn: Bool) {
        guard isOn != (anycast != .off) else { return }
        anycast = !isOn ? .off : supportsAnycast && !held.isEmpty ? .announcing : .withdrawn
    }

    /// Returns false if the node is busy or has not withdrawn.
    package mutating func startAnnouncing() -> Bool {
        guard acceptsRequests, anycast == .withdrawn else { return false }
        anycast = .announcing
        return true
    }

    /// Returns false if the node is busy or does not announce.
    package mutating func startWithdrawal() -> Bool {
        guard acceptsRequests, anycast == .announcing else { return false }
        (anycast, move) = (.withdrawing, .withdrawal)
        return true
    }

    private mutating func renewAnycastLease(_ conditions: Conditions) {
        switch anycast {
        case .off: anycastLease = nil
        case .withdrawn: anycastLease = AnycastLease()
        case .announcing, .withdrawing:
            anycastLease = anycastLease ?? AnycastLease()
            anycastLease?.renew(in: conditions.raft.term, isUpgrading: isUpgrading, at: conditions.now)
        }
    }
}
