import Posix
import Raft

/// Moves virtual addresses off this node without failing a request that finishes in time. This is a pure state machine
/// for one move, which `VirtualIPMover` and the simulator run. docs/internals/migration.md explains its steps.
///
/// The connections stay on this node if the next holder can forward their packets (`ConnectionForwarding`). Failing
/// that, they migrate with their addresses if they can, and are drained otherwise. A migration is rolled back only while the
/// addresses are here, because two nodes must never serve the same connection. Every phase but the export has a timeout.
package struct PlannedMove: Sendable {
    /// The longest wait for connections while new ones are blocked. A client retransmits its SYN after a second.
    package static let maxBlockTime = Nanoseconds.milliseconds(500)
    /// The part of `maxBlockTime` in which a connection that cannot migrate may still start its last request.
    private static let maxBlockedIdleTime = Nanoseconds.milliseconds(400)
    /// If the requests in flight finish within this time, those that have started since can be expected to finish while
    /// new connections are blocked.
    private static let shortWait = Nanoseconds.milliseconds(250)
    private static let guardTimeout = Nanoseconds.milliseconds(100)
    /// How long a rollback waits for the confirmation without which its TLS connections are reset.
    static let discardTimeout = Nanoseconds.milliseconds(200)
    static let handoverTimeout = Nanoseconds.seconds(1)
    /// This allows for a probe that times out, and for the longest list of connections. No client waits meanwhile.
    private static let announcementTimeout = Nanoseconds.seconds(3)
    private static let lastAnnouncementTimeout = Nanoseconds.milliseconds(300)
    /// Each repetition waits this much longer, up to almost the second for which the gate blocks new connections.
    private static let lastAnnouncementIncrement = Nanoseconds.milliseconds(200)
    private static let maxAttempts: UInt64 = 4
    /// How long after the drain timeout the last connections may take to migrate or close.
    private static let maxOwnerOvertime = Nanoseconds.seconds(7)
    /// After a wait for its own connections that was this brief, a stop has time for another.
    private static let briefOwnerWait: Nanoseconds = .seconds(3)
    /// A stop that starts over gives a new leader this long to claim its addresses and update its loans.
    private static let restartDelay: Nanoseconds = .milliseconds(100)
    private static let lastVoteTimeout = Nanoseconds.seconds(3)

    private enum Handover: Equatable, Sendable {
        case leadership(to: NodeID?)
        case loan(LoanMove, isRetry: Bool)
        /// A stopping follower gives back all that it has borrowed.
        case returnToLeader(NodeID?)
        case withdrawal
    }

    private enum MigrationOutcome: Sendable {
        /// The connections could not be exported, or the recipient did not acknowledge them.
        case failed
        /// The addresses cannot go to the recipient after all.
        case refused
        case committed
    }

    private struct Migration: Sendable {
        var recipient: NodeID
        /// Whether the workers had not released every connection when all packets were blocked.
        var hasOpenConnections = false
        /// The value of `Conditions.losses` at that time, or nil if the addresses had already left.
        var losses: Int?
        var export: Export?
        var outcome = MigrationOutcome.failed
        var isWithdrawn = false
        var isWithdrawalConfirmed = false
        var wasNeverReceived = false

        /// A recipient that knows nothing of the offer may be a new process. Its predecessor can have continued the
        /// connections only if the addresses have left this node.
        func isOnlyCopy(_ conditions: Conditions) -> Bool {
            isWithdrawalConfirmed && (!wasNeverReceived || losses == conditions.losses)
        }
    }

    private var firstID: UInt64
    package let purpose: Purpose
    private let settings: Settings
    package private(set) var phase = Phase.starting
    /// The time at which the phase times out.
    package private(set) var deadline = Instant.zero
    /// Whether the event that the phase waits for has been recorded.
    private var hasEvent = false
    /// A stop withdraws anycast addresses first, if there are any, and then continues with another handover.
    private var handover = Handover.withdrawal
    package private(set) var addresses: Set<IPAddress> = []
    /// The node that is to forward the packets of the connections, unless they have to leave with the addresses.
    private var forwardingNode: NodeID?
    private var isForwardingReady = false
    private var lossesAtAnnouncement: Int = 0
    private var repetitions: UInt64 = 0
    /// A recipient adopts its copies when it gets the addresses, so only a newer offer may follow, and no forwarding.
    private var hasOffered: Bool = false
    private var hasRepeatedOffer = false
    private var lossesAtHandover: Int = 0
    private var restarts: UInt64 = 0
    /// The start of a stop's wait for its own connections. Nil while it still has time for that wait.
    private var ownerWaitStart: Instant?
    private var migration: Migration?
    /// The time that requests in flight get to finish.
    package private(set) var timeout = Nanoseconds.zero
    private var requestWait = (startedAt: Instant.zero, roundStartedAt: Instant.zero)
    private var overdueSince = Instant.zero

    package init(_ purpose: Purpose, id: UInt64, _ settings: Settings) {
        self.purpose = purpose
        firstID = id
        self.settings = settings
    }

    /// The random number by which both nodes identify an announcement or an offer. It changes with each attempt, so that
    /// a late answer to an earlier one does not count.
    package var id: UInt64 { firstID &+ repetitions }

    /// The state of the clients that the driver must watch for, and report with `Event.clientsReady`.
    package var awaitedClients: ClientState? {
        switch phase {
        case .awaitingRequests: .requestsFinished
        case .awaitingRelease: .connectionsReleased
        case .awaitingClose, .awaitingNoConnections: .connectionsClosed
        case .awaitingOwnedConnections: .noneOwned
        default: nil
        }
    }

    package func isOffering(_ move: UInt64, to node: NodeID) -> Bool {
        phase == .offering && move == id && node == migration?.recipient
    }

    private func isWithdrawing(_ move: UInt64, from node: NodeID) -> Bool {
        phase == .withdrawingOffer && move == id && node == migration?.recipient
    }

    /// Ignores an event that belongs to another phase or move.
    package mutating func record(_ event: Event) {
        switch event {
        case .clientsReady: hasEvent = hasEvent || awaitedClients != nil
        case .clientsUnknown: if awaitedClients != nil { deadline = .zero }
        case .forwarding(let move, let isReady):
            let isAnnouncing = phase == .announcingConnections || phase == .announcingLastConnections
            guard isAnnouncing, move == id else { return }
            (hasEvent, isForwardingReady) = (true, isReady)
        case .exported(let export):
            migration?.export = export
            hasEvent = true
        case .acknowledged(let move, let node): if isOffering(move, to: node) { hasEvent = true }
        case .discarded(let move, let node): if isWithdrawing(move, from: node) { hasEvent = true }
        case .neverReceived(let move, let node):
            guard isWithdrawing(move, from: node) else { return }
            hasEvent = true
            migration?.wasNeverReceived = true
        case .transferRefused(let move): if phase == .transferringLeadership, move == id { hasEvent = true }
        }
    }

    /// Returns the actions that start the next phase, or nil while this one lasts. The caller performs them in order,
    /// and calls again with fresh conditions.
    package mutating func turn(_ conditions: Conditions) -> [Action]? {
        if mayRestart, isReturnObsolete(conditions) { return restartStop(conditions) }
        let isComplete = hasEvent || isComplete(conditions)
        guard isComplete || conditions.now >= deadline else { return nil }
        switch phase {
        case .starting: return start(conditions)
        case .awaitingRequests: return endRoundOfRequests(conditions)
        case .announcingConnections:
            guard hasEvent, isForwardingReady else { return handleFailedAnnouncement(conditions) }
            return block(.newConnections, in: .blockingNewConnections, conditions)
        case .blockingNewConnections:
            if forwardingNode == nil { return releaseConnections(conditions) }
            let deadline =
                conditions.now + Self.lastAnnouncementTimeout + Self.lastAnnouncementIncrement * repetitions
            return enter(.announcingLastConnections, until: deadline, .forwarding(.complete(move: id)))
        case .announcingLastConnections:
            return hasEvent && isForwardingReady ? commitForwarding(conditions) : handleFailedAnnouncement(conditions)
        case .awaitingRelease: return blockAllPackets(areAllReleased: isComplete, conditions)
        case .blockingAllPackets: return isComplete ? export() : [.resumeReleased] + endMigration(conditions)
        case .exporting: return offer(conditions)
        case .offering: return isComplete ? commitMigration(conditions) : abortOffer(conditions)
        case .withdrawingOffer: return endWithdrawalOfOffer(isConfirmed: isComplete, conditions)
        case .unblockingOpenConnections: return resumeOrAbandon(conditions)
        case .unblockingForDrain: return awaitRequests(conditions)
        case .awaitingClose: return endDrain(areAllClosed: isComplete, conditions)
        case .awaitingNoConnections: return (isComplete ? [] : [.warn(.connectionsOpen)]) + handOver(conditions)
        case .transferringLeadership, .returningLoans:
            let hasFailed: Bool = hasEvent || !isComplete && conditions.cluster.holds(addresses)
            let warning: [Action] = hasFailed && !hasEvent ? [.warn(.handoverTimedOut)] : []
            return warning + endHandover(hasFailed: hasFailed, conditions)
        case .changingLoan:
            return migration == nil
                ? endForwarding(hasFailed: !isComplete) + finish(conditions) : endMigration(conditions)
        case .removingRoutes: return awaitConvergence(conditions)
        case .awaitingConvergence: return isComplete ? endWithdrawal(conditions) : closeRemaining(conditions)
        case .awaitingNextHolder:
            let isHolding: Bool = !conditions.cluster.heldAddresses.isEmpty
            return isHolding && mayRestart ? restartStop(conditions) : awaitOwnedConnections(conditions)
        case .awaitingOwnedConnections: return endOwnerWait(conditions)
        case .awaitingLastVote: return end()
        case .unblocking: return [.stopRoutedForwarding, .endDeparture] + end()
        case .ended: return nil
        }
    }

    private func isComplete(_ conditions: Conditions) -> Bool {
        let cluster = conditions.cluster
        switch phase {
        case .awaitingRequests:
            let mayReturn: Bool = handover != .withdrawal && cluster.mayRegain(addresses)
            return addresses.isDisjoint(with: cluster.heldAddresses) && !mayReturn
        case .announcingConnections, .announcingLastConnections:
            // The forwarder does not report on an address that has left and returned.
            return mayRepeatAfterLapse(conditions) && cluster.holds(addresses)
        case .blockingNewConnections, .unblockingOpenConnections: return cluster.ingressBlock == .newConnections
        case .blockingAllPackets: return cluster.ingressBlock == .everything
        case .unblocking, .unblockingForDrain: return cluster.ingressBlock == .nothing
        case .transferringLeadership: return cluster.raft.role != .leader
        case .changingLoan: return conditions.releasing.isEmpty
        case .returningLoans:
            return cluster.heldAddresses.isEmpty && cluster.areHeld(addresses, by: cluster.reports.keys)
        case .awaitingNextHolder:
            // Addresses return if the next leader renews their loan, or if this node is elected again.
            let haveLeft: Bool = cluster.heldAddresses.isEmpty || conditions.losses != lossesAtHandover
            return haveLeft && cluster.areHeld(addresses.subtracting(cluster.heldAddresses), by: cluster.reports.keys)
        case .awaitingLastVote:
            return !cluster.heldAddresses.isEmpty || cluster.connectedPeers.isEmpty
                || cluster.areHeld(addresses, by: cluster.connectedPeers)
        case .removingRoutes: return cluster.heldAddresses.isEmpty
        case .awaitingConvergence: return conditions.anycast == .off
        case .starting, .awaitingRelease, .exporting, .offering, .withdrawingOffer, .awaitingClose,
            .awaitingNoConnections, .awaitingOwnedConnections, .ended:
            return false
        }
    }

    private mutating func enter(_ phase: Phase, until deadline: Instant, _ actions: Action...) -> [Action] {
        (self.phase, self.deadline, hasEvent) = (phase, deadline, false)
        return actions
    }

    private mutating func block(_ level: IngressBlockLevel, in phase: Phase, _ conditions: Conditions) -> [Action] {
        enter(
            phase, until: conditions.now + Self.guardTimeout, .blockIngress(level, level == .nothing ? [] : addresses))
    }

    // MARK: Start

    private mutating func start(_ conditions: Conditions) -> [Action] {
        switch purpose {
        case .leadership(let target): return begin(.leadership(to: target), conditions)
        case .loan(let move, let isRetry): return begin(.loan(move, isRetry: isRetry), conditions)
        case .withdrawal, .stop:
            return conditions.anycast == .withdrawing ? begin(.withdrawal, conditions) : finish(conditions)
        }
    }

    /// A borrower keeps its addresses until a leader may claim them, because nobody would serve them meanwhile.
    private mutating func beginStop(_ conditions: Conditions) -> [Action] {
        if mayRestart, conditions.now < conditions.loansReclaimableAt { return restartStop(conditions) }
        let raft: RaftCoreStatus = conditions.cluster.raft
        return begin(raft.role == .leader ? .leadership(to: nil) : .returnToLeader(raft.leader), conditions)
    }

    private var mayRestart: Bool { restarts + 1 < Self.maxAttempts }

    /// Whether another node leads than the one that was to get the loans, in a phase in which no connection is frozen.
    private func isReturnObsolete(_ conditions: Conditions) -> Bool {
        let cluster: AddressView = conditions.cluster
        guard case .returnToLeader(let recipient) = handover, let leader = cluster.raft.leader, leader != recipient,
            !cluster.heldAddresses.isEmpty
        else { return false }
        if phase == .returningLoans { return leader == cluster.raft.id && migration == nil }
        return phase == .announcingConnections || phase == .awaitingRequests
    }

    /// The node serves its addresses as usual until the stop starts over.
    private mutating func restartStop(_ conditions: Conditions) -> [Action] {
        restarts += 1
        (firstID, repetitions) = (id &+ 1, 0)
        (handover, migration) = (.withdrawal, nil)
        let startAt: Instant = max(conditions.now, conditions.loansReclaimableAt) + Self.restartDelay
        return endForwarding(hasFailed: true)
            + enter(.starting, until: startAt, .endDeparture, .blockIngress(.nothing, []))
    }

    private mutating func begin(_ handover: Handover, _ conditions: Conditions) -> [Action] {
        let cluster = conditions.cluster
        let recipient: NodeID?
        self.handover = handover
        addresses = Set(cluster.heldAddresses)
        switch handover {
        case .withdrawal: return awaitRequests(conditions)
        case .leadership(let target):
            if cluster.isAnycast || cluster.raft.role != .leader { addresses = [] }
            if addresses.isEmpty { return handOver(conditions) }
            recipient = target ?? cluster.raft.nextLeader
        case .loan(let move, _): (addresses, recipient) = (move.addresses, move.nextHolder)
        case .returnToLeader(let leader):
            if addresses.isEmpty { return finish(conditions) }
            recipient = leader
        }
        guard settings.migratesConnections, cluster.fence == .kernel else { return awaitRequests(conditions) }
        // The recipient may be reconnecting, and a transfer fails without it in any case.
        if case .leadership = purpose, settings.forwardsConnections, let recipient {
            return announce(to: recipient, conditions)
        }
        guard let recipient, cluster.connectedPeers.contains(recipient) else {
            return postponeLoan(conditions) ?? awaitRequests(conditions)
        }
        guard settings.forwardsConnections, ownerWaitStart == nil, !hasOffered else {
            migration = Migration(recipient: recipient)
            return awaitRequests(conditions)
        }
        return announce(to: recipient, conditions)
    }

    /// The next holder may have failed or stalled, which is no reason to end the connections of this node. A loan
    /// therefore waits for a second attempt, if it is still wanted then.
    private mutating func postponeLoan(_ conditions: Conditions) -> [Action]? {
        guard case .loan(let move, let isRetry) = handover,
            !isRetry || !conditions.requestedLoanMove.includes(move)
        else { return nil }
        return [.report(.failed(move, at: conditions.now))] + finish(conditions)
    }

    // MARK: Forwarding

    private mutating func announce(to recipient: NodeID, _ conditions: Conditions) -> [Action] {
        (forwardingNode, lossesAtAnnouncement) = (recipient, conditions.losses)
        return enter(
            .announcingConnections, until: conditions.now + Self.announcementTimeout,
            .forwarding(.announce(move: id, addresses, to: recipient)))
    }

    /// The fallback cuts streams, so it is no answer to a next holder that has merely stalled, or to a brief lapse.
    private mutating func handleFailedAnnouncement(_ conditions: Conditions) -> [Action] {
        guard let recipient = forwardingNode, conditions.cluster.holds(addresses),
            !hasEvent || !conditions.cluster.connectedPeers.contains(recipient)
                || conditions.losses != lossesAtAnnouncement
        else { return abortForwarding(conditions) }
        if mayRepeatAnnouncement(to: recipient, conditions) {
            repetitions += 1
            return [.blockIngress(.nothing, [])] + announce(to: recipient, conditions)
        }
        let warning = [Action.warn(.announcementTimedOut(recipient))]
        switch purpose {
        case .stop, .withdrawal: return warning + abortForwarding(conditions)
        case .leadership: return warning + endForwarding(hasFailed: true) + finish(conditions)
        case .loan(let move, _):
            return warning + endForwarding(hasFailed: true) + [.report(.failed(move, at: conditions.now))]
                + finish(conditions)
        }
    }

    private func mayRepeatAfterLapse(_ conditions: Conditions) -> Bool {
        conditions.losses != lossesAtAnnouncement && repetitions + 1 < Self.maxAttempts
    }

    /// Only a transfer repeats a first step that timed out. A loan is requested again, and a stop must not take longer.
    private func mayRepeatAnnouncement(to recipient: NodeID, _ conditions: Conditions) -> Bool {
        if mayRepeatAfterLapse(conditions) { return true }
        if phase == .announcingLastConnections { return repetitions + 1 < Self.maxAttempts }
        guard case .leadership = purpose else { return false }
        return repetitions == 0 && conditions.cluster.connectedPeers.contains(recipient)
    }

    private mutating func commitForwarding(_ conditions: Conditions) -> [Action] {
        guard let recipient = forwardingNode, isWanted(at: recipient, conditions) else {
            return endForwarding(hasFailed: true) + endAttempt(hasFailed: false, conditions)
        }
        return handOver(conditions)
    }

    /// Falls back on moving the connections with their addresses.
    private mutating func abortForwarding(_ conditions: Conditions) -> [Action] {
        guard let recipient = forwardingNode else { preconditionFailure("only forwarding is announced") }
        let cancellation = endForwarding(hasFailed: true)
        guard conditions.cluster.holds(addresses) else {
            return cancellation + endAttempt(hasFailed: false, conditions)
        }
        migration = Migration(recipient: recipient)
        if phase == .announcingConnections { return cancellation + awaitRequests(conditions) }
        return cancellation + block(.nothing, in: .unblockingForDrain, conditions)
    }

    /// After a handover, the forwarder notices by itself when the addresses leave.
    private mutating func endForwarding(hasFailed: Bool) -> [Action] {
        forwardingNode.take() != nil && hasFailed ? [.forwarding(.cancel)] : []
    }

    // MARK: Requests in flight

    /// Waits for the requests in flight without blocking anybody.
    private mutating func awaitRequests(_ conditions: Conditions) -> [Action] {
        let isStopping = if case .stop = purpose { true } else { false }
        timeout = isStopping || conditions.cluster.isDrained ? settings.drainTimeout : settings.moveTimeout
        // The drain after a repeated offer shares that offer's wait, because a stop has no time for a third.
        let continuesWait: Bool = hasRepeatedOffer && migration == nil && phase == .unblockingForDrain
        if !continuesWait { requestWait.startedAt = conditions.now }
        return startRoundOfRequests(conditions)
    }

    private mutating func startRoundOfRequests(_ conditions: Conditions) -> [Action] {
        requestWait.roundStartedAt = conditions.now
        return enter(
            .awaitingRequests, until: requestWait.startedAt + timeout, .announce(migratingTo: migration?.recipient))
    }

    /// After a long wait, the requests that have started in the meantime get their time too.
    private mutating func endRoundOfRequests(_ conditions: Conditions) -> [Action] {
        let now = conditions.now
        if now < deadline, now - requestWait.roundStartedAt >= Self.shortWait {
            return startRoundOfRequests(conditions)
        }
        overdueSince = now >= deadline ? requestWait.startedAt : .zero
        if handover == .withdrawal { return removeRoutes(conditions) }
        if migration != nil { return block(.newConnections, in: .blockingNewConnections, conditions) }
        guard conditions.cluster.fence == .kernel else {
            // New connections keep arriving, so the best time for the move is one at which none is open.
            return enter(
                .awaitingNoConnections, until: min(deadline, requestWait.startedAt + settings.maxUnblockedWait))
        }
        return [.startRoutedForwarding(addresses)] + block(.newConnections, in: .blockingNewConnections, conditions)
    }

    /// Tunnels and overdue requests end only now, because their clients reconnect at once and must not reach this node.
    private mutating func releaseConnections(_ conditions: Conditions) -> [Action] {
        enter(
            migration == nil ? .awaitingClose : .awaitingRelease, until: conditions.now + Self.maxBlockTime,
            .releaseConnections(overdueSince: overdueSince, idleDeadline: conditions.now + Self.maxBlockedIdleTime))
    }

    /// Requests are counted before the addresses leave, so that every status report that shows the move has the count.
    private mutating func endDrain(areAllClosed: Bool, _ conditions: Conditions) -> [Action] {
        guard handover == .withdrawal else {
            return [.reportCutRequests(includingOpenConnections: !areAllClosed)] + handOver(conditions)
        }
        let drop: [Action] = areAllClosed || conditions.anycast == .off ? [] : [.dropConnections(addresses)]
        return [.reportCutRequests(includingOpenConnections: false)] + drop + endWithdrawal(conditions)
    }

    // MARK: Migration

    /// Whatever this kernel acknowledged from now on would be lost.
    private mutating func blockAllPackets(areAllReleased: Bool, _ conditions: Conditions) -> [Action] {
        migration?.hasOpenConnections = !areAllReleased
        migration?.losses = conditions.cluster.holds(addresses) ? conditions.losses : nil
        return block(.everything, in: .blockingAllPackets, conditions)
    }

    private mutating func export() -> [Action] {
        enter(.exporting, until: .distantFuture, .export(resetsOpenConnections: migration?.hasOpenConnections == true))
    }

    private mutating func offer(_ conditions: Conditions) -> [Action] {
        guard let migration, let export = migration.export else { preconditionFailure("an export has no timeout") }
        hasOffered = true
        return enter(
            .offering, until: conditions.now + export.offerTimeout,
            .countLost(export.released - export.captured - export.closedByClients),
            .reportCutRequests(includingOpenConnections: migration.hasOpenConnections),
            .exported(.offer(to: migration.recipient))
        )
    }

    private mutating func commitMigration(_ conditions: Conditions) -> [Action] {
        guard let recipient = migration?.recipient else { preconditionFailure("only a migration makes an offer") }
        migration?.outcome = .refused
        // An address that has left and returned is not blocked any more, so the offer may lack acknowledged bytes.
        let isCurrent = migration?.losses == conditions.losses
        return [.exported(.retainRecords(at: recipient))]
            + (isWanted(at: recipient, conditions) && isCurrent ? handOver(conditions) : rollBack(conditions))
    }

    private mutating func abortOffer(_ conditions: Conditions) -> [Action] {
        (migration.map { [.warn(.offerTimedOut($0.recipient))] } ?? []) + rollBack(conditions)
    }

    /// If this node has lost the addresses, the offer stands, because its recipient may get them anyway.
    private mutating func rollBack(_ conditions: Conditions) -> [Action] {
        guard let recipient = migration?.recipient, conditions.cluster.holds(addresses) else {
            return block(.newConnections, in: .unblockingOpenConnections, conditions)
        }
        migration?.isWithdrawn = true
        // A recipient that has the offer trusts its copies for a while, so they must not become stale yet.
        return enter(
            .withdrawingOffer, until: conditions.now + Self.discardTimeout, .exported(.withdrawOffer(from: recipient)))
    }

    private mutating func endWithdrawalOfOffer(isConfirmed: Bool, _ conditions: Conditions) -> [Action] {
        migration?.isWithdrawalConfirmed = isConfirmed
        let warning = migration.map { [Action.warn(.keysNotDiscarded($0.recipient))] } ?? []
        let resetsSessions = migration?.isOnlyCopy(conditions) != true && migration?.export?.hasKeys == true
        return (resetsSessions ? warning : []) + block(.newConnections, in: .unblockingOpenConnections, conditions)
    }

    /// If the process was stopped, the conditions may show the loss of the addresses only now.
    private mutating func resumeOrAbandon(_ conditions: Conditions) -> [Action] {
        guard let migration else { preconditionFailure("only a migration is rolled back") }
        let resumes = migration.isWithdrawn && conditions.cluster.holds(addresses)
        let action: ExportAction =
            resumes ? .resume(isOnlyCopy: migration.isOnlyCopy(conditions)) : .abandon(offeredTo: migration.recipient)
        return [.endDeparture, .exported(action)] + endMigration(conditions)
    }

    private mutating func endMigration(_ conditions: Conditions) -> [Action] {
        let ended: Migration? = migration.take()
        if let ended, mayRepeatOffer(of: ended, conditions) {
            (migration, hasRepeatedOffer) = (Migration(recipient: ended.recipient), true)
            repetitions += 1
            return [.endDeparture] + block(.nothing, in: .unblockingForDrain, conditions)
        }
        let hasLapsed: Bool = ended?.outcome == .refused && ended?.losses != conditions.losses
        return [.endDeparture] + endAttempt(hasFailed: ended?.outcome == .failed, hasLapsed: hasLapsed, conditions)
    }

    /// A confirmed withdrawal shows that the recipient is alive, so a reconnect may have lost the offer or its reply.
    private func mayRepeatOffer(of ended: Migration, _ conditions: Conditions) -> Bool {
        ended.outcome == .failed && ended.isWithdrawalConfirmed && !hasRepeatedOffer
            && conditions.cluster.holds(addresses)
    }

    /// - Parameter hasLapsed: Whether the addresses have left during the attempt, even if they are back.
    private mutating func endAttempt(hasFailed: Bool, hasLapsed: Bool = false, _ conditions: Conditions) -> [Action] {
        if case .leadership = purpose, !hasFailed, conditions.cluster.mayStillLead,
            hasLapsed || !conditions.cluster.holds(addresses), repetitions + 1 < Self.maxAttempts
        {
            // The lease has only lapsed, and nobody repeats the request. The addresses will soon be back.
            repetitions += 1
            return enter(.starting, until: conditions.now + Self.handoverTimeout, .blockIngress(.nothing, []))
        }
        let isReturning: Bool = if case .returnToLeader = handover { true } else { false }
        let isStillBorrowing = isReturning && !conditions.cluster.heldAddresses.isEmpty
        guard hasFailed || isStillBorrowing else { return finish(conditions) }
        // A drain starts with a long wait, during which new clients must be served.
        return postponeLoan(conditions) ?? block(.nothing, in: .unblockingForDrain, conditions)
    }

    // MARK: Handover

    private func isWanted(at recipient: NodeID, _ conditions: Conditions) -> Bool {
        switch handover {
        case .leadership, .withdrawal: true
        case .loan(let move, _): conditions.requestedLoanMove.includes(move)
        case .returnToLeader: conditions.cluster.raft.leader == recipient
        }
    }

    private mutating func handOver(_ conditions: Conditions) -> [Action] {
        let deadline = conditions.now + Self.handoverTimeout
        lossesAtHandover = conditions.losses
        switch handover {
        case .leadership(let target):
            return enter(
                .transferringLeadership, until: deadline,
                .transferLeadership(to: forwardingNode ?? migration?.recipient ?? target))
        case .loan:
            // The addresses may return within milliseconds, and their connections cannot be imported while the old
            // sockets exist.
            migration?.outcome = .committed
            let discard: [Action] = migration == nil ? [] : [.exported(.discard)]
            return discard + enter(.changingLoan, until: deadline, .report(.released(addresses)))
        case .returnToLeader: return enter(.returningLoans, until: deadline, .report(.stoppedBorrowing))
        case .withdrawal: preconditionFailure("anycast addresses have no next holder")
        }
    }

    /// - Parameter hasFailed: Whether Raft has refused the transfer, or the addresses are still here after the timeout.
    private mutating func endHandover(hasFailed: Bool, _ conditions: Conditions) -> [Action] {
        // A stop ends the connections next, so those that can migrate try that first.
        if case .stop = purpose, hasFailed, forwardingNode != nil { return abortForwarding(conditions) }
        if migration == nil { return endForwarding(hasFailed: hasFailed) + finish(conditions) }
        if hasFailed { return rollBack(conditions) }
        migration?.outcome = .committed
        return [.exported(.discard)] + endMigration(conditions)
    }

    // MARK: Anycast

    /// Local routes keep the addresses working after they have left `lo`, until the routers have converged.
    private mutating func removeRoutes(_ conditions: Conditions) -> [Action] {
        let withdrawal: [Action] = [.addLocalRoutes(addresses), .report(.withdrawn)]
        guard conditions.anycast == .withdrawing, !addresses.isEmpty else {
            return withdrawal + endWithdrawal(conditions)
        }
        return withdrawal + enter(.removingRoutes, until: conditions.now + Self.handoverTimeout)
    }

    /// Clients that reconnect from now on reach other nodes. If anycast is switched off meanwhile, this node may hold
    /// the addresses again as the leader.
    private mutating func awaitConvergence(_ conditions: Conditions) -> [Action] {
        let convergedAt = conditions.now + (settings.convergenceTime ?? .zero)
        return enter(
            .awaitingConvergence, until: convergedAt,
            .releaseConnections(overdueSince: overdueSince, idleDeadline: convergedAt))
    }

    private mutating func closeRemaining(_ conditions: Conditions) -> [Action] {
        enter(
            .awaitingClose, until: conditions.now + Self.maxBlockTime,
            .releaseConnections(overdueSince: overdueSince, idleDeadline: deadline))
    }

    private mutating func endWithdrawal(_ conditions: Conditions) -> [Action] {
        [.endDeparture, .removeLocalRoutes(addresses)] + finish(conditions)
    }

    // MARK: End

    private mutating func finish(_ conditions: Conditions) -> [Action] {
        let isLeader = conditions.cluster.raft.role == .leader
        switch (purpose, handover) {
        case (.leadership, _), (.loan, _): return block(.nothing, in: .unblocking, conditions)
        case (.withdrawal, _): return end()
        case (.stop, .withdrawal): return beginStop(conditions)
        case (.stop, .leadership) where !isLeader && conditions.cluster.fence == .kernel:
            // The blocked packets are lost if the guard exits before the next holder has announced itself.
            return enter(.awaitingNextHolder, until: conditions.now + Self.handoverTimeout)
        case (.stop, _): return awaitOwnedConnections(conditions)
        }
    }

    /// The node must keep running while it serves connections, but need not borrow addresses meanwhile.
    private mutating func awaitOwnedConnections(_ conditions: Conditions) -> [Action] {
        guard settings.forwardsConnections, ownerWaitStart == nil, conditions.cluster.heldAddresses.isEmpty
        else { return awaitLastVote(conditions) }
        ownerWaitStart = conditions.now
        return enter(
            .awaitingOwnedConnections, until: conditions.now + settings.drainTimeout + Self.maxOwnerOvertime,
            .report(.stoppedBorrowing), .forwarding(.stop), .blockIngress(.nothing, []))
    }

    /// The node may have resumed its term after a lapse, or been elected again, while it waited.
    private mutating func endOwnerWait(_ conditions: Conditions) -> [Action] {
        guard conditions.cluster.raft.role == .leader, !conditions.cluster.heldAddresses.isEmpty else {
            return awaitLastVote(conditions)
        }
        if let start = ownerWaitStart, conditions.now - start < Self.briefOwnerWait, repetitions + 1 < Self.maxAttempts
        {
            repetitions += 1
            ownerWaitStart = nil
        }
        return begin(.leadership(to: nil), conditions)
    }

    /// The next holder may need this node's vote, and can hold addresses alone without a break only if it has them.
    private mutating func awaitLastVote(_ conditions: Conditions) -> [Action] {
        guard case .stop(let awaited) = purpose, !awaited.isEmpty else { return end() }
        addresses = awaited
        return enter(.awaitingLastVote, until: conditions.now + Self.lastVoteTimeout)
    }

    private mutating func end() -> [Action] { enter(.ended, until: .distantFuture, .report(.ended)) }
}
