import Admin
import Configuration
import Model
import Posix
import State
import TLS

/// The node that receives a secret or a private key seals it, so the plain text never reaches the Raft log.
extension NodeAdminServices {
    var secretServices: AdminServices.SecretServices {
        .init(edit: editSecrets, rotateKey: rotateEncryptionKey, export: exportSnapshot)
    }

    private func editSecrets(_ edit: SecretEdit, by author: String, _ done: @escaping AdminServices.Completion<Void>) {
        withCurrentState(orFail: done) { state in
            if let refusal = refusal(of: edit, state) { return done(.failure(.refused(.secret(refusal)))) }
            switch edit {
            case .setSecret(let name, let value):
                seal(Array(value.utf8), for: StoredSecret.sealingContext(name), by: author, done) {
                    .setSecret(name, $0)
                }
            case .setCertificate(let name, let bundle):
                seal(bundle.key, for: StoredCertificate.sealingContext(name), by: author, done) {
                    .setCertificate(name, chain: bundle.chain, key: $0)
                }
            case .removeSecret(let name): submit(.removeSecret(name), by: author, done)
            case .removeCertificate(let name): submit(.removeCertificate(name), by: author, done)
            }
        }
    }

    /// Unknown names are refused here, because older nodes could not read a command that is refused only when applied.
    private func refusal(of edit: SecretEdit, _ state: ClusterState) -> SecretChangeRefusal? {
        switch edit {
        case .setSecret(let name, let value):
            let configuration = dataPlane.withState { $0.unresolvedConfiguration }
            return configuration.flatMap { state.refusal(of: value, for: name, in: $0, dataPlane.keyring) }
        case .setCertificate: return nil
        case .removeSecret(let name):
            guard state.secrets.values[name] != nil else { return .unknownSecret(name) }
            return configuration(in: state)?.secretNames.contains(name) == true ? .inUse("the secret \(name)") : nil
        case .removeCertificate(let name):
            guard state.secrets.certificates[name] != nil else { return .unknownCertificate(name) }
            let isUsed = configuration(in: state)?.storedCertificateNames.contains(name) == true
            return isUsed ? .inUse("the certificate \(name)") : nil
        }
    }

    /// Parses the committed configuration, because the served one may still lack a change that was just acknowledged.
    private func configuration(in state: ClusterState) -> GatewayConfiguration? {
        guard state.configuration != nil else { return nil }
        return try? AssembledConfiguration(ConfigurationFile.stored(state.sources), reusing: dataPlane.files).merged
    }

    private func seal(
        _ bytes: [UInt8], for purpose: String, by author: String, _ done: @escaping AdminServices.Completion<Void>,
        _ makeChange: @escaping @Sendable (SealedSecret) -> SecretChange.Change
    ) {
        withEncryptionKey(by: author) { result in
            switch result {
            case .failure(let failure): done(.failure(failure))
            case .success(let key):
                do throws(TLSError) { submit(makeChange(try key.seal(bytes, for: purpose)), by: author, done) } catch {
                    done(.failure(.unavailable("\(error)")))
                }
            }
        }
    }

    private func submit(
        _ change: SecretChange.Change, by author: String, _ done: @escaping AdminServices.Completion<Void>
    ) {
        propose(.changeSecrets(SecretChange(change, author: author, at: .now()))) { result in
            guard case .success(.refused(let refusal)) = result else { return done(result.map { _ in }) }
            done(.failure(.refused(refusal)))
        }
    }

    /// Calls `body` on the control thread, with a state that has every change acknowledged so far.
    func withCurrentState<Value>(
        orFail completion: @escaping AdminServices.Completion<Value>, _ body: @escaping @Sendable (ClusterState) -> Void
    ) {
        readState(.linearizable) { result in
            switch result {
            case .success(let state): body(state)
            case .failure(let failure): completion(.failure(failure))
            }
        }
    }

    /// Returns the problems with a configuration's secrets and stored certificates, by this node's local state.
    func secretProblems(in configuration: GatewayConfiguration, file: String) -> [String] {
        let state = view.current?.state ?? ClusterState()
        return state.secretProblems(in: configuration, dataPlane.keyring).map { "\(file): \($0)" }
    }

    /// Calls `body` if the cluster has the secrets and stored certificates that a configuration needs.
    func checkSecrets<Value>(
        of files: [(name: String, configuration: GatewayConfiguration)],
        orFail completion: @escaping AdminServices.Completion<Value>, _ body: @escaping @Sendable () -> Void
    ) {
        if files.allSatisfy({ secretProblems(in: $0.configuration, file: $0.name).isEmpty }) { return body() }
        // A secret that was just set through another node may not have arrived yet.
        withCurrentState(orFail: completion) { state in
            let problems = files.flatMap { file in
                state.secretProblems(in: file.configuration, dataPlane.keyring).map { "\(file.name): \($0)" }
            }
            if problems.isEmpty { body() } else { completion(.failure(.invalid(problems))) }
        }
    }
}
