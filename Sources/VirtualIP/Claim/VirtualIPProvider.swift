import Posix

/// Adds virtual addresses to this machine and removes them. Confined to one thread; every call returns within a
/// fraction of a millisecond.
package protocol VirtualIPProvider: AnyObject {
    /// The mechanism that stops this machine from serving an address after its lease has expired.
    var fence: VirtualIPFenceKind { get }
    /// The reason why the kernel fence, which worked before, cannot be repaired.
    var fenceFailure: SystemError? { get }
    var canHoldAddresses: Bool { get }
    /// Picks up changes to the machine's network state, such as a recreated interface. Call it before deciding which
    /// virtual addresses to claim or release.
    func pollChanges()
    /// The time at which `pollChanges` has work to do even if nothing changes.
    var nextDeadline: Instant { get }
    var hasCarrier: Bool { get }
    /// Sets the addresses that may be claimed later. `ports` are the gateway's ports, for providers that open the
    /// listeners themselves.
    func configure(addresses: [IPAddress], ports: ServedPorts)
    /// Sets the networks of the addresses for the next `configure`. They apply only to a provider that uses a link.
    func setNetworks(_ networks: [IPAddress: AddressNetwork])
    /// The claimed addresses that the gateway file has moved to another interface. They get there by a release and a
    /// new claim.
    var addressesToRelocate: Set<IPAddress> { get }
    /// Makes this node serve `address`, until `end` at the latest if the provider can enforce that. It succeeds if the
    /// address is already assigned. A call of `extend` follows.
    func claim(_ address: IPAddress, until end: Instant) throws(VirtualIPError)
    /// Claims several addresses, which can be much faster than one after the other. Returns those that failed.
    func claim(all addresses: [IPAddress], until end: Instant) -> [IPAddress: VirtualIPError]
    /// Lets the node serve its claimed addresses until `end`. Returns false if the extension took effect too late; the
    /// node then serves none of them until the next extension.
    func extend(_ held: [IPAddress], until end: Instant) throws(VirtualIPError) -> Bool
    /// Keeps the kernel from expiring the claimed addresses, including blocked ones. Call it while the lease lasts.
    func renewLifetimesIfDue()
    /// Whether the provider must be called for every lease extension, because `extend` has work to do or other programs
    /// can remove addresses. If false, only the lease's expiry matters.
    var needsLeaseUpdates: Bool { get }
    /// Sets whether packets for the addresses are dropped unless a lease is valid, which is the default. Only a provider
    /// that supports anycast can do without.
    func setGated(_ isGated: Bool)
    /// Announces to the neighbours on the link that `address` is now on this machine.
    func announce(_ address: IPAddress) throws(VirtualIPError)
    /// How long before the lease expires new connections should be held back for the node that takes over the virtual
    /// addresses, because they could not be served completely here. Nil if the provider cannot block traffic.
    var expiryLeadTime: Nanoseconds? { get }
    /// Blocks inbound traffic to `addresses` and replaces any earlier block, so that other held addresses accept new
    /// connections again.
    func blockIngress(_ block: IngressBlockLevel, for addresses: [IPAddress]) throws(VirtualIPError)
    /// Stops serving `address`. It is not an error if the address is already gone.
    func release(_ address: IPAddress) throws(VirtualIPError)
    /// Releases several addresses, and returns those that failed.
    func release(all addresses: [IPAddress]) -> [IPAddress: VirtualIPError]
    /// Returns the addresses in `held` that another program has removed since the last call, or that could not be
    /// renewed.
    func lostAddresses(among held: [IPAddress]) -> [IPAddress]
    /// The MAC addresses of other machines that also answer for an address that this node holds.
    var conflicts: [IPAddress: [UInt8]] { get }
}

extension VirtualIPProvider {
    package var fenceFailure: SystemError? { nil }
    package var needsLeaseUpdates: Bool { true }
    package var canHoldAddresses: Bool { true }
    package var expiryLeadTime: Nanoseconds? { nil }
    package var conflicts: [IPAddress: [UInt8]] { [:] }
    package var nextDeadline: Instant { .distantFuture }
    package var addressesToRelocate: Set<IPAddress> { [] }
    package func setNetworks(_ networks: [IPAddress: AddressNetwork]) {}
    package func pollChanges() {}
    package func renewLifetimesIfDue() {}
    package func setGated(_ isGated: Bool) {}

    package func claim(all addresses: [IPAddress], until end: Instant) -> [IPAddress: VirtualIPError] {
        addresses.failures { address throws(VirtualIPError) in try claim(address, until: end) }
    }

    package func release(all addresses: [IPAddress]) -> [IPAddress: VirtualIPError] {
        addresses.failures { address throws(VirtualIPError) in try release(address) }
    }
}

extension [IPAddress] {
    /// Calls `body` for each address, and returns the errors.
    func failures(of body: (IPAddress) throws(VirtualIPError) -> Void) -> [IPAddress: VirtualIPError] {
        var errors: [IPAddress: VirtualIPError] = [:]
        for address in self {
            do throws(VirtualIPError) { try body(address) } catch { errors[address] = error }
        }
        return errors
    }
}

/// The inbound traffic that is blocked for virtual addresses before they move to another node.
package enum IngressBlockLevel: UInt8, Hashable, Sendable {
    case nothing = 0
    /// SYNs are held for at most a second and then relayed to the node that takes over the virtual address. Established
    /// connections are not affected.
    case newConnections = 1
    /// All inbound packets are blocked until the block is lifted or the address is claimed again.
    case everything = 2
}

/// An error in managing virtual addresses, with a hint that tells the operator how to fix it.
package struct VirtualIPError: Error, Sendable, CustomStringConvertible {
    package let message: String
    package let hint: String

    package init(_ message: String, hint: String) {
        self.message = message
        self.hint = hint
    }

    package var description: String { "\(message); \(hint)" }
}

/// The provider for a node that never holds a virtual address, because it is a witness or an external load balancer
/// distributes the traffic.
package final class NullVirtualIPProvider: VirtualIPProvider {
    package init() {}
    package var canHoldAddresses: Bool { false }
    package var fence: VirtualIPFenceKind { .lease }
    package var hasCarrier: Bool { true }
    package func configure(addresses: [IPAddress], ports: ServedPorts) {}
    package func claim(_ address: IPAddress, until end: Instant) {}
    package func extend(_ held: [IPAddress], until end: Instant) -> Bool { true }
    package func announce(_ address: IPAddress) {}
    package func blockIngress(_ block: IngressBlockLevel, for addresses: [IPAddress]) {}
    package func release(_ address: IPAddress) {}
    package func lostAddresses(among held: [IPAddress]) -> [IPAddress] { [] }
}
