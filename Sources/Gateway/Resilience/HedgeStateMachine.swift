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
        /// At most one attempt is left, and the request will not be hedged again.
        case over
    }

    package enum Event: Sendable {
        /// The complete request has been sent to the primary backend.
        case sent
        /// The hedge delay has elapsed. `canHedge` is true if both the retry budget and another backend have capacity.
        case delayed(mayAsk: Bool)
        case secondConnected
        /// The hedged attempt could not connect or lost its connection.
        case secondFailed
        /// The hedged attempt got a response. `isFailure` marks one that is not worth forwarding while the primary
        /// backend may still respond.
        case secondAnswered(isFailure: Bool)
        case firstAnswered
        /// The primary attempt failed and would have to be retried elsewhere.
        case firstFailed
        /// The client has its response or has disconnected.
        case ended
    }

    package enum Action: Equatable, Sendable {
        case none
        /// Start the hedge timer, and report `delayElapsed` when it fires.
        case arm
        case askSecond
        case sendToSecond
        case dropSecond
        /// Abandon the primary attempt and continue with the hedged one.
        case replaceFirst
    }

    package private(set) var phase = Phase.unused

    package init() {}

    package mutating func handle(_ event: Event) -> Action {
        switch phase {
        case .unused: whenUnused(event)
        case .armed: whenArmed(event)
        case .connecting: whenConnecting(event)
        case .racing: whenRacing(event)
        case .over: .none
        }
    }

    private mutating func whenUnused(_ event: Event) -> Action {
        switch event {
        case .sent: go(to: .armed, .arm)
        case .delayed, .secondConnected, .secondFailed, .secondAnswered, .firstAnswered, .firstFailed, .ended: .none
        }
    }

    private mutating func whenArmed(_ event: Event) -> Action {
        switch event {
        case .sent: .arm
        case .delayed(let mayAsk): mayAsk ? go(to: .connecting, .askSecond) : go(to: .over, .none)
        // The retry becomes the new primary attempt, and can be hedged in turn.
        case .firstFailed: go(to: .unused, .none)
        case .firstAnswered, .ended: go(to: .over, .none)
        case .secondConnected, .secondFailed, .secondAnswered: .none
        }
    }

    private mutating func whenConnecting(_ event: Event) -> Action {
        switch event {
        case .secondConnected: go(to: .racing, .sendToSecond)
        // A hedge that is still connecting cannot replace a failed primary attempt, which is retried in the usual way.
        case .secondFailed, .firstAnswered, .firstFailed, .ended: go(to: .over, .dropSecond)
        case .sent, .delayed, .secondAnswered: .none
        }
    }

    private mutating func whenRacing(_ event: Event) -> Action {
        switch event {
        case .secondAnswered(isFailure: false), .firstFailed: go(to: .over, .replaceFirst)
        case .secondAnswered(isFailure: true), .secondFailed, .firstAnswered, .ended: go(to: .over, .dropSecond)
        case .sent, .delayed, .secondConnected: .none
        }
    }

    private mutating func go(to next: Phase, _ action: Action) -> Action {
        phase = next
        return action
    }
}
