import CLinux
import Glibc
import Node
import Posix
import VirtualIP

/// This machine's own addresses, from which `init` and `join` choose an interface.
package struct MachineNetwork {
    package struct Address: Equatable {
        package var ip: IPAddress
        package var prefixLength: Int
        package var interface: String
        /// Whether the address has a limited lifetime, as those from DHCP do.
        package var isLeased: Bool

        package init(_ ip: IPAddress, prefixLength: Int, interface: String, isLeased: Bool = false) {
            self.ip = ip
            self.prefixLength = prefixLength
            self.interface = interface
            self.isLeased = isLeased
        }

        fileprivate func isInNetwork(_ other: IPAddress) -> Bool {
            let hostBits = UInt128((ip.isIPv4 ? 32 : 128) - prefixLength)
            let difference = UInt128(ip.high ^ other.high) << 64 | UInt128(ip.low ^ other.low)
            return ip.isIPv4 == other.isIPv4 && difference >> hostBits == 0
        }
    }

    private let addresses: [Address]

    package init(_ addresses: [Address]) { self.addresses = addresses }

    static func current() throws(CommandError) -> MachineNetwork {
        let all = try CommandError.wrap { () throws(SystemError) in
            var socket = try NetlinkSocket()
            return try socket.addresses()
        }
        let own = all.hostAddresses
        return MachineNetwork(
            all.filter { own.contains($0.address) }.compactMap { entry in
                var name = [CChar](repeating: 0, count: Int(IF_NAMESIZE))
                guard if_indextoname(entry.interface, &name) != nil else { return nil }
                return Address(
                    entry.address, prefixLength: Int(entry.prefixLength),
                    interface: name.withUnsafeBufferPointer { String(cString: $0.baseAddress!) },
                    isLeased: entry.secondsLeft != nil)
            })
    }

    package subscript(ip: IPAddress) -> Address? { addresses.first { $0.ip == ip } }

    /// Returns this machine's address in the network of `virtual`. The default route is no guide, because it often
    /// leads to a management network.
    package func address(beside virtual: IPAddress, on interface: String?) throws(CommandError) -> Address {
        if let own = self[virtual] {
            throw CommandError(
                .failure,
                "\(virtual) is this machine's own address on \(own.interface); the virtual address must be unused")
        }
        if addresses.contains(where: { virtual.isReserved(inSubnetOf: $0.ip, prefixLength: $0.prefixLength) }) {
            throw CommandError(
                .failure, "\(virtual) is a network or broadcast address; use a free address between them")
        }
        let eligible = addresses.filter { interface == nil ? !$0.ip.isLoopback : $0.interface == interface }
        let matching = eligible.filter { $0.isInNetwork(virtual) }
        guard let chosen = matching.first ?? (interface == nil ? nil : eligible.first) else {
            let known = addresses.filter { !$0.ip.isLoopback }.map { "\($0.ip)/\($0.prefixLength) on \($0.interface)" }
            let problem =
                interface.map { "there is no interface \($0) with an address" }
                ?? "no interface is in the network of \(virtual)"
            throw CommandError(
                .failure,
                "\(problem); this machine has \(known.isEmpty ? "no address" : known.joined(separator: ", ")); use an "
                    + "address in one of these networks, or select an interface with --interface")
        }
        if let other = matching.first(where: { $0.interface != chosen.interface }) {
            throw CommandError(
                .failure,
                "both \(chosen.interface) and \(other.interface) are in the network of \(virtual); select one with --interface"
            )
        }
        return chosen
    }

    /// Throws if another machine answers ARP or neighbor discovery for one of the addresses.
    static func requireUnused(_ addresses: [IPAddress], on interface: String, advice: String) throws(CommandError) {
        guard let monitor = try? AddressConflictMonitor(interface: if_nametoindex(interface), onChange: {}) else {
            return Terminal.writeNotice("warning: cannot check that the virtual address is unused without CAP_NET_RAW")
        }
        defer { monitor.stop() }
        monitor.setHeld(Set(addresses))
        sleep(for: AddressConflictDetector.initialDelay + AddressConflictDetector.confirmationDelay * 2)
        guard let (address, mac) = monitor.conflicts.first else { return }
        throw CommandError(
            .failure,
            "\(address) is in use by the machine with the MAC address \(macAddressText(mac)); \(advice)")
    }
}
