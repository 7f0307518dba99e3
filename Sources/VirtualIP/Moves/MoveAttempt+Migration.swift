import Posix
import Raft

/// The connections leave with their addresses. They resume here only while the addresses are here, because two nodes
/// must never serve the same connection. docs/internals/migration.md explains the steps.
extension MoveAttempt {
    package enum MigrationStep: Equatable, Sendable {
        case awaitingRequests, blockingNewConnections, awaitingRelease
        /// The workers may not have released every connection in time.
        case blockingAllPackets(hasOpenConnections: Bool)
        case exporting, offering, handingOver
        /// These steps roll the migration back, and it then ends with the outcome.
        case withdrawingOffer(Outcome), unblockingOpenConnections(OfferState, Outcome)
    }

    /// What the recipient is known to have when a migration is rolled back.
    package enum OfferState: Sendable {
        case standing, withdrawn, discarded, neverReceived
    }

    mutating func migrate(_ step: MigrationStep, to recipient: NodeID, _ event: Event?, _ conditions: Conditions)
        -> [Action]?
    {
        func next(_ step: MigrationStep) -> State { .migrating(step, to: recipient) }
        let (blocked, isDue): (IngressBlockLevel, Bool) = (conditions.cluster.ingressBlock, isDue(conditions))
        switch step {
        case .awaitingRequests:
            guard event == .clientsReady || isDue else { return nil }
            return block(.newConnections, in: next(.blockingNewConnections), conditions)
        case .blockingNewConnections:
            guard blocked == .newConnections || isDue else { return nil }
            return releaseConnections(in: next(.awaitingRelease), conditions)
        case .awaitingRelease:
            guard event == .clientsReady || isDue else { return nil }
            // Whatever this kernel acknowledged from now on would be lost.
            return block(
                .everything, in: next(.blockingAllPackets(hasOpenConnections: event != .clientsReady)), conditions)
        case .blockingAllPackets(let hasOpen) where blocked == .everything:
            return enter(
                next(.exporting), until: .distantFuture, .export(resetsOpenConnections: hasOpen),
                .reportCutRequests(includingOpenConnections: hasOpen))
        case .blockingAllPackets:
            return isDue
                ? [.resumeReleased, .endRelease] + end(.notMigrated(isRecipientAlive: false), conditions) : nil
        case .exporting:
            guard case .exported(let export) = event else { return nil }
            return enter(
                next(.offering), until: conditions.now + export.offerTimeout,
                .countLost(export.released - export.captured - export.closedByClients), .exported(.offer(to: recipient))
            )
        case .offering where event == .acknowledged(move: id, by: recipient):
            return [.exported(.retainRecords(at: recipient))] + commit(to: recipient, conditions)
        case .offering:
            guard isDue else { return nil }
            return [.warn(.offerTimedOut(recipient))]
                + rollBack(from: recipient, .notMigrated(isRecipientAlive: false), conditions)
        case .handingOver:
            guard let outcome = outcomeOfHandover(event, conditions) else { return nil }
            if case .loan = handover { return [.endRelease] + end(.moved, conditions) }
            if outcome == .moved { return [.exported(.discard), .endRelease] + end(.moved, conditions) }
            return rollBack(from: recipient, outcome, conditions)
        case .withdrawingOffer(var outcome):
            let offer: OfferState =
                event == .discarded(move: id, by: recipient)
                ? .discarded : event == .neverReceived(move: id, by: recipient) ? .neverReceived : .withdrawn
            guard offer != .withdrawn || isDue else { return nil }
            if case .notMigrated = outcome { outcome = .notMigrated(isRecipientAlive: offer != .withdrawn) }
            return block(.newConnections, in: next(.unblockingOpenConnections(offer, outcome)), conditions)
        case .unblockingOpenConnections(let offer, let outcome):
            guard blocked == .newConnections || isDue else { return nil }
            return [.endRelease, .exported(fate(after: offer, to: recipient, conditions))] + end(outcome, conditions)
        }
    }

    private mutating func commit(to recipient: NodeID, _ conditions: Conditions) -> [Action] {
        // An address that has left and returned is not blocked any more, so the offer may lack acknowledged bytes.
        guard !isInterrupted(conditions), handover.isWanted(conditions) else {
            return rollBack(from: recipient, .interrupted, conditions)
        }
        // Lent addresses may return within milliseconds, and their connections cannot be imported while the old sockets
        // exist. A loan is therefore never rolled back.
        let discard: [Action] = if case .loan = handover { [.exported(.discard)] } else { [] }
        return discard + handOver(to: recipient, in: .migrating(.handingOver, to: recipient), conditions)
    }

    /// If this node has lost the addresses, the offer stands, because its recipient may get them anyway.
    private mutating func rollBack(from recipient: NodeID, _ outcome: Outcome, _ conditions: Conditions) -> [Action] {
        guard conditions.cluster.holds(addresses) else {
            let step: MigrationStep = .unblockingOpenConnections(.standing, outcome)
            return block(.newConnections, in: .migrating(step, to: recipient), conditions)
        }
        // A recipient that has the offer trusts its copies for a while, so they must not become stale yet.
        return enter(
            .migrating(.withdrawingOffer(outcome), to: recipient), until: conditions.now + PlannedMove.discardTimeout,
            .exported(.withdrawOffer(from: recipient)))
    }

    /// If the process was stopped, the conditions may show the loss of the addresses only now.
    private func fate(after offer: OfferState, to recipient: NodeID, _ conditions: Conditions)
        -> PlannedMove.ExportAction
    {
        guard offer != .standing, conditions.cluster.holds(addresses) else { return .abandon(offeredTo: recipient) }
        // A recipient that knows nothing of the offer may be a new process. Its predecessor can have continued the
        // connections only if the addresses have left this node.
        return .resume(isOnlyCopy: offer == .discarded || offer == .neverReceived && losses == conditions.losses)
    }
}
