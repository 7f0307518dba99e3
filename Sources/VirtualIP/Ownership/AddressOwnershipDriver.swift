import Posix
import Raft
import Synchronization

/// Shares `AddressOwnership` between threads, and carries out its claims. Only the consensus thread calls the methods
/// that take a controller, and it calls `takeActions` after each.
package final class AddressOwnershipDriver: Sendable {
    private let ownership: Lock<AddressOwnership>
    private let servedPorts = Lock<ServedPorts>([])

    package init(_ ownership: AddressOwnership) { self.ownership = Lock(ownership) }

    /// A change takes effect in the next turn, so other threads must then wake the consensus thread.
    package func withState<Result: Sendable>(_ body: (inout AddressOwnership) -> Result) -> Result {
        ownership.withLock { body(&$0) }
    }

    package var ports: ServedPorts { servedPorts.withLock { $0 } }

    package func takeActions() -> [AddressOwnership.Action] { withState { $0.takeActions() } }

    package func configure(addresses: [IPAddress], ports: ServedPorts, _ controller: any VirtualIPController) {
        controller.configure(addresses: addresses, ports: ports)
        servedPorts.withLock { $0 = ports }
        withState { $0.configure(addresses, canHold: controller.canHoldAddresses) }
    }

    package func turn(_ conditions: AddressOwnership.Conditions, _ controller: any VirtualIPController)
        -> RaftApplicationTurnResult
    {
        let local = AddressOwnership.LocalAddresses(
            held: controller.held, occupied: controller.occupied, refused: controller.refused,
            canHold: controller.canHoldAddresses, canHoldAlone: controller.canHoldAlone)
        let turn = withState { $0.beginTurn(conditions, local) }
        controller.withhold(turn.withheld)
        let result = controller.turn(turn.claim, at: conditions.now)
        let (held, losses, isClear) = (controller.held, controller.reportedLosses, controller.isClear)
        return withState {
            $0.record(result, at: conditions.now)
            return $0.endTurn(turn, conditions, held: held, reportedLosses: losses, isClear: isClear)
        }
    }

    /// Replaces `turn` when heartbeats have merely extended the lease. Returns when `turn` is next due.
    package func didExtendLease(_ lease: LeaderLease, _ controller: any VirtualIPController, at now: Instant) -> Instant
    {
        if let claim = withState({ $0.claim(extendedTo: lease) }) {
            if let deadline = controller.didExtendLease(to: lease) {
                withState { $0.recordExtension(nextDeadline: deadline) }
            } else {
                let result = controller.turn(claim, at: now)
                withState { $0.record(result, at: now) }
            }
        }
        return withState { $0.deadline(under: lease) }
    }

    package func didSurrender(lease term: Term, _ controller: any VirtualIPController, at now: Instant) {
        if let claim = withState({ $0.surrender(term) }) { _ = controller.turn(claim, at: now) }
        let isClear = controller.isClear
        withState { $0.confirmSurrender(isClear: isClear) }
    }

    /// Releases the addresses permanently.
    package func shutDown(_ controller: any VirtualIPController, at now: Instant) {
        _ = controller.turn(withState { $0.shutDown() }, at: now)
    }
}

extension VirtualIPController {
    fileprivate func turn(_ claim: AddressOwnership.Claim, at now: Instant) -> VirtualIPTurnResult {
        turn(now: now, lease: claim.lease, share: claim.share, isShuttingDown: claim.isShuttingDown)
    }
}
