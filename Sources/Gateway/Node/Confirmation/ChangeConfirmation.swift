import Model
import Posix
import Raft

/// The message with which nodes find out whether a change is in force on each other.
package enum ChangeConfirmation: Equatable, Sendable {
    /// Asks for a reply once the receiver serves all changes up to this index.
    case request(LogIndex)
    /// The sender serves all changes up to this index.
    case reply(LogIndex)

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(PeerMessageKind.changeConfirmation.rawValue)
        switch self {
        case .request(let index), .reply(let index):
            writer.write(self == .reply(index))
            writer.write(index)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(PeerMessageKind.changeConfirmation.rawValue)
        let (isReply, index) = (try reader.readBool("is a reply"), try reader.readLogIndex())
        self = isReply ? .reply(index) : .request(index)
    }
}
