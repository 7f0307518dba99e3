import COpenSSL
import HTTP

/// The keys that an issuer publishes or an operator provides: a JWK Set (RFC 7517 section 5), a single JWK, public keys
/// or certificates in PEM, or an object that maps key IDs to certificates, as Google has.
///
/// A certificate only supplies its key. Trust comes from where the document was read.
package struct JWTKeyDocument: Sendable {
    /// Whether a key was skipped because of its `key_ops`.
    package private(set) var hasKeyForOtherOperations = false
    private var usable: [JWTVerificationKey] = []
    private var firstError: JWTVerificationKeyError?
    private var hasTooManyKeys = false

    package var keys: JWTVerificationKeySet { JWTVerificationKeySet(usable) }

    /// The reason why a well-formed document cannot verify all of its issuer's tokens.
    package var defect: JWTVerificationKeyError? {
        if usable.isEmpty { return firstError ?? JWTVerificationKeyError("there is no key that can verify signatures") }
        let limit = JWTVerificationKeySet.maxKeys
        return hasTooManyKeys ? JWTVerificationKeyError("only the first \(limit) keys are used") : nil
    }

    /// Skips invalid keys and those of other types or uses, so the result may have no key at all.
    package init(_ text: [UInt8]) throws(JWTVerificationKeyError) {
        if text.first(where: { $0 > 0x20 }) == UInt8(ascii: "-") {
            addKeys(inPEM: text, id: nil)
            // PEM has no empty form, so this is rather a file that is being written.
            if usable.isEmpty, let defect { throw defect }
            return
        }
        let value = if let strict = JSONValue(text) { strict } else { try Self.parseJSON5(text) }
        if case .array(let elements)? = value["keys"] {
            for element in elements { add { document throws(JWTVerificationKeyError) in try document.jwk(element) } }
        } else if value["kty"] != nil {
            add { document throws(JWTVerificationKeyError) in try document.jwk(value) }
        } else if case let members = value.members, !members.isEmpty,
            members.allSatisfy({ $0.value.string?.hasPrefix("-----BEGIN ") == true })
        {
            for member in members { addKeys(inPEM: Array((member.value.string ?? "").utf8), id: member.name) }
        } else {
            throw JWTVerificationKeyError("not a JWK set: it has no `keys` array")
        }
    }

    /// Operators write keys in JSON5, and an issuer's document may have a byte order mark or repeat a name.
    private static func parseJSON5(_ text: [UInt8]) throws(JWTVerificationKeyError) -> JSONValue {
        do throws(JSON5SyntaxError) { return JSONValue(json5: try JSON5Parser.parse(text)) } catch {
            // The parser's message quotes the input, which may contain a secret key.
            throw JWTVerificationKeyError("not a JWK set: invalid JSON at byte \(error.offset)")
        }
    }

    private mutating func add(_ make: (inout Self) throws(JWTVerificationKeyError) -> JWTVerificationKey?) {
        if hasTooManyKeys { return }
        do throws(JWTVerificationKeyError) {
            guard let key = try make(&self) else { return }
            if usable.count == JWTVerificationKeySet.maxKeys { hasTooManyKeys = true } else { usable.append(key) }
        } catch { firstError = firstError ?? error }
    }

    private mutating func addKeys(inPEM text: [UInt8], id: String?) {
        let plain = Self.publicKeys(inPEM: text) { PEM_read_bio_PUBKEY($0, nil, nil, nil) }
        let certified = Self.publicKeys(inPEM: text) { Self.takeKey(of: PEM_read_bio_X509($0, nil, nil, nil)) }
        for key in plain + certified {
            add { _ throws(JWTVerificationKeyError) in try JWTVerificationKey(publicKey: key, id: id, algorithm: nil) }
        }
    }

    /// Returns the DER encoding of each key that `readNext` finds, and of one beyond the limit to show that it was hit.
    private static func publicKeys(inPEM text: [UInt8], _ readNext: (OpaquePointer) -> OpaquePointer?) -> [[UInt8]] {
        text.withUnsafeBytes { text in
            guard let source = BIO_new_mem_buf(text.baseAddress, Int32(text.count)) else { return [] }
            defer {
                BIO_free(source)
                ERR_clear_error()
            }
            var keys: [[UInt8]] = []
            while keys.count <= JWTVerificationKeySet.maxKeys, let key = readNext(source) {
                defer { EVP_PKEY_free(key) }
                keys.append(JWTVerificationKey.derEncoding(of: key))
            }
            return keys
        }
    }

    /// Frees the certificate, and returns its public key, which the caller must free.
    private static func takeKey(of certificate: OpaquePointer?) -> OpaquePointer? {
        guard let certificate else { return nil }
        defer { X509_free(certificate) }
        return X509_get_pubkey(certificate)
    }

    /// Parses a JWK (RFC 7517 section 4). Returns nil if the key is not for signatures or has an unsupported type or
    /// algorithm.
    private mutating func jwk(_ key: JSONValue) throws(JWTVerificationKeyError) -> JWTVerificationKey? {
        if let use = key["use"]?.string, use != "sig" { return nil }
        if case .array(let operations)? = key["key_ops"],
            !operations.contains(where: { $0 == "verify" })
        {
            hasKeyForOtherOperations = true
            return nil
        }
        let (id, algorithm) = (key["kid"]?.string, key["alg"]?.string.flatMap { JWTAlgorithm(rawValue: $0) })
        if algorithm == nil, key["alg"]?.string != nil { return nil }
        if key["kty"]?.string == "oct" {
            return try JWTVerificationKey(secret: try bytes("k", of: key), id: id, algorithm: algorithm)
        }
        let publicKey: [UInt8]?
        if key["n"] == nil, key["x"] == nil, case .array(let chain)? = key["x5c"] {
            publicKey = chain.first?.string.flatMap(Self.decode).flatMap(Self.publicKey(ofCertificate:))
        } else {
            guard let parameters = try parameters(of: key) else { return nil }
            // Go through DER, so that a JWK gets the same checks as a key from PEM or from another node.
            publicKey = parameters.derEncoding()
        }
        guard let publicKey else { throw JWTVerificationKeyError("a public key is malformed") }
        return try JWTVerificationKey(publicKey: publicKey, id: id, algorithm: algorithm)
    }

    private static func publicKey(ofCertificate der: [UInt8]) -> [UInt8]? {
        defer { ERR_clear_error() }
        let certificate = der.withUnsafeBufferPointer { bytes in
            var start = bytes.baseAddress
            return d2i_X509(nil, &start, bytes.count)
        }
        guard let key = takeKey(of: certificate) else { return nil }
        defer { EVP_PKEY_free(key) }
        return JWTVerificationKey.derEncoding(of: key)
    }

    private mutating func parameters(of key: JSONValue) throws(JWTVerificationKeyError) -> PublicKeyParameters? {
        switch key["kty"]?.string {
        case "RSA": return .rsa(modulus: try bytes("n", of: key), exponent: try bytes("e", of: key))
        case "EC":
            let coordinateBytes = ["P-256": 32, "P-384": 48, "P-521": 66]
            guard let curve = key["crv"]?.string, let length = coordinateBytes[curve] else { return nil }
            let (x, y) = (try bytes("x", of: key), try bytes("y", of: key))
            guard x.count == length, y.count == length else {
                throw JWTVerificationKeyError("`x` or `y` of an EC key has the wrong length")
            }
            return .ellipticCurve(curve, x: x, y: y)
        case "OKP":
            guard let curve = key["crv"]?.string, curve == "Ed25519" || curve == "Ed448" else { return nil }
            return .edwards(curve, key: try bytes("x", of: key))
        case _: return nil
        }
    }

    private mutating func bytes(_ name: String, of key: JSONValue) throws(JWTVerificationKeyError) -> [UInt8] {
        guard let text = key[name]?.string, let bytes = Self.decode(text), !bytes.isEmpty else {
            throw JWTVerificationKeyError("a key has no valid `\(name)`")
        }
        return bytes
    }

    /// Decodes Base64 in either alphabet, with or without padding, because issuers do not all follow RFC 7518.
    private static func decode(_ text: String) -> [UInt8]? {
        Base64.standard.decode(text.utf8) ?? Base64.url.decode(text.utf8.prefix { $0 != UInt8(ascii: "=") })
    }
}
