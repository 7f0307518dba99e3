import Glibc
import Model
import Node
import Posix
import State
import TLS

/// Where a restore gets the cluster's encryption key from.
package enum BackupKeySource: Equatable, Sendable {
    /// The backup, if it has the key. The passphrase is then asked for on the terminal.
    case automatic
    case passphraseFile(String)
    /// A copy of `encryption.key` that was saved separately.
    case keyFile(String)
    case withoutKey

    static let options: [OptionSyntax] = [
        .value("--passphrase-file", "FILE", "File with the backup's passphrase. Default: prompt for it."),
        .value("--encryption-key", "FILE", "Copy of encryption.key, for a backup that lacks the key."),
        .flag("--without-key", "Restore without the encryption key. Secrets and certificates are lost."),
    ]

    /// The option with which the other nodes are restored in the same way.
    var option: String {
        switch self {
        case .automatic: ""
        case .passphraseFile: " --passphrase-file FILE"
        case .keyFile: " --encryption-key FILE"
        case .withoutKey: " --without-key"
        }
    }

    init(_ arguments: ParsedArguments) throws(UsageError) {
        let given: [BackupKeySource?] = [
            arguments.value("--passphrase-file").map { .passphraseFile($0) },
            arguments.value("--encryption-key").map { .keyFile($0) },
            arguments.has("--without-key") ? .withoutKey : nil,
        ]
        let sources = given.compactMap(\.self)
        guard sources.count <= 1 else {
            throw UsageError("use only one of --passphrase-file, --encryption-key and --without-key")
        }
        self = sources.first ?? .automatic
    }
}

/// A verified backup, with the encryption keys that the operator has unlocked or supplied.
struct BackupFile {
    let archive: SnapshotArchive
    let state: ReplicatedState
    private(set) var keyring = EncryptionKeyring()

    init(_ path: String, _ source: BackupKeySource) throws(CommandError) {
        let bytes = try CommandLineFileIO.read(path, limit: SnapshotArchive.maxFileBytes)
        do throws(SnapshotArchive.ArchiveError) {
            archive = try SnapshotArchive(decoding: bytes)
            state = try archive.replicatedState()
        } catch {
            throw CommandError(.failure, "\(path): \(error)")
        }
        keyring = EncryptionKeyring(try keys(from: source, path), currentID: state.cluster.encryptionKeyID)
    }

    private func keys(from source: BackupKeySource, _ path: String) throws(CommandError) -> [SealingKey] {
        switch (source, archive.encryptionKeys) {
        case (.withoutKey, _), (.automatic, nil): return []
        case (.keyFile(let file), _):
            let key = try SecretInput.encryptionKey(in: file)
            guard let needed = state.cluster.encryptionKeyID, needed != key.id else { return [key] }
            throw CommandError(
                .failure,
                "\(file) has the encryption key \(key), but \(path) needs \(SealingKey.name(of: needed)); "
                    + "use the key that the cluster had when the backup was taken")
        case (.passphraseFile, nil):
            guard state.cluster.encryptionKeyID != nil else { return [] }
            throw CommandError(
                .failure,
                "\(path) was saved without a passphrase, so it lacks the encryption key; use --encryption-key FILE "
                    + "with a copy of encryption.key, or --without-key")
        case (.automatic, let sealed?):
            guard isatty(STDIN_FILENO) == 1 else {
                throw CommandError(
                    .failure, "\(path) has the encryption key under a passphrase; add --passphrase-file FILE")
            }
            return try Self.open(sealed, passphraseFile: CommandLineFileIO.standardStream, path)
        case (.passphraseFile(let file), let sealed?): return try Self.open(sealed, passphraseFile: file, path)
        }
    }

    private static func open(
        _ sealed: PassphraseSealedKeys, passphraseFile: String, _ path: String
    ) throws(CommandError) -> [SealingKey] {
        let passphrase = try SecretInput.read("passphrase", from: passphraseFile, isNew: false)
        do throws(TLSError) {
            if let keys = try sealed.open(passphrase: passphrase) { return keys }
        } catch { throw CommandError(.failure, "\(error)") }
        throw CommandError(
            .failure, "the passphrase does not open \(path); if it is lost, --without-key restores all but the secrets")
    }

    /// Says what is lost if the cluster is restored with these keys, or nil if nothing is.
    var keyLoss: String? {
        guard keyring.currentID != nil, keyring.current == nil else { return nil }
        return "the cluster's encryption key is not restored. Unless the nodes have it, the cluster gets a "
            + "new one: ACME certificates are ordered again, and secrets and stored certificates must be added again. "
            + "If you have a copy of encryption.key, use --encryption-key FILE, or later `gwnode encryption-key import`."
    }

    /// Writes the encryption keys for `node`, and returns the one in its main key file.
    ///
    /// - Parameter mayCreate: Whether to replace a key that is lost. Only one node of a cluster may do that.
    @discardableResult
    func installKeys(for node: NodeConfiguration, mayCreate: Bool) throws(CommandError) -> SealingKey? {
        var file = EncryptionKeyFile(path: node.encryptionKeyPath)
        do throws(SystemError) {
            if let key = keyring.current, key != file.key { try file.replace(with: key) }
            for key in keyring.keys.values { try file.add(key) }
            if mayCreate, keyring.currentID != nil, file.key == nil { try file.add(.random()) }
        } catch {
            throw CommandError(.failure, "cannot save the encryption key: \(error); \(error.hint)")
        }
        return file.key
    }
}
