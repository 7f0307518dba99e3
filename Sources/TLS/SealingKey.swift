import COpenSSL

/// An AES-256-GCM key that encrypts and authenticates secrets that are stored where others can read them.
public struct SealingKey: Hashable, Sendable {
    public static let byteCount = 32
    private static let nonceBytes = 12
    private static let tagBytes = 16

    public let bytes: [UInt8]
    /// Identifies the key without revealing it. The ID is derived from the key's SHA-256 digest.
    public let id: UInt64

    public init?(bytes: [UInt8]) {
        guard bytes.count == Self.byteCount else { return nil }
        self.bytes = bytes
        id = bytes.withUnsafeBytes { SecretDigest(of: $0).words.first }
    }

    public static func random() -> SealingKey { SealingKey(bytes: randomBytes(byteCount))! }

    public static func randomBytes(_ count: Int) -> [UInt8] {
        var generator = SystemRandomNumberGenerator()
        return (0..<count).map { _ in UInt8.random(in: 0...255, using: &generator) }
    }

    /// Encrypts a secret.
    ///
    /// - Parameter purpose: Authenticated as associated data. Decryption requires the same value, so one secret cannot
    ///   be substituted for another.
    public func seal(_ secret: [UInt8], for purpose: String) throws(TLSError) -> SealedSecret {
        let nonce = Self.randomBytes(Self.nonceBytes)
        var tag = [UInt8](repeating: 0, count: Self.tagBytes)
        guard let ciphertext = crypt(secret, nonce, purpose, tag: &tag, encrypts: true) else {
            throw .fromErrorQueue("cannot encrypt a secret")
        }
        return SealedSecret(keyID: id, bytes: nonce + tag + ciphertext)
    }

    /// Decrypts a secret. Returns nil if it was sealed with another key or for another purpose, or was tampered with.
    public func open(_ sealed: SealedSecret, for purpose: String) -> [UInt8]? {
        let (nonce, rest) = (sealed.bytes.prefix(Self.nonceBytes), sealed.bytes.dropFirst(Self.nonceBytes))
        guard sealed.keyID == id, rest.count > Self.tagBytes else { return nil }
        var tag = Array(rest.prefix(Self.tagBytes))
        defer { ERR_clear_error() }
        return crypt(Array(rest.dropFirst(Self.tagBytes)), Array(nonce), purpose, tag: &tag, encrypts: false)
    }

    private func crypt(
        _ input: [UInt8], _ nonce: [UInt8], _ purpose: String, tag: inout [UInt8], encrypts: Bool
    ) -> [UInt8]? {
        guard let context = EVP_CIPHER_CTX_new() else { return nil }
        defer { EVP_CIPHER_CTX_free(context) }
        let associatedData = Array(purpose.utf8)
        var output = [UInt8](repeating: 0, count: input.count)
        var (count, rest): (Int32, [UInt8]) = (0, [UInt8](repeating: 0, count: Self.tagBytes))
        guard EVP_CipherInit_ex(context, EVP_aes_256_gcm(), nil, bytes, nonce, encrypts ? 1 : 0) == 1,
            EVP_CipherUpdate(context, nil, &count, associatedData, Int32(associatedData.count)) == 1,
            EVP_CipherUpdate(context, &output, &count, input, Int32(input.count)) == 1,
            encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, Int32(tag.count), &tag) == 1,
            EVP_CipherFinal_ex(context, &rest, &count) == 1,
            !encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, Int32(tag.count), &tag) == 1
        else { return nil }
        return output
    }

    /// Derives a key from a passphrase with scrypt (N = 2^15, r = 8, p = 3), which takes 32 MiB and a noticeable time.
    /// The parameters are part of the backup format.
    public init(passphrase: String, salt: [UInt8]) throws(TLSError) {
        var bytes = [UInt8](repeating: 0, count: Self.byteCount)
        let (cost, blockSize, parallelism, maxMemory): (UInt64, UInt64, UInt64, UInt64) = (1 << 15, 8, 3, 64 << 20)
        let result = EVP_PBE_scrypt(
            passphrase, passphrase.utf8.count, salt, salt.count, cost, blockSize, parallelism, maxMemory, &bytes,
            Self.byteCount)
        guard result == 1, let key = SealingKey(bytes: bytes) else {
            throw .fromErrorQueue("cannot derive a key from the passphrase")
        }
        self = key
    }

    /// Derives an independent key for `purpose` with HMAC-SHA-256. Returns nil if OpenSSL runs out of memory.
    public func derived(for purpose: String) -> SealingKey? {
        var output = [UInt8](repeating: 0, count: Self.byteCount)
        let message = Array(purpose.utf8)
        let result = output.withUnsafeMutableBufferPointer { output in
            EVP_Q_mac(
                nil, "HMAC", nil, "SHA256", nil, bytes, bytes.count, message, message.count, output.baseAddress,
                output.count, nil)
        }
        return result == nil ? nil : SealingKey(bytes: output)
    }
}

/// A secret encrypted with a `SealingKey`.
public struct SealedSecret: Hashable, Sendable {
    public let keyID: UInt64
    public let bytes: [UInt8]

    public init(keyID: UInt64, bytes: [UInt8]) {
        self.keyID = keyID
        self.bytes = bytes
    }
}

extension SealingKey: CustomStringConvertible {
    /// The key's ID, so that printing a value that contains a key does not reveal it.
    public var description: String { Self.name(of: id) }

    /// Returns a key ID as operators see it.
    public static func name(of id: UInt64) -> String { String(id, radix: 16) }
}
