import COpenSSL

/// The components of a public key, as a JWK lists them (RFC 7518 section 6, RFC 8037 section 2).
enum PublicKeyParameters {
    /// An RSA key. Both numbers are unsigned and big-endian.
    case rsa(modulus: [UInt8], exponent: [UInt8])
    /// A point on a NIST curve such as `P-256`.
    case ellipticCurve(String, x: [UInt8], y: [UInt8])
    /// An `Ed25519` or `Ed448` key.
    case edwards(String, key: [UInt8])

    /// Returns the key as a DER-encoded SubjectPublicKeyInfo, or nil if OpenSSL rejects it, for example because the
    /// point is not on the curve.
    func derEncoding() -> [UInt8]? {
        defer { ERR_clear_error() }
        guard let builder = OSSL_PARAM_BLD_new() else { return nil }
        defer { OSSL_PARAM_BLD_free(builder) }
        // OpenSSL's parameter builder stores pointers, not copies, so every name and value must stay alive until
        // `encodeKey` has returned.
        switch self {
        case .rsa(let modulus, let exponent):
            let n = BN_bin2bn(modulus, Int32(clamping: modulus.count), nil)
            defer { BN_free(n) }
            let e = BN_bin2bn(exponent, Int32(clamping: exponent.count), nil)
            defer { BN_free(e) }
            guard n != nil, e != nil, OSSL_PARAM_BLD_push_BN(builder, Self.name("n"), n) == 1,
                OSSL_PARAM_BLD_push_BN(builder, Self.name("e"), e) == 1
            else { return nil }
            return Self.encodeKey(ofType: "RSA", builder)
        case .ellipticCurve(let curve, let x, let y):
            return curve.withCString { curve in
                guard OSSL_PARAM_BLD_push_utf8_string(builder, Self.name("group"), curve, 0) == 1 else { return nil }
                // The prefix 4 marks an uncompressed point (SEC 1 section 2.3.3).
                return Self.encodeKey(ofType: "EC", builder, point: [4] + x + y)
            }
        case .edwards(let curve, let key): return Self.encodeKey(ofType: curve, builder, point: key)
        }
    }

    /// Returns an OpenSSL parameter name as a C string that outlives the call, which a bridged `String` does not.
    private static func name(_ name: StaticString) -> UnsafePointer<CChar> {
        UnsafeRawPointer(name.utf8Start).assumingMemoryBound(to: CChar.self)
    }

    private static func encodeKey(ofType type: String, _ builder: OpaquePointer, point: [UInt8]) -> [UInt8]? {
        point.withUnsafeBytes { point in
            guard OSSL_PARAM_BLD_push_octet_string(builder, name("pub"), point.baseAddress, point.count) == 1 else {
                return nil
            }
            return encodeKey(ofType: type, builder)
        }
    }

    private static func encodeKey(ofType type: String, _ builder: OpaquePointer) -> [UInt8]? {
        guard let parameters = OSSL_PARAM_BLD_to_param(builder) else { return nil }
        defer { OSSL_PARAM_free(parameters) }
        guard let context = EVP_PKEY_CTX_new_from_name(nil, type, nil) else { return nil }
        defer { EVP_PKEY_CTX_free(context) }
        var key: OpaquePointer?
        defer { EVP_PKEY_free(key) }
        guard EVP_PKEY_fromdata_init(context) == 1,
            EVP_PKEY_fromdata(context, &key, gw_public_key_selection(), parameters) == 1
        else { return nil }
        return key.map(JWTVerificationKey.derEncoding)
    }
}
