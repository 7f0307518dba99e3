import Posix

/// An address on one of this machine's interfaces.
package struct InterfaceAddress: Equatable, Sendable {
    package var address: IPAddress
    package var prefixLength: UInt8
    package var interface: UInt32
    /// The remaining valid lifetime of the address, or nil if it is permanent.
    package var secondsLeft: UInt32?
    /// When the address was added, in hundredths of a second since boot. Renewing its lifetime does not change this.
    package var createdAt: UInt32 = 0

    package init(_ address: IPAddress, prefixLength: UInt8, interface: UInt32, secondsLeft: UInt32? = nil) {
        self.address = address
        self.prefixLength = prefixLength
        self.interface = interface
        self.secondsLeft = secondsLeft
    }

    /// Whether the prefix length is /32 or /128, as it is for virtual addresses.
    private var hasFullPrefix: Bool { prefixLength == (address.isIPv4 ? 32 : 128) }

    /// Whether this is a virtual address that gwnode added, judging by its full-length prefix and short lifetime.
    package var isVirtual: Bool {
        hasFullPrefix && secondsLeft.map { $0 <= AddressLifetimeRenewer.lifetimeSeconds } ?? false
    }

    private var isLinkLocal: Bool { !address.isIPv4 && address.high >> 54 == 0xfe80 >> 6 }

    /// Returns whether `other` is in the network of this address. A link-local prefix is on every link, so it does not
    /// count.
    package func isNeighbour(_ other: IPAddress) -> Bool {
        guard !hasFullPrefix, !isLinkLocal, prefixLength > 0, address.isIPv4 == other.isIPv4 else { return false }
        let (high, low) = (address.high ^ other.high, address.low ^ other.low)
        let commonBits = high == 0 ? 64 + low.leadingZeroBitCount : high.leadingZeroBitCount
        return commonBits >= Int(prefixLength) + (address.isIPv4 ? 96 : 0)
    }

    /// Returns whether the address is the machine's own. Some clouds assign a permanent /32 or /128, which is then the
    /// only address of its family on the interface. Next to other addresses, it is a leftover of some virtual IP tool.
    fileprivate func isHostAddress(among all: some Sequence<InterfaceAddress>) -> Bool {
        if isVirtual { return false }
        if !hasFullPrefix || secondsLeft != nil { return true }
        return !all.contains { other in
            other.interface == interface && other.address.isIPv4 == address.isIPv4 && other.address != address
                && !other.isVirtual && !other.isLinkLocal
        }
    }
}

extension Sequence<InterfaceAddress> {
    /// The machine's own addresses, as opposed to virtual ones.
    package var hostAddresses: Set<IPAddress> { Set(lazy.filter { $0.isHostAddress(among: self) }.map(\.address)) }
}
