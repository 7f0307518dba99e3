import Admin
import Glibc
import Model
import Node
import Posix
import Raft
import State
import TLS

enum SnapshotCommands {
    static func save(
        _ client: ClusterAdminClient, to file: String, _ consistency: AdminServices.Consistency, passphraseFile: String?
    ) throws(CommandError) -> ExitCode {
        var request = AdminClientRequest.get("/v1/snapshot", [], consistency)
        if let passphraseFile {
            let passphrase = try SecretInput.read("passphrase", from: passphraseFile, isNew: true)
            request = .post(request.target, MemberCommands.encoded(PassphraseDocument(passphrase: passphrase)))
        }
        let response = try client.send(request)
        let archive = try decoded(response.body, from: "the node's response")
        if file.hasSuffix("/") { throw CommandError(.failure, "\(file) is a directory; name a file in it") }
        let isPiped = CommandLineFileIO.isStandardOutput(file)
        try CommandLineFileIO.write(response.body, to: file)
        let line =
            "\(isPiped ? "standard output" : printable(file)): \(summary(of: archive))"
            + (archive.encryptionKeys == nil ? "" : ", with the encryption key")
        // If the backup goes to standard output, the summary must go to standard error.
        if isPiped { Terminal.writeNotice(line) } else { Terminal.write(line + "\n") }
        // The state of a newer node cannot be read here, but its backup is still good.
        if archive.encryptionKeys == nil, (try? archive.replicatedState())?.cluster.encryptionKeyID != nil {
            Terminal.writeNotice(
                "warning: the backup lacks the encryption key, which its secrets and certificates need; "
                    + "add --passphrase-file FILE to include it, or save a node's encryption.key separately")
        }
        return .success
    }

    static func show(_ file: String, passphraseFile: String?) throws(CommandError) -> ExitCode {
        let backup = try BackupFile(file, passphraseFile.map { .passphraseFile($0) } ?? .withoutKey)
        let (archive, state) = (backup.archive, backup.state)
        var table = TextTable(columns: [.left, .left])
        let members = state.cluster.members.keys.sorted().map(\.description).joined(separator: ", ")
        let rows = [
            ("cluster", archive.cluster), ("taken", "\(archive.takenAt) at node \(archive.takenBy)"),
            ("configuration", "revision \(archive.revision)"), ("keys", "\(archive.keyCount)"),
            ("members", members), ("entry", "\(archive.index), term \(archive.term)"),
            ("secrets", "\(state.cluster.secrets.values.count)"),
            ("certificates", "\(state.cluster.secrets.certificates.count + state.cluster.certificates.entries.count)"),
            ("encryption", keyStatus(of: backup)), ("state", "\(archive.state.count) bytes, intact"),
        ]
        for (name, value) in rows { table.add([.init(name, .heading), .init(value)]) }
        Terminal.write(table.lines(coloured: Terminal.isColoured).map { $0 + "\n" }.joined())
        return .success
    }

    private static func keyStatus(of backup: BackupFile) -> String {
        guard let id = backup.keyring.currentID.map(SealingKey.name) else { return "no key is needed" }
        if backup.keyring.current != nil { return "key \(id), included; the passphrase is correct" }
        return backup.archive.encryptionKeys == nil
            ? "key \(id), not included; save a node's encryption.key separately"
            : "key \(id), included under a passphrase"
    }

    static func restore(
        _ file: String, configPath: String, token: String?, keySource: BackupKeySource, isConfirmed: Bool
    ) throws(CommandError) -> ExitCode {
        let backup = try BackupFile(file, keySource)
        let archive = backup.archive
        var state = backup.state
        let node = try OfflineDataDirectory(configPath: configPath)
        guard archive.cluster == node.configuration.cluster else {
            throw CommandError(
                .failure,
                "\(file) belongs to cluster '\(archive.cluster)', but \(configPath) to '\(node.configuration.cluster)'; "
                    + "use a backup and a node file of the same cluster")
        }
        let voters = node.configuration.peers.map(\.id)
        let isFirstNode = token == nil
        let token = try restoreToken(token, for: voters, in: configPath)
        let incarnation = ClusterIncarnation(token: token, stateChecksum: archive.checksum, members: voters)
        try node.requireEmptyDirectory()
        if let notice = backup.keyNotice { Terminal.writeNotice(notice) }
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
        try node.restore(snapshot, cluster: incarnation) { try backup.installKeys(for: $0, mayCreate: isFirstNode) }
        Terminal.write(
            """
            \(node.directory) holds \(summary(of: archive)), incarnation \(incarnation)
            Next, on each other machine, before you start any node: gwnode snapshot restore FILE --config NODE-FILE --token \(token)\(keySource.option) --yes

            """)
        return .success
    }

    /// Returns the token of a restore. A new one ends with the voters' IDs, so that a node file with other peers is
    /// refused at once, and not only when its node starts.
    private static func restoreToken(_ given: String?, for voters: [NodeID], in configPath: String) throws(CommandError)
        -> String
    {
        guard !voters.isEmpty else {
            throw CommandError(
                .failure, "\(configPath) lists no peers; delete it, and restore with `gwnode init --from BACKUP`")
        }
        let ids = voters.map(\.description)
        guard let given else {
            return "\(String(UInt64.random(in: 1...UInt64.max), radix: 16))@\(ids.joined(separator: ","))"
        }
        let parts = given.split(separator: "@")
        guard parts.count == 2, UInt64(parts[0], radix: 16) != nil else { return given }
        let expected = parts[1].split(separator: ",").map(String.init)
        guard expected != ids, expected.allSatisfy({ UInt16($0) != nil }) else { return given }
        throw CommandError(
            .failure,
            "the first machine was restored with the peers \(expected.joined(separator: ", ")), but \(configPath) lists "
                + "\(ids.joined(separator: ", ")); all node files must list the same peers; nothing was changed")
    }

    private static func decoded(_ bytes: [UInt8], from source: String) throws(CommandError) -> SnapshotArchive {
        do throws(SnapshotArchive.ArchiveError) { return try SnapshotArchive(decoding: bytes) } catch {
            throw CommandError(.failure, "\(source): \(error)")
        }
    }

    private static func summary(of archive: SnapshotArchive) -> String {
        let keys = counted(archive.keyCount, "key")
        return printable(
            "configuration \(archive.revision) and \(keys) of cluster \(archive.cluster), taken \(archive.takenAt)")
    }
}

extension BackupKeySource {
    /// The option with which the other nodes are restored in the same way.
    fileprivate var option: String {
        switch self {
        case .automatic: ""
        case .passphraseFile: " --passphrase-file FILE"
        case .keyFile: " --encryption-key FILE"
        case .withoutKey: " --without-key"
        }
    }
}
