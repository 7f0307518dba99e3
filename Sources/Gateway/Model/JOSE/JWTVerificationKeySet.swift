import COpenSSL
import HTTP

/// The parsed keys with which the JWTs of one issuer are verified.
package struct JWTVerificationKeySet: Sendable {
    static let maxKeys = 64
    /// The maximum number of keys that are tried when verifying one JWT's signature.
    private static let maxKeysTried = 8

    package let all: [JWTVerificationKey]

    init(_ keys: [JWTVerificationKey]) { all = keys }

    /// Parses a JWK Set (RFC 7517 section 5), a single JWK, or PEM public keys. Invalid keys and keys of other types or
    /// uses are skipped. If no key remains, the first error is thrown.
    package init(reading text: [UInt8]) throws(JWTVerificationKeyError) {
        var (keys, firstError): ([JWTVerificationKey], JWTVerificationKeyError?) = ([], nil)
        func add(_ make: () throws(JWTVerificationKeyError) -> JWTVerificationKey?) {
            do throws(JWTVerificationKeyError) { if let key = try make() { keys.append(key) } } catch {
                firstError = firstError ?? error
            }
        }
        if text.first(where: { $0 > 0x20 }) == UInt8(ascii: "-") {
            for key in Self.publicKeys(inPEM: text) {
                add { () throws(JWTVerificationKeyError) in
                    try JWTVerificationKey(publicKey: key, id: nil, algorithm: nil)
                }
            }
        } else {
            let value: JSON5Value
            do throws(JSON5SyntaxError) { value = try JSON5Parser.parse(text) } catch {
                // Do not pass on the JSON parser's message, because it quotes the input, which may contain a secret
                // key.
                throw JWTVerificationKeyError("not a JWK set: invalid JSON at byte \(error.offset)")
            }
            let members: [JSON5Value]
            switch value.member("keys")?.value.content {
            case .array(let elements): members = elements
            case nil where value.member("kty") != nil: members = [value]
            case _: throw JWTVerificationKeyError("not a JWK set: it has no `keys` array")
            }
            for member in members.prefix(Self.maxKeys) {
                add { () throws(JWTVerificationKeyError) in try JWTVerificationKey.parseJWK(member) }
            }
        }
        guard !keys.isEmpty else {
            throw firstError ?? JWTVerificationKeyError("there is no key that can verify signatures")
        }
        all = keys
    }

    /// Returns the DER encoding of each public key in a PEM text.
    private static func publicKeys(inPEM text: [UInt8]) -> [[UInt8]] {
        guard let source = BIO_new_mem_buf(text, Int32(text.count)) else { return [] }
        defer {
            BIO_free(source)
            ERR_clear_error()
        }
        var keys: [[UInt8]] = []
        while keys.count < maxKeys, let key = PEM_read_bio_PUBKEY(source, nil, nil, nil) {
            defer { EVP_PKEY_free(key) }
            keys.append(JWTVerificationKey.derEncoding(of: key))
        }
        return keys
    }

    /// Returns whether one of the keys verifies the signature.
    ///
    /// - Parameter keyID: The token's `kid`, if it has one. Keys without an ID are tried for any token.
    package func verify(
        _ signature: [UInt8], of message: [UInt8], by algorithm: JWTAlgorithm, keyID: String?
    ) -> Bool {
        all.lazy.filter { keyID == nil || $0.id == nil || $0.id == keyID }.filter { $0.supports(algorithm) }
            .prefix(Self.maxKeysTried).contains { $0.verifies(signature, of: message, by: algorithm) }
    }

    package func hasKey(named id: String) -> Bool { all.contains { $0.id == id } }

    /// Whether this set includes every key of `other`.
    package func contains(_ other: JWTVerificationKeySet) -> Bool {
        other.all.allSatisfy { key in all.contains { $0.digest == key.digest && $0.id == key.id } }
    }
}

extension JWTVerificationKey {
    /// Parses a JWK (RFC 7517 section 4). Returns nil if the key is not for signatures or has an unsupported type or
    /// algorithm.
    fileprivate static func parseJWK(_ key: JSON5Value) throws(JWTVerificationKeyError) -> JWTVerificationKey? {
        func text(_ name: String) -> String? {
            if case .string(let text) = key.member(name)?.value.content { text } else { nil }
        }
        func bytes(_ name: String) throws(JWTVerificationKeyError) -> [UInt8] {
            guard let bytes = text(name).flatMap({ Base64.url.decode($0.utf8) }), !bytes.isEmpty else {
                throw JWTVerificationKeyError("a key has no valid `\(name)`")
            }
            return bytes
        }
        if let use = text("use"), use != "sig" { return nil }
        let algorithm = text("alg").flatMap { JWTAlgorithm(rawValue: $0) }
        if algorithm == nil, text("alg") != nil { return nil }
        let id = text("kid")
        let parameters: PublicKeyParameters
        switch text("kty") {
        case "RSA": parameters = .rsa(modulus: try bytes("n"), exponent: try bytes("e"))
        case "EC":
            let coordinateBytes = ["P-256": 32, "P-384": 48, "P-521": 66]
            guard let curve = text("crv"), let length = coordinateBytes[curve] else { return nil }
            let (x, y) = (try bytes("x"), try bytes("y"))
            guard x.count == length, y.count == length else {
                throw JWTVerificationKeyError("`x` or `y` of an EC key has the wrong length")
            }
            parameters = .ellipticCurve(curve, x: x, y: y)
        case "OKP":
            guard let curve = text("crv"), curve == "Ed25519" || curve == "Ed448" else { return nil }
            parameters = .edwards(curve, key: try bytes("x"))
        case "oct": return try JWTVerificationKey(secret: try bytes("k"), id: id, algorithm: algorithm)
        case _: return nil
        }
        // Go through DER, so that a JWK gets the same checks as a key from PEM or from another node.
        guard let publicKey = parameters.derEncoding() else {
            throw JWTVerificationKeyError("a public key is malformed")
        }
        return try JWTVerificationKey(publicKey: publicKey, id: id, algorithm: algorithm)
    }
}
