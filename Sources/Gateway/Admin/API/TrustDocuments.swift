import Model
import Posix
import State

/// The response body of `GET /v1/join-tokens`: the tokens that can still admit a machine.
package struct JoinTokensDocument: Codable, Sendable {
    package struct Token: Codable, Sendable {
        package var id: String
        package var usesLeft: Int
        package var expiresAt: String
    }

    package var tokens: [Token]

    init(_ trust: ClusterTrust, at now: WallTime) {
        tokens = trust.joinTokens.values.filter { $0.usesLeft > 0 && now < $0.expiresAt }
            .sorted { ($0.expiresAt, $0.id) < ($1.expiresAt, $1.id) }
            .map { Token(id: "\($0.id)", usesLeft: $0.usesLeft, expiresAt: "\($0.expiresAt)") }
    }
}

/// The body of `POST /v1/join-tokens`.
package struct JoinTokenRequestDocument: Codable, Equatable, Sendable, JSONSchemaAnnotated {
    package var uses: Int?
    package var ttlSeconds: Int?

    package init(uses: Int? = nil, ttlSeconds: Int? = nil) {
        self.uses = uses
        self.ttlSeconds = ttlSeconds
    }

    static var properties: [String: [String: JSONValue]] {
        [
            "uses": [
                "description": "The number of machines that can join. Default: 2.", "minimum": 1,
                "maximum": .integer(JoinTokenRecord.Limit.uses.upperBound),
            ],
            "ttlSeconds": [
                "description": "The time until the token expires. Default: 3600.", "minimum": 1,
                "maximum": .integer(JoinTokenRecord.Limit.lifetimeSeconds.upperBound),
            ],
        ]
    }
}

/// The response body of `POST /v1/join-tokens`.
package struct NewJoinTokenDocument: Codable, Sendable {
    package var id: String
    /// The token, which is revealed only in this response.
    package var token: String
    package var usesLeft: Int
    package var expiresAt: String
    /// The responding node's Raft address, which `gwnode join` takes.
    package var address: String

    package init(_ token: JoinToken, _ record: JoinTokenRecord, address: String) {
        id = "\(record.id)"
        self.token = token.text
        usesLeft = record.usesLeft
        expiresAt = "\(record.expiresAt)"
        self.address = address
    }
}

/// The response body of `GET /v1/ca`.
package struct AuthorityDocument: Codable, Sendable {
    /// The CA's certificate in PEM, or null if the cluster does not manage its certificates.
    @NullIfAbsent package var certificate: String?
    /// The phase of the rotation that is in progress, if any.
    package var rotation: String?
    /// The members that have not completed that phase.
    package var waitingFor: [String]

    init(_ state: ClusterState) {
        certificate = state.trust.authority.map { String(decoding: $0.certificate, as: UTF8.self) }
        rotation = state.trust.rotation?.phase.rawValue
        let pending = state.members.values.filter { member in
            state.desiredRoles[member.id] != .removed && state.trust.rotation?.confirmed.contains(member.id) == false
        }
        waitingFor = pending.map(\.name).sorted()
    }
}
