import Admin
import Configuration
import Model
import Posix
import Raft
import State
import Synchronization
import TLS

/// The node that receives a secret or a private key seals it, so the plain text never reaches the Raft log.
extension NodeAdminServices {
    /// Whether a passphrase is being turned into a key. That takes much memory, so only one backup does it at a time.
    private static let isExporting = Atomic(false)
    private static let keySaveTimeout = Nanoseconds.seconds(5)

    func editSecrets(_ edit: SecretEdit, by author: String, _ done: @escaping AdminCompletion<Void>) {
        retryingConflicts(done) { done in attempt(edit, by: author, done) }
    }

    private func attempt(_ edit: SecretEdit, by author: String, _ done: @escaping AdminCompletion<Void>) {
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
            case .restoreCertificate(let name):
                guard let previous = state.previousCertificates[name] else {
                    return done(.failure(.refused(.secret(.noPreviousCertificate(name)))))
                }
                submit(.setCertificate(name, chain: previous.chain, key: previous.key), by: author, done)
            case .removeSecret(let name): submit(.removeSecret(name), if: .revision(state.revision), by: author, done)
            case .removeCertificate(let name):
                submit(.removeCertificate(name), if: .revision(state.revision), by: author, done)
            case .renewCertificate(let name):
                let term: Term = max(state.leader?.term ?? .zero, state.certificates.term)
                let change = ACMEStateChange(.requestRenewal(name: name), term: term, at: .now())
                commit(.changeCertificates(change), done)
            }
        }
    }

    private func refusal(of edit: SecretEdit, _ state: ClusterState) -> SecretChangeRefusal? {
        switch edit {
        case .setSecret(let name, let value):
            let configuration = dataPlane.withState { $0.unresolvedConfiguration }
            return configuration.flatMap { state.refusal(of: value, for: name, in: $0, dataPlane.keyring) }
        case .setCertificate, .restoreCertificate: return nil
        case .renewCertificate(let name):
            let isManaged = configuration(in: state)?.managedNames().contains { $0.name == name } == true
            return isManaged ? nil : .unknownCertificate(name)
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
        _ bytes: [UInt8], for purpose: String, by author: String, _ done: @escaping AdminCompletion<Void>,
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
        _ change: SecretChange.Change, if precondition: CommandPrecondition? = nil, by author: String,
        _ done: @escaping AdminCompletion<Void>
    ) {
        commit(conditional(.changeSecrets(SecretChange(change, author: author, at: .now())), on: precondition), done)
    }

    /// Returns the problems with the files' secrets and stored certificates.
    func secretProblems(
        of files: [(name: String, configuration: GatewayConfiguration)], in state: ClusterState?,
        _ keyring: EncryptionKeyring
    ) -> [String] {
        files.flatMap { file in
            (state ?? ClusterState()).secretProblems(in: file.configuration, keyring).map { "\(file.name): \($0)" }
        }
    }

    /// Calls `body` if the cluster has the secrets and stored certificates that a configuration needs.
    func checkSecrets<Value>(
        of files: [(name: String, configuration: GatewayConfiguration)],
        orFail completion: @escaping AdminCompletion<Value>, _ body: @escaping @Sendable () -> Void
    ) {
        if secretProblems(of: files, in: view.current?.state, dataPlane.keyring).isEmpty { return body() }
        // A secret that was just set through another node may not have arrived yet.
        withCurrentState(orFail: completion) { state in
            let problems = secretProblems(of: files, in: state, dataPlane.keyring)
            if problems.isEmpty { body() } else { completion(.failure(.invalid(problems))) }
        }
    }

    /// Completes with the key for sealing new values. If necessary, this creates the cluster's first key.
    func withEncryptionKey(by author: String, _ completion: @escaping AdminCompletion<SealingKey>) {
        if let key = dataPlane.keyring.current { return completion(.success(key)) }
        introduceFirstKey(by: author) { result in
            if case .failure(let failure) = result { return completion(.failure(failure)) }
            dataPlane.encryptionKeys.waitForKey { completion($0.map { .success($0) } ?? .failure(.lacksEncryptionKey)) }
        }
    }

    /// Gives the cluster an encryption key unless it has one, without waiting for the other nodes to get it.
    func introduceFirstKey(by author: String, _ completion: @escaping AdminCompletion<Void>) {
        withStateForKeys(by: author, orFail: completion) { state in
            guard state.encryptionKeyID == nil, state.secrets.nextKeyID == nil else { return completion(.success(())) }
            introduceKey(reusesMainKey: true, by: author) { completion($0.map { _ in }) }
        }
    }

    func rotateEncryptionKey(by author: String, _ completion: @escaping AdminCompletion<UInt64>) {
        withStateForKeys(by: author, orFail: completion) { _ in
            introduceKey(reusesMainKey: false, by: author, completion)
        }
    }

    /// Calls `body` on the control thread once the state can name a key, so that a refusal leaves no key file behind.
    private func withStateForKeys<Value>(
        by author: String, orFail completion: @escaping AdminCompletion<Value>,
        _ body: @escaping @Sendable (ClusterState) -> Void
    ) {
        withCurrentState(orFail: completion) { state in
            if state.level >= .third { return body(state) }
            commit(.raiseLevel(.third, author: author, at: .now())) { result in
                if case .failure(let failure) = result { return completion(.failure(failure)) }
                withCurrentState(orFail: completion, body)
            }
        }
    }

    /// Saves a key on this node, and announces it so that the others fetch it. Runs on the control thread, which is the
    /// only one that writes key files.
    private func introduceKey(
        _ newKey: SealingKey = .random(), reusesMainKey: Bool, by author: String,
        until deadline: Instant = .now() + keySaveTimeout, _ completion: @escaping AdminCompletion<UInt64>
    ) {
        var file = EncryptionKeyFile(path: node.encryptionKeyPath)
        let key = (reusesMainKey ? file.key : nil) ?? newKey
        do throws(SystemError) { try file.add(key) } catch {
            // A slow disk finishes the write while the control thread does its other work.
            let retry = ControlLoop.Event.perform {
                introduceKey(newKey, reusesMainKey: reusesMainKey, by: author, until: deadline, completion)
            }
            if error.isUnresponsive, Instant.now() < deadline, context.events.post(retry) { return }
            return completion(.failure(.unavailable("cannot save the encryption key: \(error); \(error.hint)")))
        }
        propose(.changeSecrets(SecretChange(.introduceKey(key.id), author: author, at: .now()))) { result in
            completion(result.map { _ in key.id })
        }
    }

    func exportSnapshot(
        passphrase: String, _ consistency: Consistency,
        _ completion: @escaping AdminCompletion<SnapshotArchive>
    ) {
        guard !Self.isExporting.exchange(true, ordering: .acquiring) else {
            return completion(.failure(.unavailable("another backup with a passphrase is being taken")))
        }
        let finish: AdminCompletion<SnapshotArchive> = { result in
            Self.isExporting.store(false, ordering: .releasing)
            completion(result)
        }
        snapshot(consistency) { result in
            do throws(SystemError) {
                // Deriving a key from the passphrase would delay the control thread's routing tables.
                try Posix.Thread(name: "backup") { finish(result.flatMap { addingKeys(to: $0, passphrase) }) }.detach()
            } catch { finish(.failure(.overloaded)) }
        }
    }

    private func addingKeys(to archive: SnapshotArchive, _ passphrase: String) -> Result<SnapshotArchive, AdminError> {
        guard let state = (try? archive.replicatedState())?.cluster, let current = state.encryptionKeyID else {
            return .success(archive)
        }
        let file = EncryptionKeyFile(path: node.encryptionKeyPath)
        let keys = state.usedEncryptionKeyIDs.sorted().compactMap(file.key(withID:))
        guard keys.contains(where: { $0.id == current }) else { return .failure(.lacksEncryptionKey) }
        var archive = archive
        do throws(TLSError) { archive.encryptionKeys = try PassphraseSealedKeys(keys, passphrase: passphrase) } catch {
            return .failure(.unavailable("\(error)"))
        }
        return .success(archive)
    }
}

extension AdminError {
    fileprivate static let lacksEncryptionKey = AdminError.unavailable(
        "this node or a majority of the voters lacks the encryption key; `gwnode status` shows how to copy it")
}
