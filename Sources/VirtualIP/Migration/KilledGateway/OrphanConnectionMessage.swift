import Posix
import Raft

/// A UDP message between a killed gateway's guard and the next holder of its addresses. The holder requests chunks of
/// the encoded `OrphanConnectionList` until it has all of them.
///
/// Like an `VirtualIPReleaseNotice`, the message is signed with the killed gateway's key.
package struct OrphanConnectionMessage: Equatable, Sendable {
    package enum Content: Equatable, Sendable {
        /// The node `holder`, which leads in `term` and now holds the virtual addresses, requests up to `count` chunks
        /// of the killed gateway's connection list from byte `offset` on.
        case request(holder: NodeID, term: Term, offset: UInt32, count: UInt32)
        /// The chunk at byte `offset` of a killed gateway's encoded connection list, which is `total` bytes long.
        case chunk(offset: UInt32, total: UInt32, [UInt8])
        /// The node `holder`, which took over the virtual addresses, has received and restored the killed gateway's
        /// connections.
        case acknowledgement(holder: NodeID)
    }

    /// The payload size of one chunk, which is small enough to avoid IP fragmentation on any link.
    package static let chunkBytes = 1200
    package static let chunksPerRequest: UInt32 = 64
    package static let maxDatagramBytes = chunkBytes + 128
    private static let format: UInt8 = 0xb1

    /// The node whose gateway process was killed, and whose client connections are being handed over.
    package var node: NodeID
    package var term: Term
    package var content: Content

    package init(node: NodeID, term: Term, _ content: Content) {
        self.node = node
        self.term = term
        self.content = content
    }

    package func encoded(key: ReleaseNoticeSigningKey) -> [UInt8] {
        var writer = BinaryWriter(reserving: Self.maxDatagramBytes)
        writer.write(Self.format)
        writer.write(node.number)
        writer.write(term.number)
        switch content {
        case .request(let holder, let term, let offset, let count):
            writer.write(UInt8(1))
            writer.write(holder.number)
            writer.write(term.number)
            writer.write(offset)
            writer.write(count)
        case .chunk(let offset, let total, let bytes):
            writer.write(UInt8(2))
            writer.write(offset)
            writer.write(total)
            writer.write(bytes: bytes)
        case .acknowledgement(let holder):
            writer.write(UInt8(3))
            writer.write(holder.number)
        }
        return writer.signed(with: key)
    }

    /// Decodes a message. Returns nil unless it is well-formed and signed with the key of the node that it names.
    package init?(_ bytes: [UInt8], key: (NodeID) -> ReleaseNoticeSigningKey?) {
        var reader = BinaryReader(bytes)
        do throws(BinaryDecodingError) {
            try reader.expectVersion(Self.format)
            node = NodeID(try reader.read())
            term = Term(try reader.read())
            switch try reader.read(UInt8.self) {
            case 1:
                content = .request(
                    holder: NodeID(try reader.read()), term: Term(try reader.read()), offset: try reader.read(),
                    count: try reader.read())
            case 2:
                content = .chunk(
                    offset: try reader.read(), total: try reader.read(),
                    try reader.readBytes("part", limit: Self.chunkBytes))
            case 3: content = .acknowledgement(holder: NodeID(try reader.read()))
            case _: return nil
            }
            guard try reader.verifySignature(of: bytes, key: key(node)) else { return nil }
        } catch { return nil }
    }
}
