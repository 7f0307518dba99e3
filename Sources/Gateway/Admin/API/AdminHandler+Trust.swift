import Model
import Posix
import State

/// An operation on join tokens or on the cluster's CA.
package enum TrustOperation: Sendable {
    case listTokens(AdminServices.Consistency)
    case createToken(uses: Int, lifetimeSeconds: Int)
    case revokeToken(JoinToken.ID)
    case readAuthority(AdminServices.Consistency)
    case rotateAuthority
}

extension AdminHandler {
    func serve(_ operation: TrustOperation, author: String, _ respond: @escaping @Sendable (AdminResponse) -> Void) {
        func change(_ action: TrustChange.Action, status: UInt16) {
            services.changeTrust(TrustChange(action, author: author, at: .now())) { result in
                respond(Self.response(result) { .json(AcceptedDocument(accepted: true), status: status) })
            }
        }
        switch operation {
        case .listTokens(let consistency):
            services.readState(consistency) { result in
                respond(Self.response(result) { .json(JoinTokensDocument($0.trust, at: .now())) })
            }
        case .createToken(let uses, let lifetimeSeconds):
            services.createJoinToken(uses: uses, lifetimeSeconds: lifetimeSeconds, author: author) {
                respond(Self.response($0) { .json($0) })
            }
        case .revokeToken(let id): change(.revokeToken(id), status: 200)
        case .readAuthority(let consistency):
            services.readState(consistency) { respond(Self.response($0) { .json(AuthorityDocument($0)) }) }
        case .rotateAuthority: change(.startRotation, status: 202)
        }
    }
}

extension ParsedAdminOperation {
    static func joinTokenCreation(_ request: AdminRequest) throws(Rejection) -> TrustOperation {
        let document =
            request.body.isEmpty
            ? JoinTokenRequestDocument()
            : try decodeBody(JoinTokenRequestDocument.self, in: request, example: #"{"uses": 2, "ttlSeconds": 3600}"#)
        let uses = document.uses ?? JoinTokenRecord.defaultUses
        let lifetime = document.ttlSeconds ?? JoinTokenRecord.defaultLifetimeSeconds
        let limits = JoinTokenRecord.Limit.self
        guard limits.uses.contains(uses) else {
            throw rejection(400, "invalid uses", "use a number from 1 to \(limits.uses.upperBound)")
        }
        guard limits.lifetimeSeconds.contains(lifetime) else {
            throw rejection(400, "invalid ttlSeconds", "use a number from 1 to \(limits.lifetimeSeconds.upperBound)")
        }
        return .createToken(uses: uses, lifetimeSeconds: lifetime)
    }

    static func joinTokenRevocation(_ path: PathParameters) throws(Rejection) -> TrustOperation {
        guard let id = JoinToken.ID(parsing: path["id"]) else {
            throw rejection(400, "invalid join token id", "use an id from `gwnode join-tokens list`")
        }
        return .revokeToken(id)
    }
}

extension OpenAPIOperation {
    static let createJoinToken = Self(
        tag: .members, summary: "Creates a token for `gwnode join`, which is revealed only in this response.",
        body: .document(JoinTokenRequestDocument.self, isRequired: false),
        response: .document(NewJoinTokenDocument.self),
        errorStatuses: writeErrorStatuses + [409])

    static let revokeJoinToken = Self(
        tag: .members, summary: "Revokes a join token. Nodes that have joined with it stay.",
        parameters: [.path("id", "The token's ID.", ["type": "string", "pattern": "^[0-9a-f]{16}$"])],
        response: .document(AcceptedDocument.self), errorStatuses: writeErrorStatuses + [404, 409])

    static let rotateAuthority = Self(
        tag: .members, summary: "Starts to give the cluster a new CA, and each node a new key.",
        response: .document(AcceptedDocument.self, status: 202), errorStatuses: writeErrorStatuses + [409])
}
