import COpenSSL

/// Computes the SHA-256 digest of data that arrives in parts.
public struct SHA256Hasher: Sendable {
    private var context = SHA256_CTX()

    public init() { gw_sha256_start(&context) }

    public mutating func update(_ bytes: UnsafeRawBufferPointer) {
        gw_sha256_update(&context, bytes.baseAddress, bytes.count)
    }

    public consuming func finish() -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: SecretDigest.byteCount)
        gw_sha256_finish(&context, &digest)
        return digest
    }
}
