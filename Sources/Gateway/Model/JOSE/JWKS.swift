import Posix

/// The public keys of a JWT issuer, in the form that nodes exchange and replicate. Symmetric secrets never leave the
/// node that read them.
package struct JWKS: Equatable, Sendable {
    package enum Limit {
        package static let keys = JWTVerificationKeySet.maxKeys
        package static let nameBytes = 1024
        package static let keyBytes = 8192
        package static let bytes = 64 << 10
    }

    package struct Key: Equatable, Sendable {
        /// The key ID (`kid`).
        package var id: String?
        /// The only algorithm (`alg`) that the key may be used with. It is a string because a newer gwnode may support
        /// more algorithms.
        package var algorithm: String?
        /// The key as a DER-encoded SubjectPublicKeyInfo.
        package var publicKey: [UInt8]

        package init(id: String?, algorithm: String?, publicKey: [UInt8]) {
            self.id = id
            self.algorithm = algorithm
            self.publicKey = publicKey
        }

        fileprivate var bytes: Int { (id?.utf8.count ?? 0) + (algorithm?.utf8.count ?? 0) + publicKey.count }
    }

    package let keys: [Key]

    package init(_ keys: [Key]) { self.keys = keys }

    /// Returns nil if the keys exceed the size limits or include a symmetric secret.
    package init?(_ keys: JWTVerificationKeySet) {
        var publicKeys: [Key] = []
        for key in keys.all {
            guard let publicKey = key.publicKey else { return nil }
            publicKeys.append(Key(id: key.id, algorithm: key.algorithm?.rawValue, publicKey: publicKey))
        }
        let fitsLimits = publicKeys.allSatisfy {
            ($0.id?.utf8.count ?? 0) <= Limit.nameBytes && $0.publicKey.count <= Limit.keyBytes
        }
        guard fitsLimits, publicKeys.reduce(0, { $0 + $1.bytes }) <= Limit.bytes else { return nil }
        self.keys = publicKeys
    }
}

extension JWTVerificationKeySet {
    /// Parses keys from another node, skipping those whose algorithm this version of gwnode does not support.
    package init(_ publicKeys: JWKS) throws(JWTVerificationKeyError) {
        var keys: [JWTVerificationKey] = []
        for key in publicKeys.keys {
            let algorithm = key.algorithm.flatMap { JWTAlgorithm(rawValue: $0) }
            if algorithm == nil, key.algorithm != nil { continue }
            keys.append(try JWTVerificationKey(publicKey: key.publicKey, id: key.id, algorithm: algorithm))
        }
        self.init(keys)
    }
}

extension JWKS: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        keys = try reader.readList("keys", limit: Limit.keys)
    }

    package func write(to writer: inout BinaryWriter) { writer.write(list: keys) }
}

extension JWKS.Key: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        id = try reader.readOptionalText("key ID", limit: JWKS.Limit.nameBytes)
        algorithm = try reader.readOptionalText("algorithm", limit: JWKS.Limit.nameBytes)
        publicKey = try reader.readBytes("key", limit: JWKS.Limit.keyBytes)
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(optionalText: id)
        writer.write(optionalText: algorithm)
        writer.write(bytes: publicKey)
    }
}

extension BinaryReader {
    fileprivate mutating func readOptionalText(_ what: String, limit: Int) throws(BinaryDecodingError) -> String? {
        try readBool(what) ? try readString(what, limit: limit) : nil
    }
}

extension BinaryWriter {
    fileprivate mutating func write(optionalText text: String?) {
        write(text != nil)
        if let text { write(text) }
    }
}
