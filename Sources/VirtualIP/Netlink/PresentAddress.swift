import Posix

/// An address on one of this machine's interfaces.
package struct PresentAddress: Equatable, Sendable {
    package var address: IPAddress
    package var prefixLength: UInt8
    package var interface: UInt32
    /// Until the kernel takes it off; nil for never.
    package var secondsLeft: UInt32?

    package init(_ address: IPAddress, prefixLength: UInt8, interface: UInt32, secondsLeft: UInt32? = nil) {
        self.address = address
        self.prefixLength = prefixLength
        self.interface = interface
        self.secondsLeft = secondsLeft
    }

    /// Without a network, as virtual addresses are.
    private var isSingle: Bool { prefixLength == (address.isIPv4 ? 32 : 128) }

    /// A node holds it, or did until a moment ago.
    var isHeld: Bool {
        isSingle && secondsLeft.map { $0 <= HeldAddresses.lifetimeSeconds } ?? false
    }

    private var isLinkLocal: Bool { !address.isIPv4 && address.high >> 54 == 0xfe80 >> 6 }

    /// Some clouds give a machine an address without a network. It is the only one of its interface then; beside others,
    /// something has left it that kept virtual addresses.
    fileprivate func isOwn(among all: some Sequence<PresentAddress>) -> Bool {
        if isHeld { return false }
        if !isSingle || secondsLeft != nil { return true }
        return !all.contains { other in
            other.interface == interface && other.address.isIPv4 == address.isIPv4 && other.address != address
                && !other.isHeld && !other.isLinkLocal
        }
    }
}

extension Sequence<PresentAddress> {
    /// By which the machine itself is reached. The others are virtual ones.
    package var machineOwn: Set<IPAddress> { Set(lazy.filter { $0.isOwn(among: self) }.map(\.address)) }
}
