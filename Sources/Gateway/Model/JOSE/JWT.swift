import HTTP

/// A parsed JSON Web Token (RFC 7519) in JWS compact serialization (RFC 7515). Its contents must not be trusted until
/// the signature has been verified.
package struct JWT: Sendable {
    package static let maxLength = 16 << 10

    package let algorithm: JWTAlgorithm
    /// The `kid` header parameter, which names the signing key.
    package let keyID: String?
    package let claims: JWTClaims
    package let signingInput: [UInt8]
    package let signature: [UInt8]

    /// Returns nil if the token is malformed, uses an unsupported algorithm (including `none`), or has a `crit` header
    /// parameter (RFC 7515 section 4.1.11).
    package init?(_ text: some Collection<UInt8>) {
        guard text.count <= Self.maxLength else { return nil }
        let parts = text.split(separator: UInt8(ascii: "."), maxSplits: 3, omittingEmptySubsequences: false)
        guard parts.count == 3, let header = Self.decodeObject(parts[0]), let claims = Self.decodeObject(parts[1]),
            case .string(let name)? = header.member("alg")?.value.content,
            let algorithm = JWTAlgorithm(rawValue: name), header.member("crit") == nil,
            let signature = Base64.url.decode(parts[2])
        else { return nil }
        self.algorithm = algorithm
        if case .string(let id)? = header.member("kid")?.value.content { keyID = id } else { keyID = nil }
        self.claims = JWTClaims(claims)
        signingInput = Array(parts[0]) + [UInt8(ascii: ".")] + Array(parts[1])
        self.signature = signature
    }

    private static func decodeObject(_ text: some Collection<UInt8>) -> JSON5Value? {
        guard let bytes = Base64.url.decode(text), let value = try? JSON5Parser.parse(bytes),
            case .object = value.content
        else { return nil }
        return value
    }
}

/// The claims set of a JWT (RFC 7519 section 4).
package struct JWTClaims: Sendable {
    private let object: JSON5Value

    init(_ object: JSON5Value) { self.object = object }

    /// Returns a claim by name, or a nested claim by a dotted path such as `realm_access.roles`.
    package subscript(name: String) -> JSON5Value? {
        if let member = object.member(name) { return member.value }
        var value = object
        for part in name.split(separator: ".", omittingEmptySubsequences: false) {
            guard let member = value.member(String(part)) else { return nil }
            value = member.value
        }
        return value
    }

    /// Returns a time claim in seconds since the Unix epoch, or nil if it is missing or not a finite number.
    package func numericDate(_ name: String) -> Double? {
        if case .number(let number)? = self[name]?.content, number.value.isFinite { number.value } else { nil }
    }

    /// Returns the value of a scalar claim, or the elements of an array claim, as strings.
    package func strings(_ name: String) -> [String] { self[name]?.claimStrings ?? [] }

    /// Returns the elements of a claim that is either an array or one string delimited by any of `separators`. Array
    /// elements are never split: a member of "former staff" is not in "staff".
    package func list(_ name: String, separatedBy separators: String) -> [String] {
        if case .array? = self[name]?.content { return strings(name).filter { !$0.isEmpty } }
        return strings(name).flatMap { $0.split { separators.contains($0) }.map(String.init) }
    }

    /// Returns the characters that conventionally separate the elements of a claim. Only `scope` has any (RFC 8693
    /// section 4.2); Microsoft Entra ID calls that claim `scp`.
    package static func defaultSeparators(of name: String) -> String { name == "scope" || name == "scp" ? " ," : "" }
}

extension JSON5Value {
    /// The value as strings, for comparing and forwarding claims: one for a scalar, one for each scalar in an array,
    /// and none for an object or null.
    package var claimStrings: [String] {
        switch content {
        case .string(let text): [text]
        case .number(let number): [number.integer.map { String($0) } ?? number.literal]
        case .boolean(let value): [value ? "true" : "false"]
        case .array(let elements):
            elements.flatMap { element in
                if case .array = element.content { return [String]() }
                return element.claimStrings
            }
        case .null, .object: []
        }
    }
}
