import Model
import Posix
import State

extension AdminHandler {
    func serve(
        access operation: AdminAccessOperation, by principal: AdminPrincipal,
        _ respond: @escaping @Sendable (AdminResponse) -> Void
    ) {
        let now = WallTime.now()
        switch operation {
        case .describeClient: respond(.json(AccessDocument(principal)))
        case .listTokens(let consistency):
            let remote = services.remoteAccess()
            services.readState(consistency) { result in
                respond(Self.response(result) { .json(TokensDocument($0.adminTokens, remote: remote, at: now)) })
            }
        case .createToken(let name, let grant, let lifetime):
            let secret = PlaintextAPIKey.random(prefix: NamedAdminToken.prefix)
            let token = NamedAdminToken(
                name: name, grant: grant, key: StoredAPIKey(secret, at: now), expiresAt: lifetime.map { now + $0 })
            let document = NewTokenDocument(
                name: name, token: secret.text, expiresAt: token.expiresAt?.description,
                remote: services.remoteAccess())
            services.changeAdminToken(AdminTokenChange(.create(token), author: principal.author, at: now)) { result in
                respond(Self.response(result) { .json(document) })
            }
        case .revokeToken(let name):
            services.changeAdminToken(AdminTokenChange(.revoke(name: name), author: principal.author, at: now)) {
                result in
                respond(Self.response(result) { .json(AcceptedDocument(accepted: true)) })
            }
        }
    }
}
