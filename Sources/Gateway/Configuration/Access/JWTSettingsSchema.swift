import Model
import Posix

extension SchemaFieldGroup where Value == JWTSettings {
    /// The configuration keys of an auth provider of type `jwt`.
    static let jwt = SchemaFieldGroup(
        issuer, audiences, keys, algorithms, leeway, claims, claimHeaders, consumerClaim, groupsClaim, groupSeparators,
        make: {
            issuer, audiences, keys, algorithms, leeway, conditions, headers, consumerClaim, groupsClaim, separators in
            JWTSettings(
                issuer: issuer, audiences: audiences, keys: keys, algorithms: algorithms, leeway: leeway,
                conditions: conditions, headers: headers, consumerClaim: consumerClaim, groupsClaim: groupsClaim,
                groupSeparators: separators)
        })

    private static var issuer: SchemaField<String?> {
        .optional("issuer", Schema<String>.claimText, "Required value of the iss claim. Default: any issuer.")
            .example("\"https://id.example.org\"")
    }

    private static var audiences: SchemaField<[String]> {
        .optional(
            "audiences", .array(of: .claimText.distinct(), count: 0...16), default: [],
            "The aud claim must contain one of these. Default: any audience, even tokens meant for other services."
        ).example("[\"shop\"]")
    }

    private static var keys: SchemaField<JWTSettings.KeySource> {
        .required(
            "keys", .tokenKeys,
            "Keys that verify token signatures: the URL or path of a JWK set, or an inline JWK set or PEM public key."
        ).example("\"https://id.example.org/jwks.json\"")
    }

    private static var algorithms: SchemaField<[JWTAlgorithm]> {
        .optional(
            "algorithms", .array(of: .choice.distinct { $0.rawValue }, count: 1...JWTAlgorithm.allCases.count),
            default: .asymmetric,
            "Accepted signature algorithms. The HS algorithms use a shared secret and must be listed explicitly.")
    }

    private static var leeway: SchemaField<Nanoseconds> {
        .optional(
            "leeway", .duration(from: .zero, to: .seconds(600)), default: .seconds(60),
            "Clock skew to tolerate when checking the exp and nbf claims.")
    }

    private static var claims: SchemaField<[JWTSettings.ClaimCondition]> {
        .optional(
            "claims", .claimConditions, default: [],
            "Claims that a token must have, each mapped to its required value or an array of allowed values."
        ).example("{ email_verified: true, scope: \"orders\" }")
    }

    private static var claimHeaders: SchemaField<[JWTSettings.ClaimHeader]> {
        .optional(
            "claimHeaders", .claimHeaders, default: [],
            "Headers to send to backends, each mapped to the claim that supplies its value."
        ).example("{ \"X-Email\": \"email\" }")
    }

    private static var consumerClaim: SchemaField<String> {
        .optional(
            "consumerClaim", .claimText, default: "sub",
            "Claim that identifies the consumer. The consumer's name is PROVIDER/VALUE, such as accounts/anna.")
    }

    private static var groupsClaim: SchemaField<String?> {
        .optional(
            "groupsClaim", Schema<String>.claimText, "Claim that lists the consumer's groups. Default: no groups."
        )
        .example("\"groups\"")
    }

    private static var groupSeparators: SchemaField<String?> {
        .optional(
            "groupSeparators", Schema<String>.claimText,
            "Characters that separate groups if the groups claim is a string. Default: a string is one group, "
                + "except that scope and scp are split at spaces and commas."
        ).since(.third).example("\" ,\"")
    }
}

extension Schema where Value == String {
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
            do throws(JWTVerificationKeyError) { _ = try JWTVerificationKeySet(reading: Array(text.utf8)) } catch {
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
