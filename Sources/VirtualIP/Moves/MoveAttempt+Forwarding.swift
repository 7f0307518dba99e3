import Posix
import Raft

/// The connections stay on this node, and the next holder forwards their packets (`ConnectionForwarding`).
extension MoveAttempt {
    package enum ForwardingStep: Equatable, Sendable {
        case announcing, blockingNewConnections, announcingLastConnections, handingOver
    }

    /// This allows for a probe that times out, and for the longest list of connections. No client waits meanwhile.
    static let announcementTimeout: Nanoseconds = .seconds(3)

    /// Each attempt waits longer, up to almost the second for which the gate blocks new connections.
    private var lastStepTimeout: Nanoseconds { .milliseconds(min(300 + 200 * earlierAttempts, 900)) }

    mutating func forward(_ step: ForwardingStep, to recipient: NodeID, _ event: Event?, _ conditions: Conditions)
        -> [Action]?
    {
        let isConfirmed: Bool = event == .forwarding(move: id, isReady: true)
        switch step {
        case .announcing:
            guard isConfirmed else { return endIfUnconfirmed(by: recipient, isLastStep: false, event, conditions) }
            return block(.newConnections, in: .forwarding(.blockingNewConnections, to: recipient), conditions)
        case .blockingNewConnections:
            guard conditions.cluster.ingressBlock == .newConnections || isDue(conditions) else { return nil }
            return enter(
                .forwarding(.announcingLastConnections, to: recipient), until: conditions.now + lastStepTimeout,
                .forwarding(.complete(move: id)))
        case .announcingLastConnections:
            guard isConfirmed else { return endIfUnconfirmed(by: recipient, isLastStep: true, event, conditions) }
            guard handover.isWanted(conditions) else { return end(.interrupted, conditions) }
            return handOver(to: recipient, in: .forwarding(.handingOver, to: recipient), conditions)
        case .handingOver:
            guard let outcome = outcomeOfHandover(event, conditions) else { return nil }
            return end(outcome, conditions)
        }
    }

    /// The other methods cut streams, so a recipient that has stalled or is reconnecting must not pass for an obstacle.
    private mutating func endIfUnconfirmed(
        by recipient: NodeID, isLastStep: Bool, _ event: Event?, _ conditions: Conditions
    ) -> [Action]? {
        let isRefused: Bool = event == .forwarding(move: id, isReady: false)
        if isRefused, conditions.cluster.connectedPeers.contains(recipient) { return end(.unforwardable, conditions) }
        guard isRefused || isDue(conditions) else { return nil }
        return end(.unconfirmed(by: recipient, isLastStep: isLastStep), conditions)
    }
}
