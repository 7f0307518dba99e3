import CLinux
import Configuration
import Glibc
import Model
import Posix
import Raft
import TLS

/// Offline access to the data directory of a node that is not running. Changes are made as the directory's owner, so
/// that the node can read the files afterwards.
struct OfflineDataDirectory: Sendable {
    let configuration: NodeConfiguration
    private let disk = PosixFileSystem()

    var directory: String { configuration.dataDirectory }

    init(configPath: String) throws(CommandError) {
        let bytes = try CommandLineFileIO.readConfiguration(configPath, as: .node)
        do throws(ConfigurationProblems) {
            configuration = try NodeConfiguration.read(bytes, file: configPath)
        } catch {
            throw CommandError(.failure, lines: error.problems.map(\.description))
        }
    }

    func requireEmptyDirectory() throws(CommandError) {
        guard access(directory, F_OK) == 0 else { return }
        try Self.mappingErrors { () throws(StorageError) in
            try NodeStorage.expectEmpty(directory, disk)
        }
    }

    func restore(_ snapshot: RaftSnapshot, cluster: ClusterIncarnation) throws(CommandError) {
        try switchToDirectoryOwner()
        try Self.mappingErrors { () throws(StorageError) in
            do throws(SystemError) { try makeDirectories(directory) } catch { throw .system(error) }
            let lock = try DirectoryLock(directory: directory)
            try NodeStorage.restore(snapshot, in: directory, disk: disk, owner: owner, cluster: cluster)
            withExtendedLifetime(lock) {}
        }
    }

    /// Saves the node's encryption key. This also works while the node runs, which notices the file within a second.
    func store(_ key: SealingKey) throws(CommandError) {
        // The previous key is read first, because the owner may be unable to read a file that root has copied.
        var file = EncryptionKeyFile(path: configuration.encryptionKeyPath)
        try switchToDirectoryOwner()
        do throws(SystemError) { try file.replace(with: key) } catch {
            throw CommandError(.failure, "cannot save the encryption key: \(error); \(error.hint)")
        }
    }

    /// Recovers the node's storage and passes its contents to `body`. If `body` returns a change, the node becomes a
    /// single-member cluster; nil leaves the storage unchanged.
    func forceNewCluster(
        _ body: (NodeStorage<PosixFileSystem>.Recovered) throws(CommandError) -> ForcedClusterChange?
    ) throws(CommandError) {
        try switchToDirectoryOwner()
        let lock = try Self.mappingErrors { () throws(StorageError) in try DirectoryLock(directory: directory) }
        var recovered = NodeStorage<PosixFileSystem>.Recovered()
        var storage = try Self.mappingErrors { () throws(StorageError) in
            try NodeStorage.open(directory, disk: disk, owner: owner, into: &recovered)
        }
        if let change = try body(recovered) {
            try Self.mappingErrors { () throws(StorageError) in
                try storage.forceNewCluster(
                    after: recovered, running: change.commands, boot: .random(in: 1...UInt64.max),
                    cluster: change.cluster)
            }
        }
        withExtendedLifetime(lock) {}
    }

    struct ForcedClusterChange {
        var commands: [[UInt8]]
        var cluster: ClusterIncarnation
    }

    private var owner: NodeStorage<PosixFileSystem>.Owner {
        .init(
            cluster: configuration.cluster, node: configuration.node.id,
            newIncarnation: .random(in: 1...UInt64.max), created: WallTime.now().description)
    }

    /// When running as root, switches to the user that owns the data directory. The switch is permanent, which is fine
    /// because the process exits after one command.
    private func switchToDirectoryOwner() throws(CommandError) {
        var status = stat()
        guard geteuid() == 0, stat(directory, &status) == 0, status.st_uid != 0 else { return }
        guard setgroups(0, nil) == 0, setgid(status.st_gid) == 0, setuid(status.st_uid) == 0 else {
            let reason = SystemError.message(for: errno)
            throw CommandError(
                .failure, "cannot become the owner of \(directory): \(reason); run this command as that user")
        }
    }

    private static func mappingErrors<Value: ~Copyable>(
        _ body: () throws(StorageError) -> Value
    ) throws(CommandError) -> Value {
        do throws(StorageError) { return try body() } catch { throw CommandError(.failure, error.description) }
    }
}
