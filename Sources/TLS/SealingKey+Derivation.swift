import COpenSSL

extension SealingKey {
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

extension SealingKey: CustomStringConvertible {
    /// The key's ID, so that printing a value that contains a key does not reveal it.
    public var description: String { Self.name(of: id) }

    /// Returns a key ID as operators see it.
    public static func name(of id: UInt64) -> String { String(id, radix: 16) }
}
