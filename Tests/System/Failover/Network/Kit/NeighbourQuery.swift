import CLinux
import Glibc
import Posix
import VirtualIP

/// Builds ARP requests (RFC 826) or neighbour solicitations (RFC 4861) for an address, and parses the replies. Each
/// query has a mark, which is encoded in its source IP address and so comes back in the replies.
struct NeighbourQuery {
    typealias HardwareAddress = [UInt8]

    /// The number of queries after which a mark is reused. All replies to its previous use have arrived long before.
    static let markCount = 120

    let target: IPAddress
    /// The MAC address of the sender, to which the replies go.
    let senderMAC: HardwareAddress

    static func etherType(_ target: IPAddress) -> UInt16 { UInt16(target.isIPv4 ? ETH_P_ARP : ETH_P_IPV6) }

    /// The broadcast address for IPv4, or the target's solicited-node multicast address for IPv6 (RFC 2464).
    var destination: HardwareAddress {
        target.isIPv4 ? [UInt8](repeating: 0xff, count: 6) : [0x33, 0x33, 0xff] + target.networkBytes.suffix(3)
    }

    func packet(_ mark: Int) -> [UInt8] {
        let source = source(mark).networkBytes
        if target.isIPv4 {
            let head: [UInt8] = [0, 1, 8, 0, 6, 4, 0, 1]
            return head + senderMAC + source + [UInt8](repeating: 0, count: 6) + target.networkBytes
        }
        let group: [UInt8] = [0xff, 2] + [UInt8](repeating: 0, count: 9) + [1, 0xff] + target.networkBytes.suffix(3)
        let sourceLinkLayerAddress: [UInt8] = [1, 1]
        let rest: [UInt8] = [0, 0, 0, 0] + target.networkBytes + sourceLinkLayerAddress + senderMAC
        let length = UInt8(4 + rest.count)
        let checksum = NeighbourPacket.internetChecksum(
            source + group + [0, 0, 0, length, 0, 0, 0, 58] + [135, 0, 0, 0] + rest)
        let solicitation: [UInt8] = [135, 0, UInt8(checksum >> 8), UInt8(truncatingIfNeeded: checksum)] + rest
        return [0x60, 0, 0, 0, 0, length, 58, 255] + source + group + solicitation
    }

    /// Returns the MAC address and the mark in a reply, or nil if the packet is not a reply to one of these queries.
    func parseReply(_ packet: [UInt8]) -> (HardwareAddress, mark: Int)? {
        if target.isIPv4 {
            guard packet.count >= 28, packet[7] == 2, Array(packet[14..<18]) == target.networkBytes,
                let mark = mark(Array(packet[24..<28]))
            else { return nil }
            return (Array(packet[8..<14]), mark)
        }
        // Accept only a neighbour advertisement that has a target link-layer address option.
        guard packet.count >= 72, packet[6] == 58, packet[40] == 136, Array(packet[48..<64]) == target.networkBytes,
            packet[64] == 2, let mark = mark(Array(packet[24..<40]))
        else { return nil }
        return (Array(packet[66..<72]), mark)
    }

    /// Returns the unused source address that encodes `mark`: from 10.77.0.110 upwards for IPv4, or link-local for
    /// IPv6.
    private func source(_ mark: Int) -> IPAddress {
        target.isIPv4
            ? IPAddress(v4: target.v4 & 0xffff_ff00 | UInt32(110 + mark))
            : IPAddress(high: 0xfe80_0000_0000_0000, low: UInt64(0x7700_0000 + mark))
    }

    private func mark(_ source: [UInt8]) -> Int? {
        (0..<Self.markCount).first { self.source($0).networkBytes == source }
    }
}
