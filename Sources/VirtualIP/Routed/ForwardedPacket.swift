import Posix
import Raft

/// A client's TCP segment that the former holder of a routed address passes to the new one by UDP. Like a
/// `VirtualIPReleaseNotice`, it is signed with the sender's key.
package struct ForwardedPacket: Equatable, Sendable {
    /// The size to which larger packets are split, so that the datagram needs no IP fragmentation.
    static let maxPacketBytes = 1280
    private static let format: UInt8 = 0xb2

    package var sender: NodeID
    package var packet: HandoverPacketRelayBuffer.Packet

    package init(sender: NodeID, _ packet: HandoverPacketRelayBuffer.Packet) {
        self.sender = sender
        self.packet = packet
    }

    package func encoded(key: ReleaseNoticeSigningKey) -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(Self.format)
        writer.write(sender.number)
        writer.write(bytes: packet.bytes)
        return writer.signed(with: key)
    }

    /// Returns nil unless the datagram is well-formed and signed with the key of the node that it names.
    package init?(_ bytes: [UInt8], key: (NodeID) -> ReleaseNoticeSigningKey?) {
        var reader = BinaryReader(bytes)
        do throws(BinaryDecodingError) {
            try reader.expectVersion(Self.format)
            sender = NodeID(try reader.read())
            let content = try reader.readBytes("packet", limit: Self.maxPacketBytes)
            guard try reader.verifySignature(of: bytes, key: key(sender)),
                let first = content.first, [4, 6].contains(first >> 4)
            else { return nil }
            packet = HandoverPacketRelayBuffer.Packet(content, first >> 4 == 4 ? .ipv4 : .ipv6)
        } catch { return nil }
    }
}
