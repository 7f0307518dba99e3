import COpenSSL

/// An X25519 key pair. OpenSSL erases the private key when this is released.
public final class EphemeralKeyPair: @unchecked Sendable {
    public static let publicKeyBytes = 32

    private let key: OpaquePointer
    public let publicKey: [UInt8]

    /// Returns nil if OpenSSL has no X25519, as in FIPS mode.
    public init?() {
        defer { ERR_clear_error() }
        guard let key = gw_generate_exchange_key() else { return nil }
        var (bytes, count): ([UInt8], Int) = (.init(repeating: 0, count: Self.publicKeyBytes), Self.publicKeyBytes)
        EVP_PKEY_get_raw_public_key(key, &bytes, &count)
        (self.key, publicKey) = (key, bytes)
    }

    deinit { EVP_PKEY_free(key) }

    /// Passes the key that this pair shares with the owner of `peerKey` to `body`, and then erases it. Returns nil if
    /// `peerKey` is invalid.
    public func withSharedKey<Result>(with peerKey: [UInt8], _ body: (SealingKey) -> Result?) -> Result? {
        var shared = [UInt8](repeating: 0, count: SealingKey.byteCount)
        defer {
            OPENSSL_cleanse(&shared, SealingKey.byteCount)
            ERR_clear_error()
        }
        guard gw_derive_shared_key(key, peerKey, peerKey.count, &shared) == 1 else { return nil }
        return SealingKey(bytes: shared).flatMap(body)
    }
}
