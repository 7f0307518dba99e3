import Posix
import Raft

/// One try at moving addresses off this node, by one method. This is a pure state machine. It never retries, and
/// `Departure` decides what follows it. docs/internals/moves.md has its steps.
package struct MoveAttempt: Sendable {
    typealias Action = PlannedMove.Action
    typealias Conditions = PlannedMove.Conditions
    typealias Event = PlannedMove.Event

    package enum State: Equatable, Sendable {
        case forwarding(ForwardingStep, to: NodeID)
        case migrating(MigrationStep, to: NodeID)
        case draining(DrainStep)
        case withdrawing(WithdrawalStep)
        case ended(Outcome)
    }

    package enum Outcome: Equatable, Sendable {
        case moved
        /// The leader has changed, the addresses have left for a while, or the handover is no longer wanted.
        case interrupted
        /// The connections cannot stay on this node.
        case unforwardable
        /// The node has not confirmed the list of connections in time.
        case unconfirmed(by: NodeID, isLastStep: Bool)
        /// A recipient that confirms the withdrawal is alive, so a reconnect may have lost the offer or its reply.
        case notMigrated(isRecipientAlive: Bool)
        case handoverFailed(hasTimedOut: Bool)
    }

    /// If the requests in flight finish within this time, those that have started since can be expected to finish while
    /// new connections are blocked.
    private static let shortWait: Nanoseconds = .milliseconds(250)
    /// The part of `maxBlockTime` in which a connection that cannot migrate may still start its last request.
    private static let maxBlockedIdleTime: Nanoseconds = .milliseconds(400)

    /// Both nodes identify an announcement or an offer by this, so that a late answer to an earlier one does not count.
    let id: UInt64
    let earlierAttempts: UInt64
    let handover: AddressHandover
    let addresses: Set<IPAddress>
    /// The time in which requests in flight may finish. It may have begun in an earlier attempt.
    let requestWait: Range<Instant>
    private var roundStartedAt: Instant
    private let leader: NodeID?
    /// The value of `Conditions.losses` at the start, or nil once an address has been seen to be away.
    private(set) var losses: Int?
    package private(set) var state: State
    /// The time at which the step times out.
    private(set) var deadline: Instant = .zero

    init(
        id: UInt64, after earlierAttempts: UInt64, _ handover: AddressHandover, in state: State,
        requestWait: Range<Instant>, _ conditions: Conditions
    ) {
        (self.id, self.handover, self.state, self.requestWait) = (id, handover, state, requestWait)
        (self.earlierAttempts, addresses) = (earlierAttempts, handover.addresses(in: conditions.cluster))
        (roundStartedAt, leader, losses) = (conditions.now, conditions.cluster.raft.leader, conditions.losses)
    }

    /// Returns the actions of the first step.
    mutating func start(_ conditions: Conditions) -> [Action] {
        switch state {
        case .forwarding(_, let node):
            enter(
                state, until: conditions.now + Self.announcementTimeout,
                .forwarding(.announce(move: id, addresses, to: node)))
        case .draining where addresses.isEmpty: handOver(in: .draining(.handingOver), conditions)
        case .migrating, .draining, .withdrawing, .ended: startRoundOfRequests(conditions)
        }
    }

    /// Returns the actions that start the next step, or nil while this one lasts. Events of other steps are ignored.
    mutating func turn(_ event: Event?, _ conditions: Conditions) -> [Action]? {
        if !conditions.cluster.holds(addresses) { losses = nil }
        if isInterruptible, isInterrupted(conditions) { return end(.interrupted, conditions) }
        if event == .clientsUnknown, awaitedClients != nil { deadline = .zero }
        // After a long wait, the requests that have started in the meantime get their time too.
        if event == .clientsReady, awaitedClients == .requestsFinished, !isDue(conditions),
            conditions.now - roundStartedAt >= Self.shortWait
        {
            return startRoundOfRequests(conditions)
        }
        return switch state {
        case .forwarding(let step, let recipient): forward(step, to: recipient, event, conditions)
        case .migrating(let step, let recipient): migrate(step, to: recipient, event, conditions)
        case .draining(let step): drain(step, event, conditions)
        case .withdrawing(let step): withdraw(step, event, conditions)
        case .ended: nil
        }
    }

    /// The state of the clients that the driver must watch for, and report with `Event.clientsReady`.
    package var awaitedClients: PlannedMove.ClientState? {
        switch state {
        case .migrating(.awaitingRequests, _), .draining(.awaitingRequests), .withdrawing(.awaitingRequests):
            .requestsFinished
        case .migrating(.awaitingRelease, _): .connectionsReleased
        case .draining(.awaitingClose), .draining(.awaitingNoConnections), .withdrawing(.awaitingClose):
            .connectionsClosed
        default: nil
        }
    }

    // MARK: Interruptions

    /// Whether the workers still have all connections, and the addresses have not been handed over.
    var isInterruptible: Bool {
        switch state {
        case .forwarding(let step, _): step != .handingOver
        case .migrating(let step, _): step == .awaitingRequests || step == .blockingNewConnections
        case .draining(let step): step != .awaitingClose && step != .handingOver
        case .withdrawing, .ended: false
        }
    }

    func isInterrupted(_ conditions: Conditions) -> Bool {
        losses != conditions.losses || conditions.cluster.raft.leader.map { node in node != leader } == true
    }

    /// An interruption explains any failure, so the next holder is not blamed for it.
    mutating func end(_ outcome: Outcome, _ conditions: Conditions) -> [Action] {
        defer { state = .ended(outcome != .moved && isInterrupted(conditions) ? .interrupted : outcome) }
        // After a handover, the forwarder notices by itself when the addresses leave.
        guard case .forwarding = state, outcome != .moved else { return [] }
        return [.forwarding(.cancel)]
    }

    // MARK: Steps that the methods share

    func isDue(_ conditions: Conditions) -> Bool { conditions.now >= deadline }

    mutating func enter(_ next: State, until end: Instant, _ actions: Action...) -> [Action] {
        (state, deadline) = (next, end)
        return actions
    }

    mutating func block(_ level: IngressBlockLevel, in next: State, _ conditions: Conditions) -> [Action] {
        enter(next, until: conditions.now + PlannedMove.guardTimeout, .blockIngress(level, addresses))
    }

    /// Waits for the requests in flight without blocking anybody.
    private mutating func startRoundOfRequests(_ conditions: Conditions) -> [Action] {
        let recipient: NodeID? = if case .migrating(_, let node) = state { node } else { nil }
        roundStartedAt = conditions.now
        return enter(state, until: requestWait.upperBound, .announce(migratingTo: recipient))
    }

    /// Tunnels and overdue requests end only now, because their clients reconnect at once and must not reach this node.
    mutating func releaseConnections(in next: State, _ conditions: Conditions) -> [Action] {
        let action: Action = release(idleDeadline: conditions.now + Self.maxBlockedIdleTime, conditions)
        return enter(next, until: conditions.now + PlannedMove.maxBlockTime, action)
    }

    func release(idleDeadline: Instant, _ conditions: Conditions) -> Action {
        let isOverdue: Bool = conditions.now >= requestWait.upperBound
        return .releaseConnections(overdueSince: isOverdue ? requestWait.lowerBound : .zero, idleDeadline: idleDeadline)
    }

    mutating func handOver(to recipient: NodeID? = nil, in next: State, _ conditions: Conditions) -> [Action] {
        enter(next, until: conditions.now + PlannedMove.handoverTimeout, handover.action(preparedNode: recipient))
    }

    /// Returns nil while the handover lasts.
    func outcomeOfHandover(_ event: Event?, _ conditions: Conditions) -> Outcome? {
        if event == .transferRefused(move: id) { return .handoverFailed(hasTimedOut: false) }
        if handover.isComplete(for: addresses, conditions) { return .moved }
        let isHolding: Bool = conditions.cluster.holds(addresses)
        // A borrower that is elected has nobody to return its loans to.
        if case .returnToLeader = handover, isHolding, conditions.cluster.raft.role == .leader { return .interrupted }
        guard isDue(conditions) else { return nil }
        return isHolding ? .handoverFailed(hasTimedOut: true) : .moved
    }
}
