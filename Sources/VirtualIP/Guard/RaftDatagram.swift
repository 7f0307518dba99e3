import Posix
import Raft

/// A copy of a Raft message that travels by UDP. Like a `VirtualIPReleaseNotice`, it is signed with the sender's key.
package struct RaftDatagram: Equatable, Sendable {
    private static let format: UInt8 = 0xb3

    package var sender: NodeID
    package var message: RaftMessage

    package init(sender: NodeID, _ message: RaftMessage) { (self.sender, self.message) = (sender, message) }

    package func encoded(key: ReleaseNoticeSigningKey) -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(Self.format)
        writer.write(sender.number)
        writer.write(message)
        return writer.signed(with: key)
    }

    /// Returns nil unless the datagram is well-formed and signed with the key of the node that it names.
    package init?(_ bytes: [UInt8], key: (NodeID) -> ReleaseNoticeSigningKey?) {
        var reader = BinaryReader(bytes)
        do throws(BinaryDecodingError) {
            try reader.expectVersion(Self.format)
            sender = NodeID(try reader.read())
            message = try reader.readMessage()
            guard try reader.verifySignature(of: bytes, key: key(sender)), message.mayBeDatagram else { return nil }
        } catch { return nil }
    }
}
