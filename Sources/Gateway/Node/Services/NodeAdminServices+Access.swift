import Admin
import HTTP
import Model
import Posix
import Raft
import State
import TLS

/// Admin tokens, join tokens and the cluster's CA.
extension NodeAdminServices {
    var adminTokens: NamedAdminTokens? {
        view.current.flatMap { view in view.mayLackRevocations ? nil : view.served?.adminTokens }
    }

    func isRemoved(_ member: NodeID) -> Bool { MemberDirectory(of: view.current, node).removed.contains(member) }

    func changeAdminToken(_ change: AdminTokenChange, _ completion: @escaping AdminCompletion<Void>) {
        retryingConflicts(completion) { completion in
            propose(.changeAdminToken(change), needing: change.levelRequirement, by: change.author) { outcome in
                let result: Result<Void, AdminError> = outcome.failingIfRefused.map { _ in }
                guard case .failure(.refused(.tooMany)) = result else { return completion(result) }
                revokeExpiredToken(by: change.author) { revocation in
                    // Reporting a conflict repeats the creation.
                    completion(revocation.flatMap { .failure(.refused(.concurrentChange)) })
                }
            }
        }
    }

    /// Makes room for a token. Expired ones stay until then, so that their clients learn why they are refused.
    private func revokeExpiredToken(by author: String, _ completion: @escaping AdminCompletion<Void>) {
        withCurrentState(orFail: completion) { state in
            let (limit, now) = (NamedAdminTokens.Limit.tokens, WallTime.now())
            guard state.adminTokens.entries.count >= limit else { return completion(.success(())) }
            guard let name = state.adminTokens.longestExpired(at: now) else {
                let reason = "more than \(limit) tokens, and none has expired; revoke one with `gwnode tokens revoke`"
                return completion(.failure(.notPossible(reason)))
            }
            let revocation = AdminTokenChange(.revoke(name: name), author: author, at: now)
            // A refusal only means that somebody else has revoked the token.
            propose(conditional(.changeAdminToken(revocation), on: .expiredToken(name, at: now))) { result in
                completion(result.map { _ in })
            }
        }
    }

    func remoteAccess() -> RemoteAccessDocument {
        let addresses = MemberDirectory(of: view.current, node).members.compactMap { member -> String? in
            if member.id == node.node.id, let own = node.remoteAdmin?.address, !own.ip.isUnspecified { return "\(own)" }
            return AdminAddress(parsing: member.admin)?.isLocal == false ? member.admin : nil
        }
        let usesNodeCertificate = node.remoteAdmin.map { $0.certificate == nil } ?? node.adminTLS
        let authorities =
            usesNodeCertificate ? node.certificate.flatMap { try? PEMFile.certificates($0.authority) } : nil
        return RemoteAccessDocument(
            addresses: addresses, authority: authorities.map { String(decoding: $0.flatMap(\.pem), as: UTF8.self) })
    }

    func changeTrust(_ change: TrustChange, _ completion: @escaping AdminCompletion<Void>) {
        guard change.action == .startRotation else { return commit(.changeTrust(change), completion) }
        // The key of the new CA will be sealed, so the cluster needs an encryption key first.
        introduceFirstKey(by: change.author) { result in
            switch result {
            case .success: commit(.changeTrust(change), completion)
            case .failure(let error): completion(.failure(error))
            }
        }
    }

    func createJoinToken(
        uses: Int, lifetimeSeconds: Int, author: String,
        _ completion: @escaping AdminCompletion<NewJoinTokenDocument>
    ) {
        // Checking this first spares a cluster that was set up by hand an encryption key that it has no use for. A node
        // that has just joined lists no peers, and may not have applied the CA yet.
        guard node.peers.isEmpty || view.current?.raft.hasQuorum != true || view.current?.state.trust.authority != nil
        else {
            return completion(.failure(.refused(.trust(.noAuthority))))
        }
        withEncryptionKey(by: author) { result in
            do throws(AdminError) {
                let (key, token) = (try result.get(), JoinToken.random())
                guard
                    let record = try? JoinTokenRecord(
                        token, sealedWith: key, uses: uses, lifetimeSeconds: lifetimeSeconds, at: .now())
                else { throw .unavailable("cannot encrypt the token") }
                let document = NewJoinTokenDocument(token, record, address: node.localPeer.map { "\($0.raft)" } ?? "")
                commit(.changeTrust(TrustChange(.createToken(record), author: author, at: .now()))) {
                    completion($0.map { document })
                }
            } catch { completion(.failure(error)) }
        }
    }
}
