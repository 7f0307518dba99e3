import Admin
import CLinux
import Configuration
import Glibc
import Model
import Node
import Posix
import Raft
import State

/// The place where `init` and `join` put a node: the systemd service, or a directory.
struct NodeInstallation {
    private static let serviceDataDirectory = "/var/lib/gwnode"
    /// A node opens its ports and checks its routers a moment after it has caught up.
    private static let settlingTime = Nanoseconds.milliseconds(600)
    private static let improvementTimeout = Nanoseconds.seconds(5)

    /// The directory given with `--directory`, or nil for the service.
    let directory: String?
    private var movedDataDirectory: String?

    init(directory: String?) throws(CommandError) {
        self.directory = directory
        if directory == nil, geteuid() != 0 {
            throw CommandError(.failure, "setting up the service needs root; use sudo, or --directory DIR")
        }
        if directory == nil, Self.systemctlPath == nil {
            throw CommandError(
                .failure, "this machine has no systemctl; use --directory DIR, and start the node yourself")
        }
        if let directory, absolutePath("\(directory)/admin.sock").utf8.count > UnixSocket.maxPathLength {
            throw CommandError(.failure, "the path of \(directory) is too long for a Unix socket; use a shorter one")
        }
    }

    var nodeFile: String { directory.map { "\($0)/node.json5" } ?? ServiceEnvironment.nodeFile }
    var dataDirectory: String { movedDataDirectory ?? directory.map { "\($0)/data" } ?? Self.serviceDataDirectory }

    private var dataDirectoryInFile: String { movedDataDirectory ?? (directory == nil ? dataDirectory : "data") }

    /// Continues with the previous node's data directory if the operator has chosen another one.
    mutating func keepDataDirectory(of previous: PreviousNodeFile) {
        if previous.file.string(at: ["dataDirectory"]) == dataDirectoryInFile { return }
        movedDataDirectory = absolutePath(previous.node.dataDirectory)
    }

    /// This file exists while a command has written data that no node has used yet. It becomes the node file.
    private var draft: String { nodeFile + ".unfinished" }

    /// Returns the node that an earlier `init` or `join` has set up here, if any, whether or not it can run.
    func configuredNode() throws(CommandError) -> NodeConfiguration? {
        guard access(nodeFile, F_OK) == 0 else { return nil }
        let node = try OfflineDataDirectory(configPath: nodeFile).configuration
        guard node.peers.isEmpty else {
            throw CommandError(
                .failure,
                "\(nodeFile) was written by hand; to keep it, run `gwnode members add` on a member, and then "
                    + "`gwnode join` with --config; or move the file away to start anew")
        }
        return node
    }

    static func runningPID(of node: NodeConfiguration) -> Int32? {
        DirectoryLock.recordedPID(at: "\(node.dataDirectory)/\(DirectoryLock.fileName)").flatMap {
            ProcessHandle(pid: $0) == nil ? nil : $0
        }
    }

    /// Returns why the node's data is of no use to it, if so.
    static func defect(of node: NodeConfiguration) -> String? {
        if !OfflineDataDirectory.hasNodeData(node.dataDirectory) {
            return "\(node.dataDirectory) has lost the data of \(node.node.name)"
        }
        if OfflineDataDirectory.wasRemoved(node.dataDirectory) {
            return "\(node.node.name) was removed from cluster \(node.cluster)"
        }
        return RollbackFile(dataDirectory: node.dataDirectory).load().map {
            "the data of \(node.node.name) was rolled back, and \($0.intactNode) has the newer data"
        }
    }

    /// Stops the node, and moves its file and its data into a new folder of the data directory, which may be a mount point.
    /// Returns that folder.
    func setAside(_ node: NodeConfiguration) throws(CommandError) -> String {
        if directory == nil { try Self.systemctl(["stop", "gwnode"]) }
        let text = try CommandLineFileIO.readConfiguration(nodeFile, as: .node)
        let folder = try OfflineDataDirectory(node).setAside(withNodeFile: text)
        guard unlink(nodeFile) == 0 else { throw CommandError(.failure, "\(SystemError("remove", nodeFile))") }
        return folder
    }

    /// Creates the directories, and runs `body` while no other command or node can use them. The data directory is
    /// empty, unless an interrupted command has left files in it.
    func withExclusiveAccess<Value>(_ body: () throws(CommandError) -> Value) throws(CommandError) -> Value {
        let parent = directory ?? String(ServiceEnvironment.nodeFile.dropLast("/node.json5".count))
        try CommandError.wrap { () throws(SystemError) in
            // The service's user must be able to read the node file, whatever the umask is.
            if directory == nil, mkdir(parent, 0o755) == 0 { chmod(parent, 0o755) }
            try makeDirectories(parent)
            try makeDirectories(dataDirectory)
        }
        let lock = open(parent, O_RDONLY | O_CLOEXEC)
        defer { close(lock) }
        guard flock(lock, LOCK_EX | LOCK_NB) == 0, access(nodeFile, F_OK) != 0 else {
            throw CommandError(.failure, "another gwnode command is setting up \(parent); wait for it")
        }
        let names = try CommandError.wrap { () throws(SystemError) in try PosixFileSystem().names(in: dataDirectory) }
        let isUnfinished = access(draft, F_OK) == 0 && !OfflineDataDirectory.hasRun(dataDirectory)
        if !isUnfinished, let name = names.filter({ !DirectoryLock.ignoredNames.contains($0) }).min() {
            throw CommandError(
                .failure,
                "\(dataDirectory) is not empty (it contains '\(name)'); if that node is gone for good, empty it")
        }
        try CommandLineFileIO.write([], to: draft)
        return try body()
    }

    /// Returns the node file for these settings, and the node that it describes.
    func render(_ settings: GeneratedNodeFile, id: NodeID) throws(CommandError) -> (text: [UInt8], NodeConfiguration) {
        let text = settings.text(
            id: id, dataDirectory: dataDirectoryInFile,
            adminSocket: directory == nil ? AdminClientOptions.serviceSocket : "admin.sock")
        do throws(ConfigurationProblems) {
            return (Array(text.utf8), try NodeConfiguration.read(Array(text.utf8), file: nodeFile))
        } catch { throw CommandError(.failure, lines: error.problems.map(\.description)) }
    }

    /// Writes the node file. This comes last, because the service starts at boot once that file exists.
    func finish(nodeFile text: [UInt8]) throws(CommandError) {
        try CommandLineFileIO.write(text, to: draft)
        guard chmod(draft, 0o644) == 0, rename(draft, nodeFile) == 0 else {
            throw CommandError(.failure, "\(SystemError("write", nodeFile))")
        }
    }

    func client() throws(CommandError) -> ClusterAdminClient {
        try AdminClientOptions(addresses: nil, configPath: nodeFile).makeClient(
            singleNode: true, ignoresUserToken: true)
    }

    /// Starts the service and reports whether failover works, or prints how to start the node.
    func start(_ node: NodeConfiguration, within timeout: Nanoseconds) throws(CommandError) {
        guard directory == nil else {
            return Terminal.write("Start it with:\n  gwnode run --config \(printable(nodeFile))\n")
        }
        for arguments in [["daemon-reload"], ["enable", "--quiet", "gwnode"], ["start", "gwnode"]] {
            try Self.systemctl(arguments)
        }
        let (client, deadline) = (try client(), Instant.now() + timeout)
        var latest: (readiness: FailoverReadiness, since: Instant)?
        while true {
            let (readiness, now) = (
                (try? client.status()).flatMap { FailoverReadiness($0, of: node.node.id) }, Instant.now()
            )
            if readiness != latest?.readiness { latest = readiness.map { ($0, now) } }
            if let (readiness, since) = latest,
                now >= min(since + (readiness.mayImprove ? Self.improvementTimeout : Self.settlingTime), deadline)
            {
                return Terminal.write("\(node.node.name) is running. \(readiness)\n")
            }
            guard now < deadline else {
                throw CommandError(
                    .failure,
                    "\(node.node.name) has started but has not caught up with the cluster; see `gwnode status` and "
                        + "`journalctl -u gwnode`")
            }
            sleep(for: .milliseconds(100))
        }
    }

    private static var systemctlPath: String? {
        (environmentVariable("PATH") ?? "/usr/bin:/bin").split(separator: ":").map { "\($0)/systemctl" }
            .first { access($0, X_OK) == 0 }
    }

    private static func systemctl(_ arguments: [String]) throws(CommandError) {
        let termination = try CommandError.wrap { () throws(SystemError) in
            try ChildProcess(systemctlPath ?? "systemctl", arguments).wait()
        }
        guard termination == .exited(status: 0) else {
            throw CommandError(
                .failure,
                "`systemctl \(arguments.joined(separator: " "))` failed with \(termination); see `journalctl -u gwnode`, "
                    + "and run this command again")
        }
    }
}

extension JoinToken {
    init(file path: String) throws(CommandError) {
        let text = String(decoding: try CommandLineFileIO.read(path, limit: 4096), as: UTF8.self)
        guard let token = JoinToken(parsing: text.filter { !$0.isWhitespace }) else {
            throw CommandError(
                .failure,
                "\(CommandLineFileIO.displayName(of: path)) does not hold a join token; it must contain only the word "
                    + "that begins with gwjoin_")
        }
        self = token
    }
}
