import Posix

extension FieldGroup where Value == TokenSettings {
    /// The configuration keys of an auth provider of type `jwt`.
    static let token = FieldGroup(
        issuer, audiences, keys, algorithms, leeway, claims, claimHeaders, consumerClaim, groupsClaim, groupSeparators,
        make: {
            issuer, audiences, keys, algorithms, leeway, conditions, headers, consumerClaim, groupsClaim, separators in
            TokenSettings(
                issuer: issuer, audiences: audiences, keys: keys, algorithms: algorithms, leeway: leeway,
                conditions: conditions, headers: headers, consumerClaim: consumerClaim, groupsClaim: groupsClaim,
                groupSeparators: separators)
        })

    private static var issuer: Field<String?> {
        .optional("issuer", Schema<String>.claimText, "Required value of the iss claim. Default: any issuer.")
            .example("\"https://id.example.org\"")
    }

    private static var audiences: Field<[String]> {
        .optional(
            "audiences", .array(of: .claimText.distinct(), count: 0...16), default: [],
            "The aud claim must contain one of these. Default: any audience, even tokens meant for other services."
        ).example("[\"shop\"]")
    }

    private static var keys: Field<TokenSettings.Keys> {
        .required(
            "keys", .tokenKeys,
            "Keys that verify token signatures: the URL or path of a JWK set, or an inline JWK set or PEM public key."
        ).example("\"https://id.example.org/jwks.json\"")
    }

    private static var algorithms: Field<[TokenAlgorithm]> {
        .optional(
            "algorithms", .array(of: .choice.distinct { $0.rawValue }, count: 1...TokenAlgorithm.allCases.count),
            default: .withPublicKeys,
            "Accepted signature algorithms. The HS algorithms use a shared secret and must be listed explicitly.")
    }

    private static var leeway: Field<Nanoseconds> {
        .optional(
            "leeway", .duration(from: .zero, to: .seconds(600)), default: .seconds(60),
            "Clock skew to tolerate when checking the exp and nbf claims.")
    }

    private static var claims: Field<[TokenSettings.Condition]> {
        .optional(
            "claims", .claimConditions, default: [],
            "Claims that a token must have, each mapped to its required value or an array of allowed values."
        ).example("{ email_verified: true, scope: \"orders\" }")
    }

    private static var claimHeaders: Field<[TokenSettings.Header]> {
        .optional(
            "claimHeaders", .claimHeaders, default: [],
            "Headers to send to backends, each mapped to the claim that supplies its value."
        ).example("{ \"X-Email\": \"email\" }")
    }

    private static var consumerClaim: Field<String> {
        .optional(
            "consumerClaim", .claimText, default: "sub",
            "Claim that identifies the consumer. The consumer's name is PROVIDER/VALUE, such as accounts/anna.")
    }

    private static var groupsClaim: Field<String?> {
        .optional("groupsClaim", Schema<String>.claimText, "Claim that lists the consumer's groups. Default: no groups.")
            .example("\"groups\"")
    }

    private static var groupSeparators: Field<String?> {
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
        let noun = "a string of 1 to 256 bytes"
        return text(noun) { text throws(TextFault) in
            guard 1...256 ~= text.utf8.count else {
                throw TextFault(wrong: "the string is empty or too long", right: "use \(noun)")
            }
            return text
        }
    }
}

extension Schema where Value == TokenSettings.Keys {
    fileprivate static var tokenKeys: Schema {
        text("a URL, a path, a JWK set, or a public key in PEM", write: { _ in "\"…\"" }) { text throws(TextFault) in
            if text.hasPrefix("https://") || text.hasPrefix("http://") {
                guard text.utf8.count <= IssuerKeys.Limit.urlBytes else {
                    throw TextFault(wrong: "the URL is too long", right: "use a URL of at most \(IssuerKeys.Limit.urlBytes) bytes")
                }
                return .url(text)
            }
            let first = text.first { !$0.isWhitespace }
            guard first == "{" || first == "-" else {
                guard 1...1024 ~= text.utf8.count, !text.utf8.contains(0) else {
                    throw TextFault(wrong: "not a valid path", right: "use the path of a file with a JWK set")
                }
                return .file(text)
            }
            do throws(TokenKeyFault) { _ = try TokenKeys(reading: Array(text.utf8)) } catch {
                throw TextFault(wrong: "\(error)", right: "use a JWK set, or a public key in PEM")
            }
            return .text(text)
        }
    }
}

extension Schema where Value == [TokenSettings.Condition] {
    fileprivate static var claimConditions: Schema {
        Schema<[SchemaEntry<[String]>]>.entries(of: .claimValues, maximumCount: 16).map(write: { _ in "{}" }) {
            $0.map { TokenSettings.Condition(claim: $0.key, values: $0.value) }
        }
    }
}

extension Schema where Value == [String] {
    /// The schema of a claim's allowed values: a single value or an array.
    fileprivate static var claimValues: Schema {
        let noun = "a string, a whole number, true or false, or an array of these"
        return Schema(.scalar(noun)) { node, reader in
            let values = node.claimTexts
            if !values.isEmpty { return values }
            reader.report(at: node.offset, "found \(node.kind)", "use \(noun)")
            return nil
        }
    }
}

extension Schema where Value == [TokenSettings.Header] {
    fileprivate static var claimHeaders: Schema {
        Schema<[SchemaEntry<String>]>.entries(
            of: .claimText, maximumCount: 16,
            key: { name throws(TextFault) in
                try checkHeaderName(name, isFree: HeaderEdits.isFreeForIdentity)
            }
        ).map(write: { _ in "{}" }) { $0.map { TokenSettings.Header(name: $0.key, claim: $0.value) } }
    }
}
