/// Decides when a request is also sent to a second backend, and which of the two responses wins (hedged requests: Dean
/// and Barroso, "The tail at scale", 2013). A request is hedged at most once.
package struct HedgeStateMachine: Sendable {
    package enum Phase: UInt8, Sendable, CaseIterable {
        /// No hedge is scheduled.
        case unused
        /// The primary backend has the request, and the hedge delay is running.
        case armed
        /// The connection for the hedged attempt is being opened.
        case connecting
        /// Both backends have the request, and neither has responded.
        case racing
        /// At most one backend is still working on the request, which will not be hedged again.
        case finished
    }

    package enum Event: Sendable {
        /// The complete request has been sent to the primary backend.
        case primarySent
        /// The hedge delay has elapsed. `canHedge` is true if both the retry budget and another backend have capacity.
        case delayElapsed(canHedge: Bool)
        case hedgeConnected
        /// The hedged attempt could not connect or lost its connection.
        case hedgeFailed
        /// The hedged attempt got a response. `isFailure` marks one that is not worth forwarding while the primary
        /// backend may still respond.
        case hedgeResponded(isFailure: Bool)
        case primaryResponded
        /// Reports that the first attempt of a hedged request has failed, so that without the hedge it would need a retry.
        case primaryFailed
        /// The client has its response or has disconnected.
        case ended
    }

    package enum Action: Equatable, Sendable {
        case none
        /// Start the hedge timer, and report `delayElapsed` when it fires.
        case arm
        case connectHedge
        case sendHedge
        case cancelHedge
        /// Abandon the primary attempt and continue with the hedged one.
        case promoteHedge
    }

    package private(set) var phase = Phase.unused

    package init() {}

    package mutating func handle(_ event: Event) -> Action {
        switch phase {
        case .unused: whenUnused(event)
        case .armed: whenArmed(event)
        case .connecting: whenConnecting(event)
        case .racing: whenRacing(event)
        case .finished: .none
        }
    }

    private mutating func whenUnused(_ event: Event) -> Action {
        switch event {
        case .primarySent: transition(to: .armed, .arm)
        case .delayElapsed, .hedgeConnected, .hedgeFailed, .hedgeResponded, .primaryResponded, .primaryFailed, .ended:
            .none
        }
    }

    private mutating func whenArmed(_ event: Event) -> Action {
        switch event {
        case .primarySent: .arm
        case .delayElapsed(let canHedge):
            canHedge ? transition(to: .connecting, .connectHedge) : transition(to: .finished, .none)
        // The failed attempt is retried. That retry becomes the new primary attempt, so reset the state to let it be
        // hedged.
        case .primaryFailed: transition(to: .unused, .none)
        case .primaryResponded, .ended: transition(to: .finished, .none)
        case .hedgeConnected, .hedgeFailed, .hedgeResponded: .none
        }
    }

    private mutating func whenConnecting(_ event: Event) -> Action {
        switch event {
        case .hedgeConnected: transition(to: .racing, .sendHedge)
        // A hedge that is still connecting cannot replace a failed primary attempt, which is retried in the usual way.
        case .hedgeFailed, .primaryResponded, .primaryFailed, .ended: transition(to: .finished, .cancelHedge)
        case .primarySent, .delayElapsed, .hedgeResponded: .none
        }
    }

    private mutating func whenRacing(_ event: Event) -> Action {
        switch event {
        case .hedgeResponded(isFailure: false), .primaryFailed: transition(to: .finished, .promoteHedge)
        case .hedgeResponded(isFailure: true), .hedgeFailed, .primaryResponded, .ended:
            transition(to: .finished, .cancelHedge)
        case .primarySent, .delayElapsed, .hedgeConnected: .none
        }
    }

    private mutating func transition(to next: Phase, _ action: Action) -> Action {
        phase = next
        return action
    }
}
