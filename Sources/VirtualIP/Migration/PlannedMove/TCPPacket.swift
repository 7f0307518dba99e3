import Posix

/// An unfragmented IP packet whose TCP segment directly follows the IP header.
///
/// A captured packet may exceed the MTU, because the kernel coalesces segments (GSO, GRO). It may also lack valid
/// checksums if it only travelled between virtual machines.
struct TCPPacket {
    private enum Flag {
        static let fin: UInt8 = 0x01
        static let push: UInt8 = 0x08
        static let acknowledgement: UInt8 = 0x10
        static let syn: UInt8 = 0x02
    }

    private static let tcp: UInt8 = 6
    /// The smallest MTU that IPv6 allows (RFC 8200, section 5).
    private static let minMTU = 1280

    let destination: IPAddress
    /// The packet without any link-layer padding.
    private let bytes: ArraySlice<UInt8>
    private let version: HandoverPacketRelayBuffer.IPVersion
    /// The byte range of the source and destination addresses in the IP header.
    private let addressRange: Range<Int>
    private let tcpOffset: Int
    private let payloadOffset: Int

    /// Returns nil unless the packet is a well-formed, unfragmented TCP packet.
    init?(_ packet: HandoverPacketRelayBuffer.Packet) {
        let bytes = packet.bytes
        func readUInt16(_ offset: Int) -> Int { Int(bytes[offset]) << 8 | Int(bytes[offset + 1]) }
        let total: Int
        let target: Range<Int>
        switch packet.version {
        case .ipv4:
            guard bytes.count >= 20 else { return nil }
            tcpOffset = Int(bytes[0] & 0xf) * 4
            total = readUInt16(2)
            let isFragment = readUInt16(6) & 0x3fff != 0
            guard bytes[9] == Self.tcp, !isFragment, tcpOffset >= 20 else { return nil }
            (addressRange, target) = (12..<20, 16..<20)
        case .ipv6:
            guard bytes.count >= 40, bytes[6] == Self.tcp else { return nil }
            tcpOffset = 40
            total = 40 + readUInt16(4)
            (addressRange, target) = (8..<40, 24..<40)
        }
        guard total <= bytes.count, tcpOffset + 20 <= total else { return nil }
        payloadOffset = tcpOffset + Int(bytes[tcpOffset + 12] >> 4) * 4
        guard payloadOffset >= tcpOffset + 20, payloadOffset <= total,
            let destination = IPAddress(networkBytes: bytes[target])
        else { return nil }
        self.destination = destination
        self.bytes = bytes[..<total]
        version = packet.version
    }

    var destinationPort: UInt16 { UInt16(bytes[tcpOffset + 2]) << 8 | UInt16(bytes[tcpOffset + 3]) }

    /// The connection as its receiver names it.
    var flow: TCPFlow? {
        let source = IPAddress(networkBytes: bytes[addressRange].prefix(addressRange.count / 2))
        let port = UInt16(bytes[tcpOffset]) << 8 | UInt16(bytes[tcpOffset + 1])
        return source.map {
            TCPFlow(
                local: SocketAddress(ip: destination, port: destinationPort), peer: SocketAddress(ip: $0, port: port))
        }
    }

    var isSYN: Bool { bytes[tcpOffset + 13] & (Flag.syn | Flag.acknowledgement) == Flag.syn }

    /// Splits the packet into packets of at most `mtu` bytes each, with valid checksums.
    func resegment(toFit mtu: Int) -> [[UInt8]] {
        let maxPayload = max(mtu, Self.minMTU) - payloadOffset
        if bytes.count - payloadOffset <= maxPayload { return [makePacket(payloadOffset..<bytes.count)] }
        return stride(from: payloadOffset, to: bytes.count, by: maxPayload).map {
            makePacket($0..<min($0 + maxPayload, bytes.count))
        }
    }

    private func makePacket(_ range: Range<Int>) -> [UInt8] {
        var packet = Array(bytes[..<payloadOffset] + bytes[range])
        if range.count < bytes.count - payloadOffset { adjustHeaders(&packet, to: range) }
        let length = packet.count - tcpOffset
        let pseudoHeader =
            packet[addressRange] + [0, Self.tcp, UInt8(length >> 8 & 0xff), UInt8(truncatingIfNeeded: length)]
        packet.replaceSubrange(tcpOffset + 16..<tcpOffset + 18, with: [0, 0])
        let padding: [UInt8] = length % 2 == 0 ? [] : [0]
        Self.write(
            NeighbourPacket.internetChecksum(pseudoHeader + packet[tcpOffset...] + padding), to: &packet,
            at: tcpOffset + 16)
        return packet
    }

    /// Adjusts the sequence number, length and IPv4 checksum for the part of the payload in `range`. Only the last
    /// packet keeps the FIN and PSH flags.
    private func adjustHeaders(_ packet: inout [UInt8], to range: Range<Int>) {
        let sequence = bytes[tcpOffset + 4..<tcpOffset + 8].reduce(0 as UInt32) { $0 << 8 | UInt32($1) }
        let newSequence = sequence &+ UInt32(range.lowerBound - payloadOffset)
        Self.write(UInt16(newSequence >> 16), to: &packet, at: tcpOffset + 4)
        Self.write(UInt16(truncatingIfNeeded: newSequence), to: &packet, at: tcpOffset + 6)
        if range.upperBound < bytes.count { packet[tcpOffset + 13] &= ~(Flag.fin | Flag.push) }
        switch version {
        case .ipv4:
            Self.write(UInt16(truncatingIfNeeded: packet.count), to: &packet, at: 2)
            Self.write(0, to: &packet, at: 10)
            Self.write(NeighbourPacket.internetChecksum(Array(packet[..<tcpOffset])), to: &packet, at: 10)
        case .ipv6: Self.write(UInt16(truncatingIfNeeded: packet.count - 40), to: &packet, at: 4)
        }
    }

    private static func write(_ value: UInt16, to bytes: inout [UInt8], at offset: Int) {
        bytes[offset] = UInt8(value >> 8)
        bytes[offset + 1] = UInt8(truncatingIfNeeded: value)
    }
}
