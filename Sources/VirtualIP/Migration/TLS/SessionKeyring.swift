import Posix
import Synchronization
import TLS

/// The key pairs for which other nodes seal the keys of TLS sessions. A move leaves copies of its messages in freed
/// memory on both nodes, which are useless once the pair has been replaced twice.
package final class SessionKeyring: Sendable {
    package static let rotationInterval = Nanoseconds.seconds(5)

    private let pairs = Lock((newestFirst: [EphemeralKeyPair](), rotateAt: Instant.zero))

    package init() {}

    /// Replaces the key pair if that is due. The previous one stays for the peers that have not heard of this yet.
    package func publicKey(at now: Instant) -> [UInt8]? {
        pairs.withLock { pairs in
            if now >= pairs.rotateAt, let pair = EphemeralKeyPair() {
                pairs = ([pair] + pairs.newestFirst.prefix(1), now + Self.rotationInterval)
            }
            return pairs.newestFirst.first?.publicKey
        }
    }

    fileprivate var all: [EphemeralKeyPair] { pairs.withLock { $0.newestFirst } }
}

/// The keys of several TLS sessions, encrypted for one node's `SessionKeyring`.
struct SealedSessionKeys: BinaryCodable {
    private static let purpose = "TLS sessions"

    private let senderKey: [UInt8]
    private let secret: SealedSecret

    /// Returns nil if `publicKey` is invalid.
    init?(_ keys: [MigratedTLSSession.Keys], for publicKey: [UInt8]) {
        var plaintext = Self.encode(keys)
        defer { plaintext.erase() }
        guard let pair = EphemeralKeyPair(),
            let secret = pair.withSharedKey(with: publicKey, { try? $0.seal(plaintext, for: Self.purpose) })
        else { return nil }
        (senderKey, self.secret) = (pair.publicKey, secret)
    }

    private static func encode(_ keys: [MigratedTLSSession.Keys]) -> [UInt8] {
        // The buffer must not grow, because that would leave a copy in freed memory.
        var writer = BinaryWriter(reserving: keys.reduce(0) { $0 + $1.encodedSize })
        for key in keys { writer.write(key) }
        return writer.bytes
    }

    /// Returns nil unless these are `count` keys for one of the keyring's pairs.
    func open(_ count: Int, with keyring: SessionKeyring) -> [MigratedTLSSession.Keys]? {
        for pair in keyring.all {
            guard var plaintext = pair.withSharedKey(with: senderKey, { $0.open(secret, for: Self.purpose) }) else {
                continue
            }
            defer { plaintext.erase() }
            return try? Self.decode(count, from: plaintext)
        }
        return nil
    }

    private static func decode(_ count: Int, from bytes: [UInt8]) throws -> [MigratedTLSSession.Keys] {
        var reader = BinaryReader(bytes)
        let keys = try (0..<count).map { _ in try reader.read(MigratedTLSSession.Keys.self) }
        try reader.finish()
        return keys
    }

    func write(to writer: inout BinaryWriter) {
        writer.write(bytes: senderKey)
        writer.write(secret.keyID)
        writer.write(bytes: secret.bytes)
    }

    init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        senderKey = try reader.readBytes("public key", limit: EphemeralKeyPair.publicKeyBytes)
        secret = SealedSecret(
            keyID: try reader.read(), bytes: try reader.readBytes("sealed keys", limit: TunnelOfferChunk.maxTotalBytes))
    }
}
