import Admin
import HTTP
import Model
import Posix
import Raft
import State
import TLS

extension NodeAdminServices {
    var trustServices: TrustServices { TrustServices(createToken: createJoinToken, change: changeTrust) }

    func changeTrust(_ change: TrustChange, _ completion: @escaping AdminServices.Completion<Void>) {
        guard change.action == .startRotation else { return proposeTrust(change, completion) }
        // The key of the new CA will be sealed, so the cluster needs an encryption key first.
        introduceFirstKey(by: change.author) { result in
            switch result {
            case .success: proposeTrust(change, completion)
            case .failure(let error): completion(.failure(error))
            }
        }
    }

    private func createJoinToken(
        uses: Int, lifetimeSeconds: Int, author: String,
        _ completion: @escaping AdminServices.Completion<NewJoinTokenDocument>
    ) {
        // Checking this first spares a cluster that was set up by hand a feature level that it has no use for.
        guard view.current?.raft.hasQuorum != true || view.current?.state.trust.authority != nil else {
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
                proposeTrust(TrustChange(.createToken(record), author: author, at: .now())) {
                    completion($0.map { document })
                }
            } catch { completion(.failure(error)) }
        }
    }

    private func proposeTrust(_ change: TrustChange, _ completion: @escaping AdminServices.Completion<Void>) {
        if case .revokeToken(let id) = change.action,
            view.current?.state.level ?? .released < TrustChange.requirement.level
        {
            return completion(.failure(.refused(.trust(.unknownToken(id)))))
        }
        propose(.changeTrust(change), needing: [TrustChange.requirement], by: change.author) { result in
            completion(
                result.flatMap { outcome in
                    if case .refused(let refusal) = outcome { .failure(.refused(refusal)) } else { .success(()) }
                })
        }
    }
}
