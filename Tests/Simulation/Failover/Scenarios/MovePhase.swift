import VirtualIP

/// Names each step of a departure, so that a scenario can inject a fault into it.
package enum MovePhase: CaseIterable, Sendable {
    case starting, awaitingRequests, blockingNewConnections, handingOver, pausing, unblocking, ended
    case announcingConnections, announcingLastConnections
    case awaitingRelease, blockingAllPackets, exporting, offering, withdrawingOffer, unblockingOpenConnections
    case awaitingClose, awaitingNoConnections, removingRoutes, awaitingConvergence
    case awaitingNextHolder, awaitingOwnedConnections, awaitingLastVote, awaitingOtherVoter

    init(_ departure: Departure) {
        self =
            switch departure.state {
            case .starting: .starting
            case .moving(let attempt): Self(attempt.state)
            case .pausing(let method, _): method == nil ? .unblocking : .pausing
            case .staying(.nextHolder, _): .awaitingNextHolder
            case .staying(.ownedConnections, _): .awaitingOwnedConnections
            case .staying(.lastVote, _): .awaitingLastVote
            case .staying(.otherVoter, _): .awaitingOtherVoter
            case .ended: .ended
            }
    }

    private init(_ state: MoveAttempt.State) {
        self =
            switch state {
            case .migrating(.awaitingRequests, _), .draining(.awaitingRequests), .withdrawing(.awaitingRequests):
                .awaitingRequests
            case .forwarding(.blockingNewConnections, _), .migrating(.blockingNewConnections, _),
                .draining(.blockingNewConnections):
                .blockingNewConnections
            case .forwarding(.handingOver, _), .migrating(.handingOver, _), .draining(.handingOver): .handingOver
            case .forwarding(.announcing, _): .announcingConnections
            case .forwarding(.announcingLastConnections, _): .announcingLastConnections
            case .migrating(.awaitingRelease, _): .awaitingRelease
            case .migrating(.blockingAllPackets, _): .blockingAllPackets
            case .migrating(.exporting, _): .exporting
            case .migrating(.offering, _): .offering
            case .migrating(.withdrawingOffer, _): .withdrawingOffer
            case .migrating(.unblockingOpenConnections, _): .unblockingOpenConnections
            case .draining(.awaitingClose), .withdrawing(.awaitingClose): .awaitingClose
            case .draining(.awaitingNoConnections): .awaitingNoConnections
            case .withdrawing(.removingRoutes): .removingRoutes
            case .withdrawing(.awaitingConvergence): .awaitingConvergence
            case .ended: .ended
            }
    }
}
