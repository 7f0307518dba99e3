import Posix
import Raft

/// Withholds each address with `exclusive` from this node unless its own checks pass, whatever its lease allows. This is
/// a pure value, and needs neither a leader nor a commit.
package struct ExclusiveAddresses: Sendable {
    /// Nil while the new process of an upgrade does not know which addresses are exclusive.
    private var passes: [IPAddress: ExclusiveAddressPass]?
    /// The addresses that the provider has been given.
    private var configured: [IPAddress] = []
    /// A removed address must not become an ordinary one before the provider has forgotten it.
    private var removed: Set<IPAddress> = []
    /// A pause that outlasts the lease ends these claims, even if the provider has not reported that yet.
    private var claimed: (addresses: [IPAddress], until: Instant) = ([], .zero)

    init(isUpgrade: Bool) { passes = isUpgrade ? nil : [:] }

    mutating func configure(_ addresses: [IPAddress]) {
        configured = addresses
        for address in removed.subtracting(addresses) { passes?[address] = nil }
    }

    /// Sets the passes of those `addresses` that are exclusive.
    package mutating func update(_ current: [IPAddress: ExclusiveAddressPass], among addresses: Set<IPAddress>) {
        removed = Set(configured.filter { passes?[$0] != nil && !addresses.contains($0) })
        passes = current
        for address in removed { passes?[address] = .expired }
    }

    func contains(_ address: IPAddress) -> Bool { passes?[address] != nil }

    func withheld(at now: Instant) -> Set<IPAddress> {
        var withheld: Set<IPAddress> = []
        for (address, pass) in passes ?? [:] where now >= pass.claimUntil {
            let isKept = now < min(pass.keepUntil, claimed.until) && claimed.addresses.contains(address)
            if !isKept { withheld.insert(address) }
        }
        return withheld
    }

    /// Returns the part of `share` that this node may hold.
    mutating func restrict(_ share: VirtualIPsToHold, under lease: LeaderLease?, held: [IPAddress], at now: Instant)
        -> VirtualIPsToHold
    {
        guard passes != nil else {
            claimed = (held, .distantFuture)
            return share.filter(held.contains)
        }
        let withheld = withheld(at: now)
        let listed: VirtualIPsToHold = share == .all && !withheld.isEmpty ? .leader(configured) : share
        let allowed = withheld.isEmpty ? share : listed.filter { !withheld.contains($0) }
        // The provider of a new process gets its addresses only after the passes.
        claimed = (allowed.wanted(of: configured.isEmpty ? held : configured), lease?.validUntil ?? .zero)
        return allowed
    }

    func deadline(after now: Instant) -> Instant {
        passes?.values.map(\.keepUntil).filter { $0 > now }.min() ?? .distantFuture
    }
}

extension VirtualIPsToHold {
    fileprivate func filter(_ isIncluded: (IPAddress) -> Bool) -> VirtualIPsToHold {
        switch self {
        case .all, .anycast: self
        case .leader(let addresses): .leader(addresses.filter(isIncluded))
        case .borrowed(let addresses, let bootID): .borrowed(addresses.filter(isIncluded), bootID: bootID)
        case .alone(let addresses): .alone(addresses.filter(isIncluded))
        }
    }
}
