import CLinux
import Configuration
import Glibc
import Model
import Posix
import Raft
import State
import TLS

/// Offline access to the data directory of a node that is not running. Changes are made as the directory's owner, so
/// that the node can read the files afterwards.
package struct OfflineDataDirectory: Sendable {
    package let configuration: NodeConfiguration
    private let disk = PosixFileSystem()

    package var directory: String { configuration.dataDirectory }

    package init(configPath: String) throws(CommandError) {
        let bytes = try CommandLineFileIO.readConfiguration(configPath, as: .node)
        do throws(ConfigurationProblems) {
            configuration = try NodeConfiguration.read(bytes, file: configPath)
        } catch {
            throw CommandError(.failure, lines: error.problems.map(\.description))
        }
    }

    package init(_ configuration: NodeConfiguration) { self.configuration = configuration }

    /// A directory that cannot be read counts as having data, so that nobody is advised to replace it.
    package static func hasNodeData(_ directory: String) -> Bool {
        access("\(directory)/identity", F_OK) == 0 || accessError(directory) != nil
    }

    /// Returns the error that hides whether the directory has data.
    package static func accessError(_ directory: String) -> SystemError? {
        // Unlike access(2), this respects the capabilities of a user other than root.
        var status = stat()
        if stat("\(directory)/identity", &status) == 0 || errno == ENOENT || errno == ENOTDIR { return nil }
        return SystemError("read the data directory", directory)
    }

    package static func hasRun(_ directory: String) -> Bool { access("\(directory)/starts", F_OK) == 0 }

    /// Leaves a note for `init` and `join`, which cannot ask the cluster about an existing node.
    package static func markRemoved(_ directory: String) { try? replaceFile("\(directory)/removed", with: []) }

    package static func wasRemoved(_ directory: String) -> Bool { access("\(directory)/removed", F_OK) == 0 }

    package func requireEmptyDirectory() throws(CommandError) {
        guard access(directory, F_OK) == 0 else { return }
        try CommandError.wrap { () throws(StorageError) in
            try NodeStorage.expectEmpty(directory, disk)
        }
    }

    /// Initializes the directory from a snapshot. `finish` adds further files.
    package func restore(
        _ snapshot: RaftSnapshot, cluster: ClusterIncarnation, finish: (NodeConfiguration) throws -> Void
    ) throws(CommandError) {
        try CommandError.wrap { () throws(SystemError) in try makeDirectories(directory) }
        try asOwner { node in
            let lock = try DirectoryLock(directory: node.dataDirectory)
            try NodeStorage.restore(snapshot, in: node.dataDirectory, disk: disk, owner: owner, cluster: cluster)
            try NodeTrustFiles(dataDirectory: node.dataDirectory).markAsNewCluster(for: node)
            try finish(node)
            withExtendedLifetime(lock) {}
        }
    }

    /// Makes this the only node of a new cluster, replacing whatever an interrupted attempt has left.
    package func found(
        _ snapshot: RaftSnapshot, _ keyring: EncryptionKeyring, key: PrivateKey, certificate: [UInt8],
        authority: [UInt8]
    ) throws(CommandError) {
        try asOwner { node in try removeFiles(in: node.dataDirectory, except: []) }
        try restore(snapshot, cluster: .random()) { node in
            var file = EncryptionKeyFile(path: node.encryptionKeyPath)
            if let current = keyring.current { try file.replace(with: current) }
            for other in keyring.keys.values { try file.add(other) }
            let files = NodeTrustFiles(dataDirectory: node.dataDirectory)
            try files.save(authorities: authority)
            try files.install(certificate, key)
            try files.save(NodeTrustFiles.Settings(policy: PeerPolicy(keys: [:])))
            try disk.syncDirectory(node.dataDirectory)
        }
    }

    /// Gives a new member an empty log and what it needs to reach the others.
    package func prepareToJoin(_ grant: JoinGrant) throws(CommandError) {
        try asOwner { node in
            let lock = try DirectoryLock(directory: node.dataDirectory)
            // An interrupted attempt may have had another ID.
            try removeFiles(in: node.dataDirectory, except: [NodeTrustFiles.directoryName])
            let files = NodeTrustFiles(dataDirectory: node.dataDirectory)
            try files.save(authorities: grant.authority)
            try files.install(grant.certificate, forKey: NodeTrustFiles.joinKeyNumber)
            let keys = Dictionary(grant.peers.map { ($0.id, [$0.key]) }) { first, _ in first }
            try files.save(NodeTrustFiles.Settings(policy: PeerPolicy(keys: keys)))
            try LastKnownMembers(dataDirectory: node.dataDirectory).save(
                grant.peers.map { PeerAddress(id: $0.id, address: $0.raft) })
            var recovered = NodeStorage<PosixFileSystem>.Recovered()
            _ = try NodeStorage.open(node.dataDirectory, disk: disk, owner: owner, into: &recovered)
            withExtendedLifetime(lock) {}
        }
    }

    /// Moves everything into a new folder below `previous`, and returns its path.
    package func setAside(withNodeFile text: [UInt8]) throws(CommandError) -> String {
        let folder = "\(DirectoryLock.previousDataName)/\(WallTime.now().description.filter { $0 != ":" })"
        try CommandError.wrap { () throws(SystemError) in try makeDirectories(directory) }
        try asOwner { node in
            let path = node.dataDirectory
            let lock = try DirectoryLock(directory: path)
            for name in [DirectoryLock.previousDataName, folder] { try disk.createDirectory("\(path)/\(name)") }
            try replaceFile("\(path)/\(folder)/node.json5", with: text)
            // Without its identity, what an interruption leaves behind counts as lost data, and is set aside again.
            let names = try disk.names(in: path).filter { !DirectoryLock.ignoredNames.contains($0) }
            for name in names.filter({ $0 == "identity" }) + names.filter({ $0 != "identity" }) {
                guard rename("\(path)/\(name)", "\(path)/\(folder)/\(name)") == 0 else {
                    throw SystemError("move", "\(path)/\(name)")
                }
            }
            for changed in ["\(path)/\(folder)", path] { try disk.syncDirectory(changed) }
            withExtendedLifetime(lock) {}
        }
        return "\(directory)/\(folder)"
    }

    /// Returns the path of the node file that was last set aside in this data directory, if any.
    package static func previousNodeFile(in directory: String) -> String? {
        let folder = "\(directory)/\(DirectoryLock.previousDataName)"
        return (try? PosixFileSystem().names(in: folder).max()).map { "\(folder)/\($0)/node.json5" }
    }

    private func removeFiles(in path: String, except kept: [String]) throws(SystemError) {
        for name in try disk.names(in: path) where !(kept + DirectoryLock.ignoredNames).contains(name) {
            TemporaryDirectory.remove("\(path)/\(name)")
        }
    }

    /// Saves the node's encryption key. This also works while the node runs, which notices the file within a second.
    package func store(_ key: SealingKey) throws(CommandError) {
        // The previous key is read first, because the owner may be unable to read a file that root has copied.
        let previous = EncryptionKeyFile(path: configuration.encryptionKeyPath).key
        try asOwner { node in
            var file = EncryptionKeyFile(path: node.encryptionKeyPath)
            try file.replace(with: key)
            if let previous { try file.add(previous) }
        }
    }

    /// Recovers the node's storage and passes its contents to `body`. If `body` returns a change, the node becomes a
    /// single-member cluster; nil leaves the storage unchanged.
    package func forceNewCluster(
        _ body: (NodeStorage<PosixFileSystem>.Recovered) throws(CommandError) -> ForcedClusterChange?
    ) throws(CommandError) {
        try asOwner { node in
            let lock = try DirectoryLock(directory: node.dataDirectory)
            try forceNewCluster(inLocked: node.dataDirectory, body)
            withExtendedLifetime(lock) {}
        }
    }

    /// Does the same in a directory whose lock this process already holds.
    package func forceNewCluster(
        inLocked directory: String,
        _ body: (NodeStorage<PosixFileSystem>.Recovered) throws(CommandError) -> ForcedClusterChange?
    ) throws {
        var recovered = NodeStorage<PosixFileSystem>.Recovered()
        var storage = try NodeStorage.open(directory, disk: disk, owner: owner, into: &recovered)
        guard let change = try body(recovered) else { return }
        try storage.forceNewCluster(
            after: recovered, from: change.plan.amendedState, running: change.plan.commands,
            boot: .random(in: 1...UInt64.max), cluster: change.cluster)
    }

    package struct ForcedClusterChange {
        var plan: ForcedClusterPlan
        var cluster: ClusterIncarnation

        package init(_ plan: ForcedClusterPlan, cluster: ClusterIncarnation) {
            self.plan = plan
            self.cluster = cluster
        }
    }

    private var owner: NodeStorage<PosixFileSystem>.Owner {
        .init(
            cluster: configuration.cluster, node: configuration.node.id,
            newIncarnation: .random(in: 1...UInt64.max), created: WallTime.now().description)
    }

    private func asOwner(_ body: (NodeConfiguration) throws -> Void) throws(CommandError) {
        try Self.asOwner(of: directory) { path in
            var node = configuration
            node.dataDirectory = path
            if let key = node.encryptionKey, key.hasPrefix("\(directory)/") {
                node.encryptionKey = path + key.dropFirst(directory.count)
            }
            try body(node)
        }
    }

    /// Runs `body` as the user who owns the directory, if this process runs as root. `body` gets a path that this user
    /// can follow, because systemd keeps the directories of dynamic users below one that only root may enter.
    package static func asOwner<Value>(of directory: String, _ body: (String) throws -> Value) throws(CommandError)
        -> Value
    {
        let (descriptor, group) = (open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC), getegid())
        defer { close(descriptor) }
        var status = stat()
        guard geteuid() == 0, fstat(descriptor, &status) == 0, status.st_uid != 0 else {
            return try CommandError.wrap { try body(directory) }
        }
        defer { precondition(seteuid(0) == 0 && setegid(group) == 0, "root can return to its own identity") }
        guard setgroups(0, nil) == 0, setegid(status.st_gid) == 0, seteuid(status.st_uid) == 0 else {
            let reason = SystemError.message(for: errno)
            throw CommandError(
                .failure, "cannot become the owner of \(directory): \(reason); run this command as that user")
        }
        let path = "/proc/self/fd/\(descriptor)"
        do throws(CommandError) { return try CommandError.wrap { try body(path) } } catch {
            throw CommandError(error.code, lines: error.lines.map { $0.replacing(path, with: directory) })
        }
    }
}
