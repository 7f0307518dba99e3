import Model
import Posix
import Raft
import State

extension AdminServices {
    package struct AccessServices: Sendable {
        /// Returns the named tokens that are in effect on this node, or nil until it has read its log.
        package var tokens: @Sendable () -> NamedAdminTokens?
        package var isRemoved: @Sendable (NodeID) -> Bool
        /// Completes when the change is committed and in effect on this node.
        package var change: @Sendable (AdminTokenChange, @escaping Completion<Void>) -> Void
        package var remoteAccess: @Sendable () -> RemoteAccessDocument

        package init(
            tokens: @escaping @Sendable () -> NamedAdminTokens?, isRemoved: @escaping @Sendable (NodeID) -> Bool,
            change: @escaping @Sendable (AdminTokenChange, @escaping Completion<Void>) -> Void,
            remoteAccess: @escaping @Sendable () -> RemoteAccessDocument
        ) {
            self.tokens = tokens
            self.isRemoved = isRemoved
            self.change = change
            self.remoteAccess = remoteAccess
        }
    }
}

extension AdminHandler {
    func serve(
        access operation: AdminAccessOperation, by principal: AdminPrincipal,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        let now = WallTime.now()
        switch operation {
        case .describeClient: respond(.json(AccessDocument(principal)))
        case .listTokens(let consistency):
            let remote = services.access.remoteAccess()
            services.readState(consistency) { result in
                respond(Self.response(result) { .json(TokensDocument($0.adminTokens, remote: remote, at: now)) })
            }
        case .createToken(let name, let grant, let lifetime):
            let secret = PlaintextAPIKey.random(prefix: NamedAdminToken.prefix)
            let token = NamedAdminToken(
                name: name, grant: grant, key: StoredAPIKey(secret, at: now), expiresAt: lifetime.map { now + $0 })
            let document = NewTokenDocument(
                name: name, token: secret.text, expiresAt: token.expiresAt?.description,
                remote: services.access.remoteAccess())
            services.access.change(AdminTokenChange(.create(token), author: principal.author, at: now)) { result in
                respond(Self.response(result) { .json(document) })
            }
        case .revokeToken(let name):
            services.access.change(AdminTokenChange(.revoke(name: name), author: principal.author, at: now)) { result in
                respond(Self.response(result) { .json(AcceptedDocument(accepted: true)) })
            }
        }
    }
}
