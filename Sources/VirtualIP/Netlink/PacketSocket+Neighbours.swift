import CLinux
import Glibc
import Posix

extension PacketSocket {
    /// Sends an ARP probe or neighbour solicitation to learn whether another machine has `address`. Errors are ignored,
    /// because the probe is repeated later.
    borrowing func sendProbe(for address: IPAddress) {
        let mac = macAddress
        guard !mac.isEmpty else { return }
        if address.isIPv4 {
            let probe = NeighbourPacket.arpProbe(address, mac: mac)
            try? send("a probe", probe, ETH_P_ARP, to: NeighbourPacket.broadcastMAC)
        } else {
            let probe = NeighbourPacket.neighbourProbe(address)
            try? send("a probe", probe, ETH_P_IPV6, to: NeighbourPacket.solicitedNodeMAC(address))
        }
    }

    static func isLocalMAC(_ mac: [UInt8]) -> Bool { localLinks().contains { macAddress(of: $0) == mac } }

    /// Returns the link-layer address of each interface. That needs no privileges.
    static func localLinks() -> [sockaddr_ll] {
        var first: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&first) == 0 else { return [] }
        defer { freeifaddrs(first) }
        var links: [sockaddr_ll] = []
        var next = first
        while let entry = next?.pointee {
            next = entry.ifa_next
            guard let address = entry.ifa_addr, Int32(address.pointee.sa_family) == AF_PACKET else { continue }
            links.append(UnsafeRawPointer(address).loadUnaligned(as: sockaddr_ll.self))
        }
        return links
    }
}
