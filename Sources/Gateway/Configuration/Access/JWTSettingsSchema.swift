import HTTP
import Model
import Posix

extension SchemaFieldGroup where Value == JWTSettings {
    /// The configuration keys of an auth provider of type `jwt`.
    static let jwt = SchemaFieldGroup(
        issuer, audiences, keys, algorithms, leeway, claims, claimHeaders, consumerClaim, groupsClaim, groupSeparators,
        tokenTypes, tokenCookie, tokenQuery, forwardToken, allowUnverifiedEmail, tls,
        make: {
            issuer, audiences, keys, algorithms, leeway, conditions, headers, consumerClaim, groupsClaim, separators,
            types, cookie, query, forwardsToken, allowsUnverifiedEmail, authority in
            var settings = JWTSettings(
                issuer: issuer, audiences: audiences,
                keys: keys ?? .url(OIDCProviderMetadata.location(of: issuer ?? "")), algorithms: algorithms,
                leeway: leeway, conditions: conditions, headers: headers, consumerClaim: consumerClaim,
                groupsClaim: groupsClaim, groupSeparators: separators)
            (settings.types, settings.tokenCookie, settings.tokenQuery) = (types, cookie, query)
            (settings.forwardsToken, settings.authority) = (forwardsToken, authority)
            settings.allowsUnverifiedEmail = allowsUnverifiedEmail
            return settings
        })

    private static var issuer: SchemaField<String?> {
        .optional(
            "issuer", Schema<String>.claimText, parts: .refused, "Required value of the iss claim. Default: any issuer."
        )
        .example("\"https://id.example.org\"")
    }

    private static var audiences: SchemaField<[String]> {
        .optional(
            "audiences", .array(of: .claimText.distinct(), count: 0...16), default: [], parts: .refused,
            "The aud claim must contain one of these. Required, unless claims or allowAnyAudience is set."
        ).example("[\"shop\"]")
    }

    private static var keys: SchemaField<JWTSettings.KeySource?> {
        .optional(
            "keys", Schema<JWTSettings.KeySource>.tokenKeys, parts: .refused,
            "Keys that verify token signatures: a JWK set, or public keys or certificates in PEM, given as a URL, as a "
                + "path or inline. Default: the keys that the discovery document of issuer names."
        ).required(unless: "issuer").example("\"https://id.example.org/jwks.json\"")
    }

    private static var tokenTypes: SchemaField<[String]> {
        .optional(
            "tokenTypes", .array(of: .claimText.distinct(), count: 0...16), default: [], parts: .refused,
            "The typ in the token's header must be one of these. Default: any type."
        ).example("[\"at+jwt\"]")
    }

    private static var tokenCookie: SchemaField<String?> {
        .optional(
            "tokenCookie", Schema<String>.credentialName(of: "a cookie", { ASCIICharacterSet.token.contains($0) }),
            parts: .refused,
            "Cookie that carries the token if the request has no bearer token."
        ).example("\"access_token\"")
    }

    private static var tokenQuery: SchemaField<String?> {
        .optional(
            "tokenQuery",
            Schema<String>.credentialName(of: "a query parameter", { ASCIICharacterSet.unreserved.contains($0) }),
            parts: .refused,
            "Query parameter that carries the token if the request has no bearer token. The access log hides its value."
        ).example("\"access_token\"")
    }

    private static var forwardToken: SchemaField<Bool> {
        .optional(
            "forwardToken", .boolean, default: false, parts: .refused,
            "Leave the verified token in the request to the backend."
        )
    }

    static var allowUnverifiedEmail: SchemaField<Bool> {
        .optional(
            "allowUnverifiedEmail", .boolean, default: false, parts: .refused,
            "Use the email claim even if email_verified is false. Only safe if people cannot choose their addresses."
        )
    }

    static var tls: SchemaField<String?> {
        let authority = SchemaField<String>.required(
            "authority", .absolutePath, parts: .refused,
            "PEM file with the CA certificates that verify the issuer. Must exist on every node.")
        return .optional(
            "tls", Schema<String>.object(authority, make: { $0 }), parts: .refused,
            "TLS settings for connections to the issuer. Default: trust the system's CA certificates."
        ).example("{ authority: \"/etc/gwnode/id-ca.pem\" }")
    }

    private static var algorithms: SchemaField<[JWTAlgorithm]> {
        .optional(
            "algorithms", .array(of: .choice.distinct { $0.rawValue }, count: 1...JWTAlgorithm.allCases.count),
            default: .asymmetric, parts: .refused,
            "Accepted signature algorithms. The HS algorithms use a shared secret and must be listed explicitly.")
    }

    static var leeway: SchemaField<Nanoseconds> {
        .optional(
            "leeway", .duration(from: .zero, to: .seconds(600)), default: .seconds(60), parts: .refused,
            "Clock skew to tolerate when checking the exp and nbf claims.")
    }

    static var claims: SchemaField<[JWTSettings.ClaimCondition]> {
        .optional(
            "claims", .claimConditions, default: [], parts: .refused,
            "Claims that a token must have, each mapped to its required value or an array of allowed values."
        ).example("{ email_verified: true, scope: \"orders\" }")
    }

    static var claimHeaders: SchemaField<[JWTSettings.ClaimHeader]> {
        .optional(
            "claimHeaders", .claimHeaders, default: [], parts: .refused,
            "Headers to send to backends, each mapped to the claim that supplies its value."
        ).example("{ \"X-Email\": \"email\" }")
    }

    static var consumerClaim: SchemaField<String> {
        .optional(
            "consumerClaim", .claimText, default: "sub", parts: .refused,
            "Claim that identifies the consumer. The consumer's name is PROVIDER/VALUE, such as accounts/anna.")
    }

    static var groupsClaim: SchemaField<String?> {
        .optional(
            "groupsClaim", Schema<String>.claimText, parts: .refused,
            "Claim that lists the consumer's groups. Default: no groups."
        )
        .example("\"groups\"")
    }

    static var groupSeparators: SchemaField<String?> {
        .optional(
            "groupSeparators", Schema<String>.claimText, parts: .refused,
            "Characters that separate groups if the groups claim is a string. Default: a string is one group, "
                + "except that scope and scp are split at spaces and commas."
        ).example("\" ,\"")
    }
}

extension Schema where Value == String {
    fileprivate static func credentialName(of kind: String, _ allows: @escaping @Sendable (UInt8) -> Bool) -> Schema {
        let expected = "the name of \(kind), such as \"access_token\""
        return text(expected) { text throws(SchemaValueError) in
            guard 1...128 ~= text.utf8.count, text.utf8.allSatisfy(allows) else {
                throw SchemaValueError(message: "\(quoted(text)) is not allowed here", hint: "use \(expected)")
            }
            return text
        }
    }

    /// The schema of a JWT claim's name or value.
    static var claimText: Schema {
        let expected = "a string of 1 to 256 bytes"
        return text(expected) { text throws(SchemaValueError) in
            guard 1...256 ~= text.utf8.count else {
                throw SchemaValueError(message: "the string is empty or too long", hint: "use \(expected)")
            }
            return text
        }
    }
}

extension Schema where Value == JWTSettings.KeySource {
    fileprivate static var tokenKeys: Schema {
        let source = keySource
        return Schema(source.shape, write: source.write) { node, reader in
            let keys = source.read(node, &reader)
            if case .url(let url)? = keys, HTTPURL(url) == nil {
                reader.warn(
                    at: node.offset, "not a valid URL, so every token is refused",
                    "use a URL such as \"https://id.example.org/jwks.json\"")
            }
            if case .inline(let text)? = keys, let document = try? JWTKeyDocument(Array(text.utf8)),
                let defect = document.defect
            {
                reader.warn(at: node.offset, "\(defect)", "list the keys in use")
            }
            return keys
        }
    }

    private static var keySource: Schema {
        text("a URL, a path, a JWK set, or a public key in PEM", write: { _ in "\"…\"" }) {
            text throws(SchemaValueError) in
            if text.hasPrefix("https://") || text.hasPrefix("http://") {
                guard text.utf8.count <= ReplicatedJWTIssuerKeys.Limit.urlBytes else {
                    throw SchemaValueError(
                        message: "the URL is too long",
                        hint: "use a URL of at most \(ReplicatedJWTIssuerKeys.Limit.urlBytes) bytes")
                }
                return .url(text)
            }
            let first = text.first { !$0.isWhitespace }
            guard first == "{" || first == "-" else {
                guard 1...1024 ~= text.utf8.count, !text.utf8.contains(0) else {
                    throw SchemaValueError(message: "not a valid path", hint: "use the path of a file with a JWK set")
                }
                return .file(text)
            }
            do throws(JWTVerificationKeyError) {
                let document = try JWTKeyDocument(Array(text.utf8))
                // Releases ignored `key_ops`, so a file that has only such keys gets a warning.
                if document.keys.all.isEmpty, !document.hasKeyForOtherOperations, let defect = document.defect {
                    throw defect
                }
            } catch {
                throw SchemaValueError(message: "\(error)", hint: "use a JWK set, or a public key in PEM")
            }
            return .inline(text)
        }
    }
}

extension Schema where Value == [JWTSettings.ClaimCondition] {
    fileprivate static var claimConditions: Schema {
        Schema<[SchemaDictionaryEntry<[String]>]>.entries(of: .claimValues, maximumCount: 16).map(write: { _ in "{}" })
        {
            $0.map { JWTSettings.ClaimCondition(claim: $0.key, values: $0.value) }
        }
    }
}

extension Schema where Value == [String] {
    /// The schema of a claim's allowed values: a single value or an array.
    fileprivate static var claimValues: Schema {
        let expected = "a string, a whole number, true or false, or an array of these"
        return Schema(.scalar(expected)) { node, reader in
            let values = node.claimStrings
            if !values.isEmpty { return values }
            reader.report(at: node.offset, "found \(node.kind)", "use \(expected)")
            return nil
        }
    }
}

extension Schema where Value == [JWTSettings.ClaimHeader] {
    fileprivate static var claimHeaders: Schema {
        Schema<[SchemaDictionaryEntry<String>]>.entries(
            of: .claimText, maximumCount: 16,
            key: { name throws(SchemaValueError) in
                try checkHeaderName(name, isAllowed: HeaderEdits.isUsableForIdentity)
            }
        ).map(write: { _ in "{}" }) { $0.map { JWTSettings.ClaimHeader(name: $0.key, claim: $0.value) } }
    }
}

extension JSON5Value {
    /// The value as the strings with which claims are compared: one for a scalar, and one for each scalar in an array.
    fileprivate var claimStrings: [String] {
        if case .array(let elements) = content {
            elements.compactMap(\.claimString)
        } else {
            [claimString].compactMap(\.self)
        }
    }

    private var claimString: String? {
        switch content {
        case .string(let text): text
        case .number(let number): number.integer.map { String($0) } ?? number.literal
        case .boolean(let value): "\(value)"
        case .null, .array, .object: nil
        }
    }
}
