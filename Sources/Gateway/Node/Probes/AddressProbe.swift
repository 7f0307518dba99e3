import Admin
import CLinux
import Glibc
import Model
import Posix
import VirtualIP

/// Finds out whether this node could hold new virtual addresses, and whether any machine uses them already.
struct AddressProbe {
    /// A conflict needs two replies.
    private static let duration = AddressConflictDetector.initialDelay + AddressConflictDetector.confirmationDelay * 2

    private let deadline = Instant.now() + duration
    private var results: [ProbeResult] = []
    private var monitors: [(monitor: AddressConflictMonitor, addresses: [IPAddress])] = []

    /// Starts to ask the neighbours. Only addresses on a link have any.
    init(_ addresses: [IPAddress], _ configurations: Versions<GatewayConfiguration>, _ node: NodeConfiguration) {
        guard !addresses.isEmpty, case .link(let main) = node.virtualAddress.guardTarget,
            var netlink = try? NetlinkSocket(), let present = try? netlink.addresses()
        else { return }
        var interfaces = VirtualIPInterfaces(main: main)
        interfaces.update(addresses, networks: configurations.new.addressNetworks, present: present)
        var unclaimed: [UInt32: [IPAddress]] = [:]
        for address in addresses {
            let name = interfaces.names[address] ?? main
            let index = if_nametoindex(name)
            if index == 0 {
                results.append(ProbeResult("address \(address)", failure: "there is no interface \(name)"))
            } else if configurations.old.virtualAddresses.contains(address) {
                let usual =
                    present.interface(forVirtual: address, preferring: index).flatMap(interfaceName(at:)) ?? name
                results.append(
                    ProbeResult(
                        "address \(address)",
                        failure: usual == name ? nil : "its network is on \(usual), not on \(name)"))
            } else if present.contains(where: { $0.address == address && !$0.isVirtual }) {
                var result = ProbeResult(
                    "taking over \(address)",
                    failure: "it is the machine's own address, and no rollback would give it back")
                result.isIrreversible = true
                results.append(result)
            } else if present.contains(where: {
                address.isReserved(inSubnetOf: $0.address, prefixLength: Int($0.prefixLength))
            }) {
                results.append(ProbeResult("address \(address)", failure: "it is the network or broadcast address"))
            } else {
                unclaimed[index, default: []].append(address)
            }
        }
        for (interface, addresses) in unclaimed {
            guard let monitor = try? AddressConflictMonitor(interface: interface, onChange: {}) else { continue }
            monitor.setHeld(Set(addresses))
            monitors.append((monitor, addresses))
        }
    }

    func finish() -> [ProbeResult] {
        if !monitors.isEmpty { sleep(for: deadline - Instant.now()) }
        var results = results
        for (monitor, addresses) in monitors {
            let conflicts = monitor.conflicts
            monitor.stop()
            for address in addresses {
                let mac = conflicts[address].map(macAddressText)
                results.append(
                    ProbeResult(
                        "address \(address)",
                        failure: mac.map { "it is in use by the machine with the MAC address \($0)" }))
            }
        }
        return results
    }
}

extension IPAddress {
    /// Returns whether this is the network address or the broadcast address of an IPv4 subnet.
    package func isReserved(inSubnetOf other: IPAddress, prefixLength: Int) -> Bool {
        guard isIPv4, other.isIPv4, prefixLength < 31 else { return false }
        let hostBits: UInt32 = .max >> UInt32(prefixLength)
        return v4 == other.v4 | hostBits || v4 == other.v4 & ~hostBits
    }
}
