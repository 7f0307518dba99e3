import CLinux
import Glibc
import Posix

package func macAddressText(_ mac: [UInt8]) -> String {
    mac.map { String($0, radix: 16, digits: 2) }.joined(separator: ":")
}

/// An IP address, and the MAC address of the interface that has it. A clone of a virtual machine keeps a static IP
/// address, but gets another MAC address.
package struct MachineIdentity: Equatable, Sendable {
    private static let probeCount: Int = 5
    private static let probeInterval: Nanoseconds = .milliseconds(100)

    package var address: IPAddress
    package var mac: String

    package init(address: IPAddress, mac: String) { (self.address, self.mac) = (address, mac) }

    /// Returns nil unless the address is on an Ethernet interface of this machine.
    package init?(_ own: InterfaceAddress) {
        let link: sockaddr_ll? = PacketSocket.localLinks().first { $0.sll_ifindex == Int32(own.interface) }
        guard let link, Int32(link.sll_hatype) == ARPHRD_ETHER else { return nil }
        self.init(address: own.address, mac: macAddressText(PacketSocket.macAddress(of: link)))
    }

    package var isThisMachine: Bool {
        PacketSocket.localLinks().contains { macAddressText(PacketSocket.macAddress(of: $0)) == mac }
    }

    /// Returns whether that machine answers probes for its address, which change no neighbour's cache. This needs
    /// CAP_NET_RAW.
    package func answers(on interface: UInt32) throws(SystemError) -> Bool {
        let link: NeighbourLink = try NeighbourLink(interface: interface)
        link.addresses = [address]
        var hasAnswered: Bool = false
        for _ in 0..<Self.probeCount where !hasAnswered {
            link.send(.probe(address))
            sleep(for: Self.probeInterval)
            link.receive { observation, _ in
                if case .holder(let sender) = observation, macAddressText(sender) == mac { hasAnswered = true }
            }
        }
        return hasAnswered
    }
}
