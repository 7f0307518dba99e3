import Posix
import Raft

/// Claims and releases virtual addresses as this node's lease comes and goes. Confined to the consensus thread; no call
/// blocks.
package protocol VirtualIPController: AnyObject {
    /// The virtual addresses that this node currently holds, as far as this process knows.
    var held: [IPAddress] { get }
    /// How often the guard has reported that an address has left. It can be back before anybody reads `held`.
    var reportedLosses: Int { get }
    /// The addresses whose clients reach this node until another one claims them, even if they are no longer held.
    var stayingUntilClaimed: [IPAddress] { get }
    var fence: VirtualIPFenceKind { get }
    var canHoldAddresses: Bool { get }
    /// The helper process (the guard) that adds and removes the virtual addresses, or nil if there is none.
    var guardIdentity: GuardPIDAndVersion? { get }
    /// Whether `turn` accepts `VirtualIPsToHold.alone`, which needs a running guard that knows local leases.
    var canHoldAlone: Bool { get }
    /// Whether the virtual addresses are off this machine, with no removal pending. Check it after calling `turn`
    /// without a lease, to confirm that the release is complete.
    var isClear: Bool { get }
    /// The virtual addresses that may still be assigned on this machine, including those whose removal is pending.
    var occupied: Set<IPAddress> { get }
    /// The virtual addresses that this node should hold but failed to claim.
    var refused: Set<IPAddress> { get }
    /// Sets the configured virtual addresses and ports. A newly configured address that a killed process left on the
    /// machine is removed. The next call of `turn` claims and releases whatever changed.
    func configure(addresses: [IPAddress], ports: ServedPorts)
    /// Sets the networks of the addresses for the next `configure`.
    func setNetworks(_ networks: [IPAddress: AddressNetwork])
    /// Blocks inbound traffic to `addresses` before they move to another node. It affects only virtual addresses that
    /// this node holds, and only if the implementation can block traffic.
    func blockIngress(_ block: IngressBlockLevel, for addresses: Set<IPAddress>)
    /// The kind of inbound traffic to the virtual addresses that is blocked, according to the last `blockIngress`
    /// request that has taken effect.
    var ingressBlock: IngressBlockLevel { get }
    /// Claims or releases virtual addresses so that this node holds those in `share` while `lease` is valid. Call it
    /// after each event on the consensus thread and at `nextDeadline`. A nil lease (this node is not the leader, or is
    /// surrendering its lease) releases every address.
    func turn(now: Instant, lease: LeaderLease?, share: VirtualIPsToHold, isShuttingDown: Bool) -> VirtualIPTurnResult
    /// A cheaper alternative to `turn` for when nothing has changed except that the lease was extended. Returns the
    /// time at which `turn` is next due, or nil if `turn` must be called now.
    func didExtendLease(to lease: LeaderLease) -> Instant?
    /// Sets the exclusive addresses that must leave this machine even if no other node claims them.
    func withhold(_ addresses: Set<IPAddress>)
    /// Leaves the addresses in place when this controller is destroyed, because the new process of an upgrade takes
    /// them over.
    func detachForUpgrade()
}

extension VirtualIPController {
    package var reportedLosses: Int { 0 }
    package var stayingUntilClaimed: [IPAddress] { [] }
    package var guardIdentity: GuardPIDAndVersion? { nil }
    package var canHoldAlone: Bool { false }
    package func setNetworks(_ networks: [IPAddress: AddressNetwork]) {}
    package func didExtendLease(to lease: LeaderLease) -> Instant? { nil }
    package func withhold(_ addresses: Set<IPAddress>) {}
}

extension [IPAddress] {
    /// The lists are usually equal, which is much quicker to check.
    package func lacksAny(of earlier: [IPAddress]) -> Bool { self != earlier && !earlier.allSatisfy(contains) }
}

/// The subset of the configured virtual addresses that a node should hold under its lease.
package enum VirtualIPsToHold: Equatable, Sendable {
    case all
    /// The node is the leader and holds these virtual addresses, which are the ones that it has not lent to other
    /// nodes.
    case leader([IPAddress])
    /// The node holds these virtual addresses on loan from the leader. `bootID` identifies the run of the borrowing
    /// process.
    case borrowed([IPAddress], bootID: UInt64)
    /// The node holds these virtual addresses without a quorum, under a local lease (`LoneHolder`).
    case alone([IPAddress])
    /// The node holds all virtual addresses, like the other nodes, under a local lease (`AnycastLease`).
    case anycast

    package func wanted(of configuredAddresses: [IPAddress]) -> [IPAddress] {
        switch self {
        case .all, .anycast: configuredAddresses
        case .leader(let addresses), .borrowed(let addresses, _), .alone(let addresses):
            addresses == configuredAddresses ? addresses : configuredAddresses.filter(Set(addresses).contains)
        }
    }

    package var tenure: VirtualIPClaimStateMachine.Tenure {
        switch self {
        case .all: .sole
        case .leader: .shared
        case .borrowed: .borrowed
        case .alone: .alone
        case .anycast: .anycast
        }
    }
}

package struct VirtualIPTurnResult: Sendable {
    package var nextDeadline: Instant
    /// The reason why this node should give up leadership, or nil if it should not.
    package var resignation: VirtualIPClaimStateMachine.Reason?
    package var didHeldAddressesChange: Bool
    /// Whether the held addresses were blocked for a while, because an extension of the lease took effect too late.
    package var hasLapsed: Bool = false

    package init(nextDeadline: Instant, resignation: VirtualIPClaimStateMachine.Reason?, didHeldAddressesChange: Bool) {
        self.nextDeadline = nextDeadline
        self.resignation = resignation
        self.didHeldAddressesChange = didHeldAddressesChange
    }
}
