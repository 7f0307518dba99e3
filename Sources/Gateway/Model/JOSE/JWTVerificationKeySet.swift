/// The parsed keys with which the JWTs of one issuer are verified.
package struct JWTVerificationKeySet: Sendable {
    static let maxKeys = 64
    /// The maximum number of keys that are tried when verifying one JWT's signature.
    private static let maxKeysTried = 8

    package let all: [JWTVerificationKey]

    package init(_ keys: [JWTVerificationKey]) { all = keys }

    /// Parses keys in any form that `JWTKeyDocument` knows, and throws unless at least one is usable.
    package init(reading text: [UInt8]) throws(JWTVerificationKeyError) {
        let document = try JWTKeyDocument(text)
        if document.keys.all.isEmpty, let defect = document.defect { throw defect }
        self = document.keys
    }

    /// Returns whether one of the keys verifies the signature.
    ///
    /// - Parameter keyID: The token's `kid`, if it has one. Keys without an ID are tried for any token.
    package func verify(
        _ signature: [UInt8], of message: [UInt8], by algorithm: JWTAlgorithm, keyID: String?
    ) -> Bool {
        all.lazy.filter { key in keyID.flatMap { key.id?.equalsExactly($0) } ?? true }.filter { $0.supports(algorithm) }
            .prefix(Self.maxKeysTried).contains { $0.verifies(signature, of: message, by: algorithm) }
    }

    package func hasKey(named id: String) -> Bool { all.contains { $0.id?.equalsExactly(id) == true } }

    /// Whether this set includes every key of `other`.
    package func contains(_ other: JWTVerificationKeySet) -> Bool {
        other.all.allSatisfy { key in all.contains { $0.digest == key.digest && $0.id == key.id } }
    }
}
