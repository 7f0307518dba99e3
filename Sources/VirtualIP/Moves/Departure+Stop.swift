import Posix
import Raft

/// What keeps a stopping node running once it has handed its addresses over.
extension Departure {
    package struct Stop: Equatable, Sendable {
        let since: Instant
        /// The node keeps running until another one holds these addresses.
        let votingFor: Set<IPAddress>
        let mayAwaitVoters: Bool
    }

    package enum StopWait: Equatable, Sendable {
        /// The blocked packets are lost if the guard exits before the next holder has announced itself.
        case nextHolder(losses: Int?)
        case ownedConnections
        /// The next holder may need this node's vote, and can hold addresses alone without a break only if it has them.
        case lastVote
        case otherVoter
    }

    /// How long after the drain timeout the last connections may take to migrate or close.
    private static let maxOwnerOvertime: Nanoseconds = .seconds(7)
    private static let lastVoteTimeout: Nanoseconds = .seconds(3)

    var stop: Stop? { if case .stop(let stop) = goal { stop } else { nil } }

    func maxOwnerWait(_ conditions: Conditions) -> Nanoseconds {
        conditions.settings.drainTimeout + Self.maxOwnerOvertime
    }

    /// - Parameter attempt: The attempt that has moved the addresses, if any.
    mutating func finish(after attempt: MoveAttempt? = nil, _ conditions: Conditions) -> [Action] {
        guard stop != nil else { return pause(before: nil, conditions) }
        guard let attempt, case .leadership = attempt.handover, conditions.cluster.fence == .kernel else {
            return advance(past: nil, conditions)
        }
        state = .staying(.nextHolder(losses: attempt.losses), since: conditions.now)
        return []
    }

    mutating func stay(for wait: StopWait, since: Instant, _ conditions: Conditions) -> [Action]? {
        let limit: Nanoseconds = limit(of: wait, since: since, conditions)
        if conditions.now < min(since + limit, deadline) { return nil }
        // If the voter has not returned, the quorum ends with this node, and no other can take the addresses.
        return wait == .otherVoter && limit > .zero ? end() : advance(past: wait, conditions)
    }

    /// Asks afresh: does this node hold addresses, does it own connections, and does the quorum need it?
    private mutating func advance(past finished: StopWait?, _ conditions: Conditions) -> [Action] {
        guard conditions.now < deadline else { return end() }
        // Addresses return if the next leader renews their loan, or if this node resumes its term or is elected.
        if !conditions.cluster.heldAddresses.isEmpty, conditions.cluster.fence == .kernel, attempts < Self.maxAttempts {
            // Nodes that cannot serve would hand them back again for as long as this one stays for its connections.
            let method: Method = finished == .ownedConnections ? .migrating : .forwarding
            return pause(before: method, for: Self.restartDelay, conditions)
        }
        let all: [StopWait] = [.ownedConnections, .lastVote, .otherVoter]
        let remaining: ArraySlice<StopWait> = all.dropFirst(finished.flatMap(all.firstIndex).map { $0 + 1 } ?? 0)
        guard let next = remaining.first(where: { limit(of: $0, since: conditions.now, conditions) > .zero }) else {
            return end()
        }
        state = .staying(next, since: conditions.now)
        // The node need not borrow addresses meanwhile, but it must serve if it is elected.
        return [.report(.stoppedBorrowing), .forwarding(.stop), .endRelease, .blockIngress(.nothing, [])]
            + (next == .otherVoter ? [.reportWaitForVoter] : [])
    }

    /// Returns how long the wait may last in all, or zero if there is no reason for it now.
    private func limit(of wait: StopWait, since: Instant, _ conditions: Conditions) -> Nanoseconds {
        let cluster: AddressView = conditions.cluster
        let holdsNothing: Bool = cluster.heldAddresses.isEmpty
        guard let stop else { return .zero }
        switch wait {
        case .nextHolder(let losses):
            let haveLeft: Bool = holdsNothing || conditions.losses != losses
            let areHeld: Bool = cluster.areHeld(addresses.subtracting(cluster.heldAddresses), by: cluster.reports.keys)
            return haveLeft && areHeld ? .zero : PlannedMove.handoverTimeout
        case .ownedConnections:
            return holdsNothing && conditions.ownedConnections > 0 ? maxOwnerWait(conditions) : .zero
        case .lastVote:
            let isNeeded: Bool =
                holdsNothing && !cluster.connectedPeers.isEmpty
                && !cluster.areHeld(stop.votingFor, by: cluster.connectedPeers)
            return isNeeded ? Self.lastVoteTimeout : .zero
        case .otherVoter: return stop.mayAwaitVoters ? cluster.stopDelay(afterDraining: since - stop.since) : .zero
        }
    }
}
