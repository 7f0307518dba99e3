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
    private static let shortestLimit = 1280

    let destination: IPAddress
    /// The packet without any link-layer padding.
    private let bytes: ArraySlice<UInt8>
    private let version: PacketRelayBuffer.IPVersion
    /// The byte range of the source and destination addresses in the IP header.
    private let addresses: Range<Int>
    private let segment: Int
    private let payload: Int

    /// Returns nil unless the packet is a well-formed, unfragmented TCP packet.
    init?(_ packet: PacketRelayBuffer.Packet) {
        let bytes = packet.bytes
        func number(_ place: Int) -> Int { Int(bytes[place]) << 8 | Int(bytes[place + 1]) }
        let total: Int
        let target: Range<Int>
        switch packet.version {
        case .four:
            guard bytes.count >= 20 else { return nil }
            segment = Int(bytes[0] & 0xf) * 4
            total = number(2)
            let isFragment = number(6) & 0x3fff != 0
            guard bytes[9] == Self.tcp, !isFragment, segment >= 20 else { return nil }
            (addresses, target) = (12..<20, 16..<20)
        case .six:
            guard bytes.count >= 40, bytes[6] == Self.tcp else { return nil }
            segment = 40
            total = 40 + number(4)
            (addresses, target) = (8..<40, 24..<40)
        }
        guard total <= bytes.count, segment + 20 <= total else { return nil }
        payload = segment + Int(bytes[segment + 12] >> 4) * 4
        guard payload >= segment + 20, payload <= total,
            let destination = IPAddress(networkBytes: bytes[target])
        else { return nil }
        self.destination = destination
        self.bytes = bytes[..<total]
        version = packet.version
    }

    var asksForConnection: Bool { bytes[segment + 13] & (Flag.syn | Flag.acknowledgement) == Flag.syn }

    /// Splits the packet into packets of at most `mtu` bytes each, with valid checksums.
    func pieces(ofAtMost limit: Int) -> [[UInt8]] {
        let room = max(limit, Self.shortestLimit) - payload
        if bytes.count - payload <= room { return [piece(payload..<bytes.count)] }
        return stride(from: payload, to: bytes.count, by: room).map { piece($0..<min($0 + room, bytes.count)) }
    }

    private func piece(_ range: Range<Int>) -> [UInt8] {
        var piece = Array(bytes[..<payload] + bytes[range])
        if range.count < bytes.count - payload { adapt(&piece, to: range) }
        let length = piece.count - segment
        let pseudoHeader =
            piece[addresses] + [0, Self.tcp, UInt8(length >> 8 & 0xff), UInt8(truncatingIfNeeded: length)]
        piece.replaceSubrange(segment + 16..<segment + 18, with: [0, 0])
        let padding: [UInt8] = length % 2 == 0 ? [] : [0]
        Self.write(
            NeighbourPacket.internetChecksum(pseudoHeader + piece[segment...] + padding), to: &piece, at: segment + 16)
        return piece
    }

    /// Adjusts the sequence number, length and IPv4 checksum for the part of the payload in `range`. Only the last
    /// packet keeps the FIN and PSH flags.
    private func adapt(_ piece: inout [UInt8], to range: Range<Int>) {
        let sequence = bytes[segment + 4..<segment + 8].reduce(0 as UInt32) { $0 << 8 | UInt32($1) }
        let own = sequence &+ UInt32(range.lowerBound - payload)
        Self.write(UInt16(own >> 16), to: &piece, at: segment + 4)
        Self.write(UInt16(truncatingIfNeeded: own), to: &piece, at: segment + 6)
        if range.upperBound < bytes.count { piece[segment + 13] &= ~(Flag.fin | Flag.push) }
        switch version {
        case .four:
            Self.write(UInt16(truncatingIfNeeded: piece.count), to: &piece, at: 2)
            Self.write(0, to: &piece, at: 10)
            Self.write(NeighbourPacket.internetChecksum(Array(piece[..<segment])), to: &piece, at: 10)
        case .six: Self.write(UInt16(truncatingIfNeeded: piece.count - 40), to: &piece, at: 4)
        }
    }

    private static func write(_ value: UInt16, to bytes: inout [UInt8], at place: Int) {
        bytes[place] = UInt8(value >> 8)
        bytes[place + 1] = UInt8(truncatingIfNeeded: value)
    }
}
