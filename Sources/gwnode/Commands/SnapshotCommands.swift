import Admin
import Glibc
import Model
import Posix
import Raft
import State

enum SnapshotCommands {
    static func save(
        _ client: ClusterAdminClient, to file: String, _ consistency: AdminServices.Consistency
    ) throws(CommandError) -> ExitCode {
        let response = try client.send(.get("/v1/snapshot", [], consistency))
        let archive = try decoded(response.body, from: "the node's response")
        if file.hasSuffix("/") { throw CommandError(.failure, "\(file) is a directory; name a file in it") }
        let isPiped = CommandLineFileIO.isStandardOutput(file)
        try CommandLineFileIO.write(response.body, to: file)
        let line = "\(isPiped ? "standard output" : printable(file)): \(summary(of: archive))"
        // If the backup goes to standard output, the summary must go to standard error.
        if isPiped { Terminal.writeNotice(line) } else { Terminal.write(line + "\n") }
        return .success
    }

    static func show(_ file: String) throws(CommandError) -> ExitCode {
        let archive = try read(file)
        let state = try replicatedState(of: archive, file)
        var table = TextTable(columns: [.left, .left])
        let members = state.cluster.members.keys.sorted().map(\.description).joined(separator: ", ")
        let rows = [
            ("cluster", archive.cluster), ("taken", "\(archive.takenAt) at node \(archive.takenBy)"),
            ("configuration", "revision \(archive.revision)"), ("keys", "\(archive.keyCount)"),
            ("members", members), ("entry", "\(archive.index), term \(archive.term)"),
            ("state", "\(archive.state.count) bytes, intact"),
        ]
        for (name, value) in rows { table.add([.init(name, .heading), .init(value)]) }
        Terminal.write(table.lines(coloured: Terminal.isColoured).map { $0 + "\n" }.joined())
        return .success
    }

    static func restore(
        _ file: String, configPath: String, token: String?, isConfirmed: Bool
    ) throws(CommandError) -> ExitCode {
        let archive = try read(file)
        var state = try replicatedState(of: archive, file)
        let node = try OfflineDataDirectory(configPath: configPath)
        guard archive.cluster == node.configuration.cluster else {
            throw CommandError(
                .failure,
                "\(file) belongs to cluster '\(archive.cluster)', but \(configPath) to '\(node.configuration.cluster)'; "
                    + "use a backup and a node file of the same cluster")
        }
        let voters = node.configuration.peers.map(\.id)
        let token = token ?? String(UInt64.random(in: 1...UInt64.max), radix: 16)
        let incarnation = ClusterIncarnation(token: token, stateChecksum: archive.checksum, members: voters)
        try node.requireEmptyDirectory()
        guard isConfirmed else {
            throw CommandError(
                .failure,
                "would restore \(summary(of: archive)) into \(node.directory). Later changes "
                    + "are lost, and nodes with older data must never run again. Add --yes to confirm")
        }
        state.resetForRestore(with: voters)
        let snapshot = RaftSnapshot(
            index: max(archive.index, LogIndex(1)), term: max(archive.term, Term(1)),
            membership: Membership(voters: voters), state: state.encoded())
        try node.restore(snapshot, cluster: incarnation)
        Terminal.write(
            """
            \(node.directory) holds \(summary(of: archive)), incarnation \(incarnation)
            Next, on each other machine, before you start any node: gwnode snapshot restore FILE --config NODE-FILE --token \(token) --yes

            """)
        return .success
    }

    private static func read(_ file: String) throws(CommandError) -> SnapshotArchive {
        try decoded(try CommandLineFileIO.read(file, limit: SnapshotArchive.maxFileBytes), from: file)
    }

    private static func decoded(_ bytes: [UInt8], from source: String) throws(CommandError) -> SnapshotArchive {
        do throws(SnapshotArchive.ArchiveError) { return try SnapshotArchive(decoding: bytes) } catch {
            throw CommandError(.failure, "\(source): \(error)")
        }
    }

    private static func replicatedState(
        of archive: SnapshotArchive, _ file: String
    ) throws(CommandError) -> ReplicatedState {
        do throws(SnapshotArchive.ArchiveError) { return try archive.replicatedState() } catch {
            throw CommandError(.failure, "\(file): \(error)")
        }
    }

    private static func summary(of archive: SnapshotArchive) -> String {
        let keys = counted(archive.keyCount, "key")
        return printable(
            "configuration \(archive.revision) and \(keys) of cluster \(archive.cluster), taken \(archive.takenAt)")
    }
}
