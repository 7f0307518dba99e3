import Admin
import Model
import Posix
import Raft
import State
import TLS

extension NodeAdminServices {
    var accessServices: AdminServices.AccessServices {
        AdminServices.AccessServices(
            tokens: { view.current?.served?.adminTokens },
            isRemoved: { MemberDirectory(of: view.current, node).removed.contains($0) }, change: changeToken,
            remoteAccess: remoteAccess)
    }

    private func changeToken(_ change: AdminTokenChange, _ completion: @escaping AdminServices.Completion<Void>) {
        // The feature level must not rise for a change that cannot succeed.
        if case .revoke(let name) = change.change, view.current?.state.level ?? .released < .third {
            return completion(.failure(.refused(.adminToken(.unknown(name)))))
        }
        let requiredLevel = FeatureLevelRequirement(level: .third, feature: "a named token")
        propose(.changeAdminToken(change), needing: [requiredLevel], by: change.author) { result in
            switch result {
            case .failure(let error): completion(.failure(error))
            case .success(.refused(let refusal)): completion(.failure(.refused(refusal)))
            case .success: pendingTokenChanges.add(change) { completion(.success(())) }
            }
        }
    }

    private func remoteAccess() -> RemoteAccessDocument {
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
}
