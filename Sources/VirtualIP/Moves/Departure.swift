import Posix
import Raft

/// Pursues the goal of a planned move or a stop, with one `MoveAttempt` after another. Only this type decides whether to
/// try again, and by which method. It is a pure state machine, which docs/internals/moves.md explains.
package struct Departure: Sendable {
    package typealias Action = PlannedMove.Action
    package typealias Conditions = PlannedMove.Conditions

    package enum Goal: Equatable, Sendable {
        /// Leadership and the leader's addresses go to this node, or to the most up-to-date voter.
        case leadership(to: NodeID?)
        case loan(LoanMove)
        /// The node stops announcing anycast addresses.
        case withdrawal
        case stop(Stop)
    }

    /// Each method costs clients more than the one before it.
    package enum Method: Sendable {
        case forwarding, migrating, draining
    }

    package enum State: Sendable {
        case starting
        case moving(MoveAttempt)
        /// Clients are served as usual. Without a method, the departure ends next.
        case pausing(before: Method?, Range<Instant>)
        case staying(StopWait, since: Instant)
        case ended
    }

    static let maxAttempts: UInt64 = 4
    /// After an interruption, a new leader gets this long to claim its addresses and update its loans.
    static let restartDelay: Nanoseconds = .milliseconds(100)
    /// Workers and the kernel signal nothing, so a wait for them is checked at this interval.
    private static let pollInterval: Nanoseconds = .milliseconds(1)

    package let goal: Goal
    /// An interrupted attempt is repeated until then.
    let deadline: Instant
    /// The attempts that have ended without an interruption.
    private(set) var attempts: UInt64 = 0
    package internal(set) var state: State = .starting
    /// The ID and the addresses of the latest attempt.
    package private(set) var id: UInt64
    package private(set) var addresses: Set<IPAddress> = []
    /// A recipient adopts its copies when it gets the addresses, so only a newer offer may follow, and no forwarding.
    private var hasOffered: Bool = false
    /// All attempts share one wait for requests, which begins with the first that needs it.
    package private(set) var requestWait: Range<Instant>?

    /// - Parameter seed: A random number, after which the IDs of the attempts follow.
    package init(_ goal: Goal, seed: UInt64, _ settings: PlannedMove.Settings, at now: Instant) {
        (self.goal, id) = (goal, seed)
        deadline =
            if case .stop(let stop) = goal { stop.since + settings.stopTimeout } else { now + settings.maxMoveTime }
    }

    package var hasEnded: Bool { if case .ended = state { true } else { false } }
    package var attempt: MoveAttempt? { if case .moving(let attempt) = state { attempt } else { nil } }

    /// The time at which `turn` is due, unless an event arrives or the conditions change before.
    package func nextTurn(after now: Instant) -> Instant {
        guard let attempt else { return now + Self.pollInterval }
        return attempt.awaitedClients == nil ? attempt.deadline : min(attempt.deadline, now + Self.pollInterval)
    }

    /// Returns the actions that start the next step, or nil while this one lasts. The caller performs them in order,
    /// and calls again with fresh conditions.
    package mutating func turn(_ event: PlannedMove.Event?, _ conditions: Conditions) -> [Action]? {
        switch state {
        case .starting: return begin(.forwarding, conditions)
        case .moving(let previous):
            var attempt: MoveAttempt = previous
            let actions: [Action]? = attempt.turn(event, conditions)
            state = .moving(attempt)
            guard case .ended(let outcome) = attempt.state, let actions else { return actions }
            return actions + proceed(after: outcome, of: previous, conditions)
        case .pausing(let method, let pause):
            guard isOver(pause, before: method, conditions) else { return nil }
            guard let method else { return [.stopRoutedForwarding] + end() }
            return [.stopRoutedForwarding] + begin(method, conditions)
        case .staying(let wait, let since): return stay(for: wait, since: since, conditions)
        case .ended: return nil
        }
    }

    // MARK: Choosing an attempt

    /// Returns nil if nothing is left to hand over.
    private func nextHandover(_ conditions: Conditions) -> AddressHandover? {
        let cluster: AddressView = conditions.cluster
        switch goal {
        case .leadership(let target): return cluster.mayStillLead ? .leadership(to: target) : nil
        case .loan(let move): return conditions.requestedLoanMove.includes(move) ? .loan(move) : nil
        case .withdrawal: return conditions.anycast == .withdrawing ? .withdrawal : nil
        case .stop:
            if conditions.anycast == .withdrawing { return .withdrawal }
            if cluster.raft.role == .leader { return .leadership(to: nil) }
            return cluster.heldAddresses.isEmpty ? nil : .returnToLeader(cluster.raft.leader)
        }
    }

    /// Starts an attempt by `method`, or by the next one that is possible.
    private mutating func begin(_ method: Method, _ conditions: Conditions) -> [Action] {
        guard let handover = nextHandover(conditions) else { return finish(conditions) }
        // A borrower keeps its addresses until a leader may claim them, because nobody would serve them meanwhile.
        let unclaimable: Nanoseconds = stop == nil ? .zero : conditions.loansReclaimableAt - conditions.now
        if unclaimable > .zero { return pause(before: method, for: unclaimable + Self.restartDelay, conditions) }
        let first: MoveAttempt.State = firstStep(of: handover, by: method, conditions)
        // A next holder that has just failed is no reason to end this node's connections.
        if isLoan, case .draining = first, attempts == 0, conditions.canKeepConnections {
            attempts += 1
            return pause(before: method, for: retryDelay, conditions)
        }
        let isMaintenance: Bool = stop != nil || conditions.cluster.isDrained
        let timeout: Nanoseconds = isMaintenance ? conditions.settings.drainTimeout : conditions.settings.moveTimeout
        let wait: Range<Instant> = requestWait ?? conditions.now..<conditions.now + timeout
        var attempt: MoveAttempt = MoveAttempt(
            id: id &+ 1, after: attempts, handover, in: first, requestWait: wait, conditions)
        let actions: [Action] = attempt.start(conditions)
        if attempt.awaitedClients == .requestsFinished { requestWait = wait }
        (state, id, addresses) = (.moving(attempt), attempt.id, attempt.addresses)
        return actions
    }

    private func firstStep(of handover: AddressHandover, by method: Method, _ conditions: Conditions)
        -> MoveAttempt.State
    {
        let cluster: AddressView = conditions.cluster
        if handover == .withdrawal { return .withdrawing(.awaitingRequests) }
        guard method != .draining, conditions.canKeepConnections, !handover.addresses(in: cluster).isEmpty,
            let recipient = handover.recipient(in: cluster)
        else { return .draining(.awaitingRequests) }
        let isConnected: Bool = cluster.connectedPeers.contains(recipient)
        // The recipient may be reconnecting, and a transfer fails without it in any case.
        if method == .forwarding, conditions.settings.forwardsConnections, !hasOffered, isConnected || isTransfer,
            stop == nil || conditions.now + maxOwnerWait(conditions) < deadline
        {
            return .forwarding(.announcing, to: recipient)
        }
        return isConnected ? .migrating(.awaitingRequests, to: recipient) : .draining(.awaitingRequests)
    }

    // MARK: After an attempt

    /// - Parameter attempt: The attempt in its last step.
    private mutating func proceed(after outcome: MoveAttempt.Outcome, of attempt: MoveAttempt, _ conditions: Conditions)
        -> [Action]
    {
        let isFirstOffer: Bool = !hasOffered
        if case .migrating = attempt.state, !attempt.isInterruptible { hasOffered = true }
        if outcome != .interrupted { attempts += 1 }
        switch outcome {
        case .moved where attempt.handover == .withdrawal && stop != nil: return pause(before: .forwarding, conditions)
        case .moved: return finish(after: attempt, conditions)
        case .interrupted:
            guard conditions.now < deadline else { return giveUp(conditions) }
            return pause(before: .forwarding, for: Self.restartDelay, conditions)
        case .unforwardable: return pause(before: .migrating, conditions)
        case .unconfirmed(let node, let isLastStep):
            // A loan is requested again, and a stop must not take longer, so only a transfer repeats the long first step.
            let isWorthWaiting: Bool = isTransfer && attempts == 1 && conditions.cluster.connectedPeers.contains(node)
            if isLastStep ? attempts < Self.maxAttempts : isWorthWaiting {
                return pause(before: .forwarding, for: retryDelay, conditions)
            }
            return [.warn(.announcementTimedOut(node))] + fallBack(from: attempt, conditions)
        case .notMigrated(let isRecipientAlive):
            guard isFirstOffer, isRecipientAlive || isLoan else { return pause(before: .draining, conditions) }
            return pause(before: .migrating, for: retryDelay, conditions)
        case .handoverFailed(let hasTimedOut):
            return (hasTimedOut ? [.warn(.handoverTimedOut)] : []) + fallBack(from: attempt, conditions)
        }
    }

    /// Other moves leave the addresses and their connections alone, but a stop would end the connections next.
    private mutating func fallBack(from attempt: MoveAttempt, _ conditions: Conditions) -> [Action] {
        switch attempt.state {
        case .forwarding where stop != nil: pause(before: .migrating, conditions)
        case .migrating where stop != nil: pause(before: .draining, conditions)
        default: giveUp(conditions)
        }
    }

    private mutating func giveUp(_ conditions: Conditions) -> [Action] {
        attempts = max(attempts, Self.maxAttempts)
        // The loan is still wanted, and other moves and upgrades must get a turn before it starts again.
        let report: [Action] = isLoan ? [.report(.postponedLoans(until: conditions.now + retryDelay))] : []
        return report + finish(conditions)
    }

    mutating func end() -> [Action] {
        state = .ended
        return [.report(.ended)]
    }

    private var isTransfer: Bool { if case .leadership = goal { true } else { false } }
    private var isLoan: Bool { if case .loan = goal { true } else { false } }

    /// By then the spreader has noticed if the next holder is dead, and has stopped asking for the loan.
    private var retryDelay: Nanoseconds { isLoan ? VirtualIPSpreader.contactTimeout : .zero }

    // MARK: Pauses

    /// The next attempt may start with a long wait, during which new clients must be served.
    mutating func pause(before method: Method?, for delay: Nanoseconds = .zero, _ conditions: Conditions) -> [Action] {
        state = .pausing(before: method, conditions.now..<conditions.now + delay)
        return [.endRelease, .blockIngress(.nothing, [])]
    }

    /// After a lapse, the addresses will soon be back, and the requests in flight keep their time.
    private func isOver(_ pause: Range<Instant>, before method: Method?, _ conditions: Conditions) -> Bool {
        let (now, cluster): (Instant, AddressView) = (conditions.now, conditions.cluster)
        let isUnblocked: Bool = cluster.ingressBlock == .nothing || now >= pause.lowerBound + PlannedMove.guardTimeout
        let awaitsReturn: Bool =
            method != nil && conditions.anycast == .off && !addresses.isEmpty
            && addresses.isDisjoint(with: cluster.heldAddresses)
            && cluster.mayRegain(addresses)
            && now < max(pause.lowerBound + PlannedMove.handoverTimeout, requestWait?.upperBound ?? .zero)
        return now >= pause.upperBound && isUnblocked && !awaitsReturn
    }
}
