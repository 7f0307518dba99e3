import COpenSSL
import TLS

/// The reason why no JWT verification key could be fetched or parsed.
package struct JWTVerificationKeyError: Error, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// A key that verifies JWT signatures. The key's type, not the token's `alg`, decides which algorithms it supports, so
/// a public key can never be used as an HMAC secret.
package final class JWTVerificationKey: @unchecked Sendable {
    private enum Material {
        case rsa(OpaquePointer)
        case curve(OpaquePointer, halfBytes: Int)
        case edwards(OpaquePointer)
        case secret([UInt8])
    }

    /// The minimum key sizes come from RFC 7518, sections 3.2 (HMAC) and 3.3 (RSA).
    private static let minSecretBytes = 32
    private static let minRSABits = 2048

    /// The key ID (`kid`).
    let id: String?
    /// The only algorithm that the key may be used with, or nil if its JWK has no `alg`.
    let algorithm: JWTAlgorithm?
    private let material: Material
    /// The DER-encoded public key, or nil for an HMAC secret.
    let publicKey: [UInt8]?
    /// A digest of the key material, for comparing keys.
    let digest: SecretDigest

    private init(_ material: Material, id: String?, algorithm: JWTAlgorithm?, _ bytes: [UInt8]) {
        self.material = material
        self.id = id
        self.algorithm = algorithm
        if case .secret = material { publicKey = nil } else { publicKey = bytes }
        digest = bytes.withUnsafeBytes { SecretDigest(of: $0) }
    }

    deinit {
        switch material {
        case .rsa(let key), .curve(let key, _), .edwards(let key): EVP_PKEY_free(key)
        case .secret: break
        }
    }

    convenience init(secret: [UInt8], id: String?, algorithm: JWTAlgorithm?) throws(JWTVerificationKeyError) {
        guard secret.count >= Self.minSecretBytes else {
            throw JWTVerificationKeyError("a secret has fewer than \(Self.minSecretBytes) bytes")
        }
        self.init(.secret(secret), id: id, algorithm: algorithm, secret)
    }

    /// Creates a JWT verification key from a public key.
    ///
    /// - Parameter key: A DER-encoded SubjectPublicKeyInfo (RFC 5280 section 4.1.2.7).
    convenience init(publicKey key: [UInt8], id: String?, algorithm: JWTAlgorithm?) throws(JWTVerificationKeyError) {
        let parsed = key.withUnsafeBufferPointer { bytes in
            var start = bytes.baseAddress
            return d2i_PUBKEY(nil, &start, bytes.count)
        }
        ERR_clear_error()
        guard let parsed else { throw JWTVerificationKeyError("a public key is malformed") }
        let material: Material
        do throws(JWTVerificationKeyError) { material = try Self.material(parsed) } catch {
            EVP_PKEY_free(parsed)
            throw error
        }
        // Encode the public key again, so that equal keys compare equal even if they arrived in different encodings.
        self.init(material, id: id, algorithm: algorithm, Self.derEncoding(of: parsed))
    }

    static func derEncoding(of key: OpaquePointer) -> [UInt8] {
        var bytes: UnsafeMutablePointer<UInt8>?
        let count = i2d_PUBKEY(key, &bytes)
        defer { CRYPTO_free(bytes, nil, 0) }
        return Array(UnsafeBufferPointer(start: bytes, count: Int(max(count, 0))))
    }

    private static func material(_ key: OpaquePointer) throws(JWTVerificationKeyError) -> Material {
        switch EVP_PKEY_get_base_id(key) {
        case EVP_PKEY_RSA:
            guard EVP_PKEY_get_bits(key) >= minRSABits else {
                throw JWTVerificationKeyError("an RSA key has fewer than \(minRSABits) bits")
            }
            return .rsa(key)
        case EVP_PKEY_EC:
            var name = [CChar](repeating: 0, count: 64)
            _ = EVP_PKEY_get_group_name(key, &name, name.count, nil)
            switch String(decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self) {
            case "prime256v1": return .curve(key, halfBytes: 32)
            case "secp384r1": return .curve(key, halfBytes: 48)
            case "secp521r1": return .curve(key, halfBytes: 66)
            case _: throw JWTVerificationKeyError("a key uses an unsupported elliptic curve")
            }
        case EVP_PKEY_ED25519, EVP_PKEY_ED448: return .edwards(key)
        case _: throw JWTVerificationKeyError("a key has an unsupported type")
        }
    }

    package func supports(_ algorithm: JWTAlgorithm) -> Bool {
        if let pinned = self.algorithm, pinned != algorithm { return false }
        return switch (material, algorithm.scheme) {
        case (.rsa, .rsa), (.rsa, .rsaPSS), (.edwards, .eddsa), (.secret, .hmac): true
        case (.curve(_, let bytes), .ecdsa(_, let wanted)): bytes == wanted
        case (_, _): false
        }
    }

    func verifies(_ signature: [UInt8], of message: [UInt8], by algorithm: JWTAlgorithm) -> Bool {
        guard supports(algorithm) else { return false }
        // Clear OpenSSL's per-thread error queue, or TLS on this thread would mistake these errors for its own.
        defer { ERR_clear_error() }
        switch (material, algorithm.scheme) {
        case (.rsa(let key), .rsa(let hash)): return Self.verify(signature, message, key, hash.method)
        case (.rsa(let key), .rsaPSS(let hash)): return Self.verify(signature, message, key, hash.method, isPSS: true)
        case (.curve(let key, let bytes), .ecdsa(let hash, _)):
            guard signature.count == 2 * bytes,
                let derSignature = Self.ecdsaSignature(r: Array(signature[..<bytes]), s: Array(signature[bytes...]))
            else { return false }
            return Self.verify(derSignature, message, key, hash.method)
        case (.edwards(let key), .eddsa): return Self.verify(signature, message, key, nil)
        case (.secret(let secret), .hmac(let hash)):
            var expected = [UInt8](repeating: 0, count: Int(EVP_MAX_MD_SIZE))
            var count: UInt32 = 0
            guard HMAC(hash.method, secret, Int32(secret.count), message, message.count, &expected, &count) != nil
            else {
                return false
            }
            return signature.count == Int(count) && CRYPTO_memcmp(expected, signature, signature.count) == 0
        case (_, _): return false
        }
    }

    /// Encodes the two integers of a JWS signature (RFC 7518 section 3.4) in DER, which OpenSSL expects.
    private static func ecdsaSignature(r: [UInt8], s: [UInt8]) -> [UInt8]? {
        guard let signature = ECDSA_SIG_new() else { return nil }
        defer { ECDSA_SIG_free(signature) }
        let (r, s) = (BN_bin2bn(r, Int32(r.count), nil), BN_bin2bn(s, Int32(s.count), nil))
        // The signature takes ownership of both numbers only on success. The call fails if either is nil.
        guard ECDSA_SIG_set0(signature, r, s) == 1 else {
            BN_free(r)
            BN_free(s)
            return nil
        }
        var bytes: UnsafeMutablePointer<UInt8>?
        let count = i2d_ECDSA_SIG(signature, &bytes)
        defer { CRYPTO_free(bytes, nil, 0) }
        return count > 0 ? Array(UnsafeBufferPointer(start: bytes, count: Int(count))) : nil
    }

    private static func verify(
        _ signature: [UInt8], _ message: [UInt8], _ key: OpaquePointer, _ hash: OpaquePointer?, isPSS: Bool = false
    ) -> Bool {
        guard let context = EVP_MD_CTX_new() else { return false }
        defer { EVP_MD_CTX_free(context) }
        var keyContext: OpaquePointer?
        guard EVP_DigestVerifyInit(context, &keyContext, hash, nil, key) == 1 else { return false }
        if isPSS {
            guard EVP_PKEY_CTX_set_rsa_padding(keyContext, RSA_PKCS1_PSS_PADDING) == 1,
                EVP_PKEY_CTX_set_rsa_pss_saltlen(keyContext, RSA_PSS_SALTLEN_DIGEST) == 1
            else { return false }
        }
        return EVP_DigestVerify(context, signature, signature.count, message, message.count) == 1
    }
}
