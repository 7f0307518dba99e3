import Posix
import Raft

/// Claims and releases virtual addresses as this node's lease comes and goes. Confined to the consensus thread; no call
/// blocks.
package protocol AddressController: AnyObject {
    /// The virtual addresses that this node currently holds, as far as this process knows.
    var held: [IPAddress] { get }
    var fence: AddressFence { get }
    var canHoldAddresses: Bool { get }
    /// The guard process that manages the addresses, or nil if there is none.
    var guardIdentity: GuardIdentity? { get }
    /// Whether every address claimed before the last turn without a lease has been removed from the machine.
    var isClear: Bool { get }
    /// The virtual addresses that may still be assigned on this machine, including those whose removal is pending.
    var occupied: Set<IPAddress> { get }
    /// The addresses that this node should hold but failed to claim.
    var refused: Set<IPAddress> { get }
    /// Sets the configured addresses and ports. A newly configured address that a killed process left on the machine is
    /// removed. The next `turn` claims and releases whatever changed.
    func configure(addresses: [IPAddress], ports: [UInt16])
    /// Blocks inbound traffic to `addresses` ahead of a planned move. Affects only held addresses, and only if the
    /// fence supports blocking.
    func blockIngress(_ block: IngressBlock, for addresses: Set<IPAddress>)
    /// The most recent `blockIngress` request that has taken effect.
    var ingressBlock: IngressBlock { get }
    /// Reconciles the held addresses with the lease. Call it after each event on the consensus thread and at
    /// `nextDeadline`. A nil lease (this node is not the leader, or is surrendering its lease) releases every address.
    func turn(now: Instant, lease: Lease?, share: AddressShare, isShuttingDown: Bool) -> AddressTurnResult
    /// A fast path for when only the lease has been extended since the last turn. Returns the deadline for the next
    /// turn, or nil if the extension needs a full turn now.
    func leaseExtended(to lease: Lease) -> Instant?
    /// Leaves the addresses in place when this controller is destroyed, because the new process of an upgrade takes
    /// them over.
    func detachForUpgrade()
}

extension AddressController {
    package var guardIdentity: GuardIdentity? { nil }
    package func leaseExtended(to lease: Lease) -> Instant? { nil }
}

/// The subset of the configured virtual addresses that a node should hold under its lease.
package enum AddressShare: Equatable, Sendable {
    case all
    /// The addresses that the leader keeps while others are lent out.
    case leader([IPAddress])
    /// The addresses that the leader lent to the process identified by `bootID`.
    case borrowed([IPAddress], bootID: UInt64)

    package func wanted(of configuredAddresses: [IPAddress]) -> [IPAddress] {
        switch self {
        case .all: configuredAddresses
        case .leader(let addresses), .borrowed(let addresses, _): configuredAddresses.filter(addresses.contains)
        }
    }

    package var tenure: VirtualIPClaimState.Tenure {
        switch self {
        case .all: .sole
        case .leader: .shared
        case .borrowed: .borrowed
        }
    }
}

package struct AddressTurnResult: Sendable {
    package var nextDeadline: Instant
    /// The reason why this node should give up leadership, or nil if it should not.
    package var resignation: VirtualIPClaimState.Reason?
    package var didHeldAddressesChange: Bool
}
