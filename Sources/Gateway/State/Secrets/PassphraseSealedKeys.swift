import HTTP
import Model
import TLS

/// The cluster's encryption keys in a backup, sealed with a key that is derived from a passphrase.
package struct PassphraseSealedKeys: Equatable, Sendable {
    /// The allowed length of a passphrase in characters.
    package static let passphraseLength = 12...1024
    /// The maximum number of keys, which keeps the backup's header within the size that all releases read.
    private static let maxKeys = 32
    private static let saltBytes = 16
    private static let scheme = "scrypt-aes256gcm"
    private static let purpose = "backup keys"

    private let salt: [UInt8]
    private let sealed: [UInt8]

    package init(_ keys: [SealingKey], passphrase: String) throws(TLSError) {
        guard keys.count <= Self.maxKeys else { throw TLSError("more than \(Self.maxKeys) encryption keys are in use") }
        salt = SealingKey.randomBytes(Self.saltBytes)
        sealed = try SealingKey(passphrase: passphrase, salt: salt).seal(keys.flatMap(\.bytes), for: Self.purpose).bytes
    }

    /// Decrypts the keys. Returns nil if the passphrase is wrong.
    package func open(passphrase: String) throws(TLSError) -> [SealingKey]? {
        let key = try SealingKey(passphrase: passphrase, salt: salt)
        return key.open(SealedSecret(keyID: key.id, bytes: sealed), for: Self.purpose).map { bytes in
            stride(from: 0, to: bytes.count, by: SealingKey.byteCount).compactMap {
                SealingKey(bytes: Array(bytes[$0...].prefix(SealingKey.byteCount)))
            }
        }
    }

    var text: String { "\(Self.scheme) \(Base64.standard.encode(salt)) \(Base64.standard.encode(sealed))" }

    init?(text: String) {
        let words = text.split(separator: " ")
        guard words.count == 3, words[0] == Self.scheme, let salt = Base64.standard.decode(Array(words[1].utf8)),
            let sealed = Base64.standard.decode(Array(words[2].utf8))
        else { return nil }
        self.salt = salt
        self.sealed = sealed
    }
}
