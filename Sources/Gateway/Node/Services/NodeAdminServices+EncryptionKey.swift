import Admin
import Model
import Posix
import State
import Synchronization
import TLS

extension NodeAdminServices {
    private static let levelRequirement = FeatureLevelRequirement(level: .third, feature: "storing sealed values")
    /// Whether a passphrase is being turned into a key. That takes much memory, so only one backup does it at a time.
    private static let isExporting = Atomic(false)

    /// Completes with the key for sealing new values. If necessary, this first raises the feature level to 3 and creates
    /// the cluster's first key.
    func withEncryptionKey(by author: String, _ completion: @escaping AdminServices.Completion<SealingKey>) {
        if let key = dataPlane.keyring.current { return completion(.success(key)) }
        introduceFirstKey(by: author) { result in
            if case .failure(let failure) = result { return completion(.failure(failure)) }
            dataPlane.encryptionKeys.waitForKey { completion($0.map { .success($0) } ?? .failure(.lacksEncryptionKey)) }
        }
    }

    /// Gives the cluster an encryption key unless it has one, without waiting for the other nodes to get it.
    func introduceFirstKey(by author: String, _ completion: @escaping AdminServices.Completion<Void>) {
        raiseLevel(by: author, orFail: completion) { state in
            guard state.encryptionKeyID == nil, state.secrets.nextKeyID == nil else { return completion(.success(())) }
            introduceKey(reusesMainKey: true, by: author) { completion($0.map { _ in }) }
        }
    }

    func rotateEncryptionKey(by author: String, _ completion: @escaping AdminServices.Completion<UInt64>) {
        raiseLevel(by: author, orFail: completion) { _ in introduceKey(reusesMainKey: false, by: author, completion) }
    }

    /// Raises the feature level, and then calls `body` on the control thread with the current state.
    private func raiseLevel<Value>(
        by author: String, orFail completion: @escaping AdminServices.Completion<Value>,
        _ body: @escaping @Sendable (ClusterState) -> Void
    ) {
        let command = ClusterStateCommand.raiseLevel(Self.levelRequirement.level, author: author, at: .now())
        propose(command, needing: [Self.levelRequirement], by: author) { result in
            if case .failure(let failure) = result { return completion(.failure(failure)) }
            withCurrentState(orFail: completion, body)
        }
    }

    /// Saves a key on this node, and announces it so that the others fetch it. Runs on the control thread, which is the
    /// only one that writes key files.
    private func introduceKey(
        reusesMainKey: Bool, by author: String, _ completion: @escaping AdminServices.Completion<UInt64>
    ) {
        var file = EncryptionKeyFile(path: node.encryptionKeyPath)
        let key = (reusesMainKey ? file.key : nil) ?? .random()
        do throws(SystemError) { try file.add(key) } catch {
            return completion(.failure(.unavailable("cannot save the encryption key: \(error); \(error.hint)")))
        }
        propose(.changeSecrets(SecretChange(.introduceKey(key.id), author: author, at: .now()))) { result in
            completion(result.map { _ in key.id })
        }
    }

    func exportSnapshot(
        passphrase: String, _ consistency: AdminServices.Consistency,
        _ completion: @escaping AdminServices.Completion<SnapshotArchive>
    ) {
        guard !Self.isExporting.exchange(true, ordering: .acquiring) else {
            return completion(.failure(.unavailable("another backup with a passphrase is being taken")))
        }
        let finish: AdminServices.Completion<SnapshotArchive> = { result in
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
