import Configuration
import Model
import Posix

/// The body of `POST /v1/tokens/{name}`.
package struct TokenRequestDocument: Codable, Equatable, Sendable {
    package struct Problem: Error, Equatable {
        package let message: String
        package let hint: String
    }

    enum CodingKeys: CodingKey {
        case role, parts, upstreams, ttlSeconds
    }

    package var role: AdminRole
    package var parts: [String]?
    package var upstreams: [String]?
    package var ttlSeconds: Int?

    package init(role: AdminRole, parts: [String]? = nil, upstreams: [String]? = nil, ttlSeconds: Int? = nil) {
        self.role = role
        self.parts = parts
        self.upstreams = upstreams
        self.ttlSeconds = ttlSeconds
    }

    static let nameHint = "use 1 to 64 letters, digits, `-`, `_` or `.`, the first a letter or digit"

    package func grant() throws(Problem) -> AdminGrant {
        switch (role, parts, upstreams) {
        case (_, nil, nil): return .role(role)
        case (.configure, let parts?, nil): return .parts(try Self.scopes(parts, "part"))
        case (.preview, let parts?, nil): return .previewedParts(try Self.scopes(parts, "part"))
        case (.register, nil, let upstreams?): return .upstreams(try Self.scopes(upstreams, "upstream"))
        case _:
            throw Problem(
                message: "the role \(role) cannot be limited in this way",
                hint: "limit the role configure or preview to parts, or the role register to upstreams")
        }
    }

    package func lifetime() throws(Problem) -> Nanoseconds? {
        guard let ttlSeconds else { return nil }
        guard NamedAdminTokens.Limit.lifetimeSeconds.contains(ttlSeconds) else {
            throw Problem(message: "the lifetime is out of range", hint: "use 1 second to 100 years")
        }
        return .seconds(UInt64(ttlSeconds))
    }

    /// An empty list is refused, so that a script with an empty variable does not create an unlimited token.
    private static func scopes(_ names: [String], _ kind: String) throws(Problem) -> [String] {
        guard 1...NamedAdminTokens.Limit.scopes ~= names.count else {
            throw Problem(
                message: "\(counted(names.count, kind)) named", hint: "name 1 to \(NamedAdminTokens.Limit.scopes)")
        }
        guard names.allSatisfy(Schema<String>.isName) else {
            throw Problem(message: "invalid \(kind) name", hint: nameHint)
        }
        return Set(names).sorted()
    }
}

extension TokenRequestDocument: JSONSchemaAnnotated {
    static var properties: [String: [String: JSONValue]] {
        func names(_ description: String) -> [String: JSONValue] {
            [
                "description": .string(description), "items": OpenAPIOperation.Parameter.name, "minItems": 1,
                "maxItems": .integer(NamedAdminTokens.Limit.scopes),
            ]
        }
        let lifetimes = NamedAdminTokens.Limit.lifetimeSeconds
        return [
            "parts": names("Limits the role configure or preview to these parts."),
            "upstreams": names("Limits the role register to these upstreams."),
            "ttlSeconds": [
                "description": "The token's lifetime. Default: it does not expire.",
                "minimum": .integer(lifetimes.lowerBound), "maximum": .integer(lifetimes.upperBound),
            ],
        ]
    }

    static var constraints: [String: JSONValue] {
        let absent: JSONValue = ["type": "null"]
        return [
            "additionalProperties": .boolean(false),
            "anyOf": [
                ["properties": ["parts": absent, "upstreams": absent]],
                ["properties": ["role": ["enum": ["configure", "preview"]], "upstreams": absent]],
                ["properties": ["role": ["const": "register"], "parts": absent]],
            ],
        ]
    }
}

/// How other machines reach the admin API with a token.
package struct RemoteAccessDocument: Codable, Equatable, Sendable {
    /// The admin addresses of the members, without those on loopback or a Unix socket.
    package var addresses: [String]
    /// The PEM certificates that clients must trust. Absent if the cluster's CA does not protect these addresses.
    package var authority: String?

    package init(addresses: [String], authority: String?) {
        self.addresses = addresses
        self.authority = authority
    }
}

/// The response body of `POST /v1/tokens/{name}`.
package struct NewTokenDocument: Codable, Sendable {
    package var name: String
    /// The token, which is revealed only in this response.
    package var token: String
    package var expiresAt: String?
    package var remote: RemoteAccessDocument
}

/// The response body of `GET /v1/tokens`, sorted by name.
package struct TokensDocument: Codable, Sendable {
    package struct Token: Codable, Sendable {
        package var name: String
        /// The first characters of the token, which identify it.
        package var id: String
        package var role: AdminRole
        package var parts: [String]?
        package var upstreams: [String]?
        package var createdAt: String
        package var expiresAt: String?
        package var expired: Bool
    }

    package var tokens: [Token]
    package var remote: RemoteAccessDocument

    init(_ tokens: NamedAdminTokens, remote: RemoteAccessDocument, at now: WallTime) {
        self.remote = remote
        self.tokens = tokens.entries.values.sorted { $0.name < $1.name }.map {
            Token(
                name: $0.name, id: $0.key.id, role: $0.grant.role, parts: $0.grant.parts, upstreams: $0.grant.upstreams,
                createdAt: $0.key.createdAt.description, expiresAt: $0.expiresAt?.description,
                expired: $0.hasExpired(at: now))
        }
    }
}

/// The response body of `GET /v1/access`: the rights of the client that asks.
package struct AccessDocument: Codable, Sendable {
    package var author: String
    package var role: AdminRole
    package var parts: [String]?
    package var upstreams: [String]?

    init(_ principal: AdminPrincipal) {
        author = principal.author
        role = principal.grant.role
        parts = principal.grant.parts
        upstreams = principal.grant.upstreams
    }
}

extension AdminRole: EnumSchemaProviding {}
