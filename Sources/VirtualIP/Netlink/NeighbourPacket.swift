import CLinux
import Posix

/// Builds and parses the ARP and IPv6 neighbour discovery packets that announce or probe an address on a link.
package enum NeighbourPacket {
    package static let broadcastMAC: [UInt8] = Array(repeating: 0xff, count: 6)
    /// The Ethernet address of the IPv6 all-nodes group ff02::1 (RFC 2464, section 7).
    package static let allNodesMAC: [UInt8] = [0x33, 0x33, 0, 0, 0, 1]
    static let advertisementType: UInt8 = 136

    /// Builds a gratuitous ARP request, whose sender and target are both `address` (RFC 5227, section 3). `mac` must
    /// have 6 bytes.
    package static func gratuitousARP(_ address: IPAddress, mac: [UInt8]) -> [UInt8] {
        arpRequest(for: address, from: address.networkBytes, mac)
    }

    /// Builds an ARP probe, which asks who has `address` without claiming it (RFC 5227, section 2.1.1).
    package static func arpProbe(_ address: IPAddress, mac: [UInt8]) -> [UInt8] {
        arpRequest(for: address, from: [0, 0, 0, 0], mac)
    }

    static func arpRequest(for address: IPAddress, from sender: [UInt8], _ mac: [UInt8]) -> [UInt8] {
        precondition(address.isIPv4 && mac.count == 6, "ARP is IPv4 over Ethernet here")
        let ethernet: [UInt8] = [0, 1]
        let ipv4: [UInt8] = [8, 0]
        let lengths: [UInt8] = [6, 4]
        let request: [UInt8] = [0, 1]
        let unknown = [UInt8](repeating: 0, count: 6)
        return ethernet + ipv4 + lengths + request + mac + sender + unknown + address.networkBytes
    }

    /// Builds an unsolicited neighbour advertisement to all nodes, with the override flag and an IPv6 header (RFC 4861,
    /// sections 4.4 and 7.2.6).
    package static func neighbourAdvertisement(_ address: IPAddress, mac: [UInt8]) -> [UInt8] {
        precondition(!address.isIPv4 && mac.count == 6, "neighbour discovery is IPv6 over Ethernet here")
        let override: UInt8 = 0x20
        let targetLinkLayerAddress: [UInt8] = [2, 1]
        return neighbourDiscovery(
            type: advertisementType, from: address.networkBytes, to: IPAddress(high: 0xff02_0000_0000_0000, low: 1),
            [override, 0, 0, 0] + address.networkBytes + targetLinkLayerAddress + mac)
    }

    /// Builds a neighbour solicitation for duplicate address detection, with an IPv6 header (RFC 4862, section 5.4.2).
    package static func neighbourProbe(_ address: IPAddress) -> [UInt8] {
        precondition(!address.isIPv4, "neighbour discovery is IPv6")
        return neighbourDiscovery(
            type: 135, from: [UInt8](repeating: 0, count: 16), to: solicitedNode(address),
            [0, 0, 0, 0] + address.networkBytes)
    }

    /// Builds a neighbour solicitation that resolves `address`, with an IPv6 header (RFC 4861, section 7.2.2).
    static func neighbourSolicitation(_ address: IPAddress, from sender: IPAddress, mac: [UInt8]) -> [UInt8] {
        let sourceLinkLayerAddress: [UInt8] = [1, 1]
        return neighbourDiscovery(
            type: 135, from: sender.networkBytes, to: solicitedNode(address),
            [0, 0, 0, 0] + address.networkBytes + sourceLinkLayerAddress + mac)
    }

    /// Returns the solicited-node multicast group of `address` (RFC 4291, section 2.7.1).
    private static func solicitedNode(_ address: IPAddress) -> IPAddress {
        IPAddress(high: 0xff02_0000_0000_0000, low: 0x0000_0001_ff00_0000 | address.low & 0xff_ffff)
    }

    /// Returns the Ethernet address of the solicited-node multicast group of `address` (RFC 2464, section 7).
    package static func solicitedNodeMAC(_ address: IPAddress) -> [UInt8] {
        [0x33, 0x33, 0xff] + address.networkBytes.suffix(3)
    }

    private static func neighbourDiscovery(
        type: UInt8, from sender: [UInt8], to group: IPAddress, _ body: [UInt8]
    ) -> [UInt8] {
        let length = UInt8(4 + body.count)
        let icmpv6: UInt8 = 58
        let pseudoHeader = sender + group.networkBytes + [0, 0, 0, length, 0, 0, 0, icmpv6]
        let checksum = internetChecksum(pseudoHeader + [type, 0, 0, 0] + body)
        let hopLimit: UInt8 = 255
        let header: [UInt8] = [0x60, 0, 0, 0, 0, length, icmpv6, hopLimit]
        let sum = [UInt8(checksum >> 8), UInt8(truncatingIfNeeded: checksum)]
        return header + sender + group.networkBytes + [type, 0] + sum + body
    }

    /// Returns the sender protocol address of an ARP packet for IPv4 over Ethernet (RFC 826).
    static func arpSender(_ bytes: [UInt8]) -> IPAddress? {
        guard bytes.count >= 28, bytes[2...5].elementsEqual([8, 0, 6, 4]) else { return nil }
        return IPAddress(networkBytes: bytes[14..<18])
    }

    /// Returns the target address if the IPv6 packet is a neighbour advertisement (RFC 4861, section 4.4).
    static func advertisedTarget(_ bytes: [UInt8]) -> IPAddress? {
        let icmpv6: UInt8 = 58
        guard bytes.count >= 64, bytes[6] == icmpv6, bytes[40] == advertisementType else { return nil }
        return IPAddress(networkBytes: bytes[48..<64])
    }

    /// Returns the target address and its MAC address from a neighbour advertisement that has no IPv6 header.
    static func holder(inAdvertisement bytes: ArraySlice<UInt8>) -> (address: IPAddress, hardware: [UInt8])? {
        let bytes = Array(bytes)
        guard bytes.count >= 32, bytes[0] == advertisementType, bytes[24] == 2, bytes[25] == 1 else { return nil }
        return IPAddress(networkBytes: bytes[8..<24]).map { ($0, Array(bytes[26..<32])) }
    }

    /// Computes the Internet checksum (RFC 1071). `bytes` must have an even length.
    package static func internetChecksum(_ bytes: [UInt8]) -> UInt16 {
        var sum: UInt32 = 0
        for index in stride(from: 0, to: bytes.count, by: 2) {
            sum += UInt32(bytes[index]) << 8 | UInt32(bytes[index + 1])
        }
        while sum >> 16 != 0 { sum = (sum & 0xffff) + (sum >> 16) }
        return ~UInt16(sum)
    }
}

/// Announces addresses on one interface with gratuitous ARP or unsolicited neighbour advertisements.
package struct AddressAnnouncer: ~Copyable {
    private let socket: PacketSocket

    /// Opens a packet socket on the interface, which needs CAP_NET_RAW.
    package init(interface: UInt32) throws(SystemError) { socket = try PacketSocket(interface: interface) }

    package borrowing func announce(_ address: IPAddress) throws(SystemError) {
        let mac = socket.macAddress
        guard !mac.isEmpty else { return }
        if address.isIPv4 {
            let packet = NeighbourPacket.gratuitousARP(address, mac: mac)
            try socket.send("an announcement", packet, ETH_P_ARP, to: NeighbourPacket.broadcastMAC)
        } else {
            let packet = NeighbourPacket.neighbourAdvertisement(address, mac: mac)
            try socket.send("an announcement", packet, ETH_P_IPV6, to: NeighbourPacket.allNodesMAC)
        }
    }
}
