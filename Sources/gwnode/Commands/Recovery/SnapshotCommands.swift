import Admin
import Model
import Node
import Posix
import Raft
import State
import TLS

struct SnapshotSaveCommand: Command {
    static let syntax = CommandSyntax(
        name: "snapshot save", section: .recover, operands: "FILE", operandCount: 1...1,
        options: OptionSyntax.access + [
            .stale,
            .value("--passphrase-file", "FILE", "Include the encryption key, under the passphrase in FILE; - prompts."),
            .flag("--key-saved-separately", "Succeed without the encryption key, because you keep a copy of it."),
        ],
        summary: "Saves a backup of the cluster's state.",
        details: """
            The backup contains the configuration with its history, the members, the events, and all keys with their \
            values, so treat it as sensitive. An existing FILE is replaced only when the new one is complete. Use - to \
            write to standard output.

            Secrets and private keys in it are sealed. To restore them, you need the cluster's encryption key: include \
            it with --passphrase-file, or save a node's encryption.key and add --key-saved-separately. With neither \
            option, a backup that has secrets or certificates is written, but the command fails.
            """,
        examples: [
            (
                "gwnode snapshot save /var/backups/gwnode.snapshot --passphrase-file /root/passphrase",
                "Take a nightly backup from cron, with the encryption key"
            )
        ])

    private let access: AdminClientOptions
    private let file: String
    private let consistency: AdminServices.Consistency
    private let passphraseFile: String?
    private let isKeySavedSeparately: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        try arguments.refuse("--key-saved-separately", with: "--passphrase-file")
        isKeySavedSeparately = arguments.has("--key-saved-separately")
        (access, file) = (try .init(arguments), arguments.operands[0])
        (consistency, passphraseFile) = (arguments.consistency, arguments.value("--passphrase-file"))
    }

    func run() throws(CommandError) {
        let client = try access.makeClient()
        var request = AdminClientRequest.get("/v1/snapshot", [], consistency)
        if let passphraseFile {
            let passphrase = try SecretInput.read("passphrase", from: passphraseFile, isNew: true)
            request = .post(request.target, json: PassphraseRequest(passphrase: passphrase))
        }
        let response = try client.send(request)
        let archive: SnapshotArchive
        do throws(SnapshotArchive.ArchiveError) { archive = try SnapshotArchive(decoding: response.body) } catch {
            throw CommandError(.failure, "the node's response: \(error)")
        }
        if file.hasSuffix("/") { throw CommandError(.failure, "\(file) is a directory; name a file in it") }
        let isPiped = CommandLineFileIO.isStandardOutput(file)
        try CommandLineFileIO.write(response.body, to: file)
        let line =
            "\(isPiped ? "standard output" : printable(file)): \(summary(of: archive))"
            + (archive.encryptionKeys == nil ? "" : ", with the encryption key")
        // If the backup goes to standard output, the summary must go to standard error.
        if isPiped { Terminal.writeNotice(line) } else { Terminal.write(line + "\n") }
        if archive.encryptionKeys == nil, !isKeySavedSeparately { try requireNoKey(archive) }
    }

    /// The file is written first, because a backup without the key is better than none.
    private func requireNoKey(_ archive: SnapshotArchive) throws(CommandError) {
        let state: ClusterState? = (try? archive.replicatedState())?.cluster
        if state?.hasSealedValuesBesidesCA == false { return }
        let need: String =
            state == nil
            ? "and this version of gwnode cannot tell whether it has secrets"
            : "so its secrets and certificates cannot be restored"
        throw CommandError(
            .failure,
            "the backup was written, but lacks the encryption key, \(need); add --passphrase-file FILE to include the "
                + "key, or --key-saved-separately if you keep a copy of a node's encryption.key")
    }
}

struct SnapshotShowCommand: Command {
    static let syntax = CommandSyntax(
        name: "snapshot show", section: .recover, operands: "FILE", operandCount: 1...1,
        options: [.value("--passphrase-file", "FILE", "Also check that the passphrase in FILE opens the backup.")],
        summary: "Verifies a backup and shows what is in it.",
        examples: [("gwnode snapshot show /var/backups/gwnode.snapshot", "Check that a backup is intact")])

    private let file: String
    private let passphraseFile: String?

    init(_ arguments: ParsedArguments) {
        (file, passphraseFile) = (arguments.operands[0], arguments.value("--passphrase-file"))
    }

    func run() throws(CommandError) {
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
        Terminal.write(table.text)
    }

    private func keyStatus(of backup: BackupFile) -> String {
        guard let id = backup.keyring.currentID.map(SealingKey.name) else { return "no key is needed" }
        if backup.keyring.current != nil { return "key \(id), included; the passphrase is correct" }
        return backup.archive.encryptionKeys == nil
            ? "key \(id), not included; save a node's encryption.key separately"
            : "key \(id), included under a passphrase"
    }
}

struct SnapshotRestoreCommand: Command {
    static let syntax = CommandSyntax(
        name: "snapshot restore", section: .recover, operands: "FILE", operandCount: 1...1,
        options: [
            .value("--config", "FILE", "Node file of this machine."),
            .value("--token", "WORD", "Token that the first restored node printed. Omit it on the first node."),
            .proceed,
        ] + BackupKeySource.options,
        summary: "Restores a cluster from a backup after losing all nodes.",
        details: """
            Run it on every machine before you start any node: on the first without --token, on the others with the token \
            that the first one printed. The data directory must be empty. The node files must list the same peers.

            Changes made after the backup are lost. Never start nodes that still have the old cluster's data: they \
            could claim the virtual addresses.
            """,
        examples: [
            ("gwnode snapshot restore s --config /etc/gwnode/node.json5 --yes", "On the first machine"),
            ("gwnode snapshot restore s --config /etc/gwnode/node.json5 --token 8c1f --yes", "On the others"),
        ])

    private let file: String
    private let configPath: String
    private let token: String?
    private let keySource: BackupKeySource
    private let isConfirmed: Bool

    init(_ arguments: ParsedArguments) throws(UsageError) {
        token = arguments.value("--token")
        try ParsedArguments.requireWord(token ?? "", named: "--token", hint: "; copy what the first node printed")
        (file, configPath) = (arguments.operands[0], try arguments.nodeFile())
        (keySource, isConfirmed) = (try .init(arguments), arguments.has("--yes"))
    }

    func run() throws(CommandError) {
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
        let isFirstNode = self.token == nil
        let token = try restoreToken(for: voters)
        try node.requireEmptyDirectory()
        try checkCertificate(of: node.configuration)
        if let loss = backup.keyLoss { Terminal.writeNotice("warning: \(loss)") }
        guard isConfirmed else {
            throw CommandError(
                .failure,
                "would restore \(summary(of: archive)) into \(node.directory). Later changes "
                    + "are lost, and nodes with older data must never run again. Add --yes to confirm")
        }
        state.resetForRestore(with: voters)
        if let obstacle = state.raiseLevelForRestore() {
            Terminal.writeNotice("warning: \(printable("\(obstacle)"))")
        }
        // Versions that restore the backup to different levels have different states, and must not form one cluster.
        let incarnation = ClusterIncarnation(
            token: "\(token) \(state.cluster.level.rawValue)", stateChecksum: archive.checksum, members: voters)
        let snapshot = RaftSnapshot(
            index: max(archive.index, LogIndex(1)), term: max(archive.term, Term(1)),
            membership: Membership(voters: voters), state: state.encoded())
        try node.restore(snapshot, cluster: incarnation) { try backup.installKeys(for: $0, mayCreate: isFirstNode) }
        Terminal.write(
            """
            \(node.directory) holds \(summary(of: archive)), incarnation \(incarnation)
            Next, on each other machine with its own files, before you start any node: gwnode snapshot restore \(shellQuoted(file)) --config \(shellQuoted(configPath)) --token \(token)\(keySource.option) --yes

            """)
    }

    /// The certificates that a cluster has issued to its nodes are lost with their data directories.
    private func checkCertificate(of node: NodeConfiguration) throws(CommandError) {
        let issued: String = "\(NodeTrustFiles(dataDirectory: node.dataDirectory).directory)/"
        guard node.certificate?.key.hasPrefix(issued) == true else { return }
        throw CommandError(
            .failure,
            "nodeCertificate in \(configPath) names files that were lost with the data directory, so the node could not "
                + "start; move the node file away, and restore with `gwnode init --from BACKUP` and `gwnode join` instead"
        )
    }

    /// Returns the token of a restore. A new one ends with the voters' IDs, so that a node file with other peers is
    /// refused at once, and not only when its node starts.
    private func restoreToken(for voters: [NodeID]) throws(CommandError) -> String {
        guard !voters.isEmpty else {
            throw CommandError(
                .failure, "\(configPath) lists no peers; delete it, and restore with `gwnode init --from BACKUP`")
        }
        let ids = voters.map(\.description)
        guard let given = token else {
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
}

private func summary(of archive: SnapshotArchive) -> String {
    let keys = counted(archive.keyCount, "key")
    return printable(
        "configuration \(archive.revision) and \(keys) of cluster \(archive.cluster), taken \(archive.takenAt)")
}
