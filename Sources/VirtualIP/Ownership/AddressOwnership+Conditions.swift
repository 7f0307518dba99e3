import Posix
import Raft

extension AddressOwnership {
    /// The state of the cluster at the end of a turn of the consensus loop.
    package struct Conditions: Sendable {
        package var now: Instant
        package var raft: RaftCoreStatus
        package var connected: [NodeID]
        package var addresses: [IPAddress] = []
        package var isSpread = false
        /// Nil if no address has `needs` or `prefer`, and empty until this process has evaluated them.
        package var placements: [IPAddress: AddressPlacement]?
        package var loans: [IPAddress: VirtualIPLoan] = [:]
        /// The nodes that are drained or serve clients worse than others.
        package var avoided: Set<NodeID> = []
        /// The witnesses.
        package var ineligible: Set<NodeID> = []
        /// Whether committed changes have failed to take effect on this node.
        package var isStale = false

        package init(now: Instant, raft: RaftCoreStatus, connected: [NodeID]) {
            self.now = now
            self.raft = raft
            self.connected = connected
        }
    }

    package enum Action: Equatable, Sendable {
        case stepDown
        case reportLapse
        /// The addresses of the lease that was surrendered in this term are off the machine.
        case confirmSurrender(Term)
        case propose(VirtualIPLoanChange)
        case send([LoneHolder.Packet])
        case reportHeldAddresses
        /// A leadership transfer to this node was refused.
        case reportIneligible(NodeID)
    }

    /// A step of the `Departure` in progress that changes what this node holds or may do next.
    package enum MoveProgress: Equatable, Sendable {
        /// The connections of these addresses have migrated or closed, so their loan may start or end.
        case released(Set<IPAddress>)
        case stoppedBorrowing
        /// The clients of the anycast addresses have had time to finish their requests.
        case withdrawn
        case postponedLoans(until: Instant)
        case ended
    }

    /// A snapshot of the properties of `VirtualIPController` with these names.
    struct LocalAddresses {
        var held: [IPAddress]
        var occupied: Set<IPAddress>
        var refused: Set<IPAddress>
        var canHold: Bool
        var canHoldAlone: Bool
    }

    /// The arguments for `VirtualIPController.turn`.
    struct Claim {
        var lease: LeaderLease?
        var share: VirtualIPsToHold
        var isShuttingDown: Bool
    }

    struct Turn {
        var claim: Claim
        var lending: VirtualIPSpreader.Decision
        var holding: LoneHolder.Decision
        var withheld: Set<IPAddress>
    }
}

/// Addresses that move to another node without a change of leadership, because their loan starts or ends.
package struct LoanMove: Equatable, Sendable {
    package var addresses: Set<IPAddress>
    package var nextHolder: NodeID?

    package init(_ addresses: Set<IPAddress> = [], to nextHolder: NodeID? = nil) {
        self.addresses = addresses
        self.nextHolder = nextHolder
    }

    func includes(_ other: LoanMove) -> Bool {
        nextHolder == other.nextHolder && other.addresses.isSubset(of: addresses)
    }
}

package enum AnycastMode: Sendable {
    /// The cluster does not use anycast.
    case off
    case announcing
    /// The node still announces while its clients finish their requests.
    case withdrawing
    case withdrawn
}
