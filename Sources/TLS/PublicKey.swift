import COpenSSL

/// A public key as a DER-encoded SubjectPublicKeyInfo (RFC 5280, section 4.1.2.7).
public struct PublicKey: Equatable, Sendable {
    public static let maxBytes = 1024

    public let der: [UInt8]

    /// The bytes are not checked until a certificate is issued for them.
    public init(der: [UInt8]) { self.der = der }

    fileprivate init(encoding key: OpaquePointer?) {
        var encoded = [UInt8](repeating: 0, count: Int(max(0, i2d_PUBKEY(key, nil))))
        encoded.withUnsafeMutableBufferPointer { encoded in
            var start = encoded.baseAddress
            if !encoded.isEmpty { _ = i2d_PUBKEY(key, &start) }
        }
        der = encoded
    }

    public var hash: PublicKeyHash {
        var hasher = SHA256Hasher()
        der.withUnsafeBytes { hasher.update($0) }
        return PublicKeyHash(bytes: hasher.finish())!
    }

    /// Whether the bytes are a key, in the encoding that a certificate for it would have.
    public var isValid: Bool { parsed().map { $0.publicKey == self } ?? false }

    /// Returns an OpenSSL key that has only the public half.
    func parsed() -> PrivateKey? {
        defer { ERR_clear_error() }
        return der.withUnsafeBufferPointer { bytes in
            var start = bytes.baseAddress
            return bytes.isEmpty ? nil : d2i_PUBKEY(nil, &start, bytes.count).map(PrivateKey.init(owning:))
        }
    }
}

/// The SHA-256 digest of a `PublicKey`. Its text form is hexadecimal.
public struct PublicKeyHash: Hashable, Sendable, CustomStringConvertible {
    public static let byteCount = SecretDigest.byteCount

    public let bytes: [UInt8]

    public init?(bytes: [UInt8]) {
        guard bytes.count == Self.byteCount else { return nil }
        self.bytes = bytes
    }

    public init?(_ text: some StringProtocol) {
        let digits = text.compactMap(\.hexDigitValue)
        guard digits.count == text.count, digits.count == 2 * Self.byteCount else { return nil }
        bytes = stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
    }

    public var description: String { bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }
}

extension PrivateKey {
    public var publicKey: PublicKey { PublicKey(encoding: raw) }
}

extension Certificate {
    public var publicKey: PublicKey { PublicKey(encoding: X509_get0_pubkey(raw)) }
}
