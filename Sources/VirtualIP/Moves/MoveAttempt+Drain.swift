import Posix

/// The connections close after their responses, because they can neither stay nor migrate.
extension MoveAttempt {
    package enum DrainStep: Sendable {
        case awaitingRequests, blockingNewConnections, awaitingClose
        /// This replaces the two steps before it if there is no kernel gate.
        case awaitingNoConnections
        case handingOver
    }

    /// Anycast addresses leave before their connections, because other nodes already accept new ones.
    package enum WithdrawalStep: Sendable {
        case awaitingRequests, removingRoutes, awaitingConvergence, awaitingClose
    }

    mutating func drain(_ step: DrainStep, _ event: Event?, _ conditions: Conditions) -> [Action]? {
        let isOver: Bool = event == .clientsReady || isDue(conditions)
        switch step {
        case .awaitingRequests where conditions.cluster.fence == .kernel:
            guard isOver else { return nil }
            return [.startRoutedForwarding(addresses)]
                + block(.newConnections, in: .draining(.blockingNewConnections), conditions)
        case .awaitingRequests:
            // New connections keep arriving, so the best time for the move is one at which none is open.
            let end: Instant = min(deadline, requestWait.lowerBound + conditions.settings.maxUnblockedWait)
            return isOver ? enter(.draining(.awaitingNoConnections), until: end) : nil
        case .blockingNewConnections:
            guard conditions.cluster.ingressBlock == .newConnections || isDue(conditions) else { return nil }
            return releaseConnections(in: .draining(.awaitingClose), conditions)
        case .awaitingClose:
            guard isOver else { return nil }
            // Requests are counted before the addresses leave, so that every report that shows the move has the count.
            return [.reportCutRequests(includingOpenConnections: event != .clientsReady)]
                + handOver(in: .draining(.handingOver), conditions)
        case .awaitingNoConnections:
            guard isOver else { return nil }
            let warning: [Action] = event == .clientsReady ? [] : [.warn(.connectionsOpen)]
            return warning + handOver(in: .draining(.handingOver), conditions)
        case .handingOver:
            guard let outcome = outcomeOfHandover(event, conditions) else { return nil }
            return end(outcome, conditions)
        }
    }

    /// If anycast is switched off meanwhile, this node may hold the addresses again as the leader.
    mutating func withdraw(_ step: WithdrawalStep, _ event: Event?, _ conditions: Conditions) -> [Action]? {
        let isOver: Bool = event == .clientsReady || isDue(conditions)
        switch step {
        case .awaitingRequests:
            guard isOver || addresses.isDisjoint(with: conditions.cluster.heldAddresses) else { return nil }
            // Local routes keep the addresses working after they have left `lo`, until the routers have converged.
            let actions: [Action] =
                [.addLocalRoutes(addresses)] + handOver(in: .withdrawing(.removingRoutes), conditions)
            return conditions.anycast == .withdrawing && !addresses.isEmpty
                ? actions : actions + endWithdrawal(conditions)
        case .removingRoutes:
            guard outcomeOfHandover(event, conditions) != nil else { return nil }
            // Clients that reconnect from now on reach other nodes.
            let convergedAt: Instant = conditions.now + (conditions.settings.convergenceTime ?? .zero)
            let action: Action = release(idleDeadline: convergedAt, conditions)
            return enter(.withdrawing(.awaitingConvergence), until: convergedAt, action)
        case .awaitingConvergence:
            if conditions.anycast == .off { return endWithdrawal(conditions) }
            guard isDue(conditions) else { return nil }
            let action: Action = release(idleDeadline: deadline, conditions)
            return enter(.withdrawing(.awaitingClose), until: conditions.now + PlannedMove.maxBlockTime, action)
        case .awaitingClose:
            guard isOver else { return nil }
            let drop: [Action] =
                event == .clientsReady || conditions.anycast == .off ? [] : [.dropConnections(addresses)]
            return [.reportCutRequests(includingOpenConnections: false)] + drop + endWithdrawal(conditions)
        }
    }

    private mutating func endWithdrawal(_ conditions: Conditions) -> [Action] {
        [.endRelease, .removeLocalRoutes(addresses)] + end(.moved, conditions)
    }
}
