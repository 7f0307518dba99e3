import Model
import Posix
import TLS
import VirtualIPModel

/// A peer message with which nodes share the key that encrypts secrets. It is sent only over encrypted connections.
package enum EncryptionKeyMessage: Sendable {
    /// Asks a peer to send the secret-encryption key with this ID, if it has that key.
    case request(UInt64)
    case reply(SealingKey)

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(PeerMessageKind.encryptionKey.rawValue)
        switch self {
        case .request(let id):
            writer.write(UInt8(1))
            writer.write(id)
        case .reply(let key):
            writer.write(UInt8(2))
            writer.write(bytes: key.bytes)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(BinaryDecodingError) {
        var reader = BinaryReader(bytes)
        try reader.expectVersion(PeerMessageKind.encryptionKey.rawValue)
        switch try reader.read(UInt8.self) {
        case 1: self = .request(try reader.read())
        case 2:
            guard let key = SealingKey(bytes: try reader.readBytes("key", limit: SealingKey.byteCount)) else {
                throw .invalid(label: "key", offset: 2)
            }
            self = .reply(key)
        case _: throw .invalid(label: "message kind", offset: 1)
        }
        try reader.finish()
    }
}
