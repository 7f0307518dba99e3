import Admin
import Configuration
import Glibc
import HTTP
import Model
import Node
import Posix
import Raft
import State
import TLS

/// Founds a cluster of one voter in the data directory.
struct InitCommand: Command {
    static let syntax = CommandSyntax(
        name: "init", section: .run,
        options: [
            .value(
                "--address", "IP[:PORT]",
                "The virtual address, which must be unused, and its HTTP port. Default port: 80."),
            .list(
                "--to", "HOST:PORT[,...]",
                "Servers to forward requests to. Omit it to hold the address for a local service."),
            .value("--cluster", "NAME", "Name of the cluster. Default: main."),
            .value(
                "--without-quorum", "release|hold", "With hold, two machines are enough for failover. Default: release."
            ),
            .value("--timing", "PROFILE", "Failure detection: fast, lan, calm, cautious or wan. Default: lan."),
            .value("--token-file", "FILE", "Use the join token in FILE, or - for standard input. Default: a new one."),
            .value("--from", "BACKUP", "Restore this backup instead of starting with a new configuration."),
        ] + BackupKeySource.options + OptionSyntax.confirmation
            + MachineOptions.syntax(defaultRaft: "its address in the virtual address's network"),
        summary: "Creates a cluster on this machine.",
        details: """
            Writes the node file, creates the cluster's CA and encryption key, starts the service, and prints the \
            `gwnode join` command for the other machines. Its token admits two machines within an hour. It is safe to \
            run the command again: it changes nothing on a machine that has a node.

            Use --from only if no node of the old cluster is left. Changes made after the backup are lost. In another \
            network, --address replaces the backup's virtual address. A restore without the encryption key is a harmful \
            change, which --without-key confirms.
            """,
        examples: [
            ("gwnode init --address 192.0.2.10 --to 192.0.2.21:8080,192.0.2.22:8080", "On the first machine"),
            ("gwnode init --from gwnode.snapshot --passphrase-file /root/passphrase", "After losing all machines"),
        ])

    private enum Source {
        case new(cluster: String, address: SocketAddress, backends: [HostPort], WithoutQuorumPolicy)
        case backup(String, BackupKeySource, address: IPAddress?)
    }

    private static let author = "gwnode init"
    private static let startTimeout = Nanoseconds.seconds(60)

    private let source: Source
    private let timing: FailoverTimingProfile?
    private let tokenPath: String?
    private let machine: MachineOptions
    private let approval: ChangeApproval

    init(_ arguments: ParsedArguments) throws(UsageError) {
        (source, timing) = (try Self.source(arguments), try arguments.choice("--timing"))
        (tokenPath, machine) = (arguments.value("--token-file"), try .init(arguments))
        approval = ChangeApproval(arguments, confirmedBy: "--without-key")
    }

    private static func source(_ arguments: ParsedArguments) throws(UsageError) -> Source {
        if let backup = arguments.value("--from") {
            if let option = ["--to", "--cluster", "--without-quorum"].first(where: arguments.has) {
                throw UsageError("\(option) cannot be used with --from, because the backup has that setting")
            }
            let address = try arguments.value("--address", as: "an IP address without a port") { IPAddress($0) }
            return .backup(backup, try BackupKeySource(arguments), address: address)
        }
        if let option = BackupKeySource.options.map(\.name).first(where: arguments.has) {
            throw UsageError("\(option) needs --from BACKUP")
        }
        guard let address = try arguments.address("--address", defaultPort: 80) else {
            throw UsageError("init needs --address IP, an unused address in this machine's network, or --from BACKUP")
        }
        var backends: [HostPort] = []
        for backend in try (arguments.items("--to") ?? []).map(ProxyCommand.target) where !backends.contains(backend) {
            backends.append(backend)
        }
        return .new(
            cluster: try arguments.name("--cluster") ?? "main", address: address, backends: backends,
            try arguments.choice("--without-quorum") ?? .release)
    }

    func run() throws(CommandError) {
        let installation = try NodeInstallation(directory: machine.directory)
        if let node = try installation.configuredNode() { return try resume(node, installation) }
        let token = try tokenPath.map(JoinToken.init(file:)) ?? .random()
        let origin = try Origin(source)
        if let loss = origin.backup?.keyLoss { try approval.approve(despite: loss, as: "Restore without the key") }
        let gateway = origin.gateway
        let timing = timing ?? origin.backup?.archive.timing
        let outline = ClusterOutline(
            name: origin.cluster, timing: timing ?? .lan, virtualAddresses: gateway?.virtualAddresses ?? [],
            listeners: gateway?.portsOnOwnAddresses ?? [:])
        let settings = try GeneratedNodeFile(
            for: outline, machine, source: nil, network: try .current(), hostName: GeneratedNodeFile.hostName)
        let member = settings.member(origin.state.cluster.unusedNodeID)
        let (text, node) = try installation.render(settings, id: member.id)
        if let conflicts = gateway.map(node.conflicts(with:)), !conflicts.isEmpty, origin.backup == nil {
            throw CommandError(.failure, lines: conflicts)
        }
        try settings.whileListening {}
        if case .netlink(let interface) = settings.provider, !outline.virtualAddresses.isEmpty {
            try MachineNetwork.requireUnused(
                outline.virtualAddresses, on: interface,
                advice: "use a free address, or `gwnode join` if that machine is a node of your cluster")
        }
        let record = try installation.withExclusiveAccess { () throws(CommandError) in
            let record = try found(origin, as: member, node, token)
            try installation.finish(nodeFile: text)
            return record
        }
        if origin.backup != nil, timing == nil {
            Terminal.writeNotice(
                "warning: this backup has no timing, so this node uses lan; you can change it in \(installation.nodeFile)"
            )
        }
        for warning in settings.warnings { Terminal.writeNotice("warning: \(warning)") }
        let verb = origin.backup.map { "Restored the backup of \($0.archive.takenAt) as" } ?? "Created"
        Terminal.write("\(verb) cluster \(printable(origin.cluster)), with \(member.name) at \(member.raft).\n")
        try installation.start(node, within: Self.startTimeout)
        var document = NewJoinTokenDocument(token, record, address: member.raft)
        // The operator already has such a token, and the output of an unattended run ends up in logs.
        if tokenPath != nil { document.token = "--token-file FILE" }
        Terminal.write(JoinTokensCreateCommand.instructions(for: document))
    }

    private func resume(_ node: NodeConfiguration, _ installation: NodeInstallation) throws(CommandError) {
        let startAnew = "delete \(installation.nodeFile) and the contents of \(node.dataDirectory)"
        if case .backup = source {
            throw CommandError(
                .failure,
                "nothing was restored, because \(node.node.name) is already a node of cluster \(node.cluster); to go back "
                    + "to the backup, stop gwnode on all machines, \(startAnew), and repeat this command")
        }
        if let defect = NodeInstallation.defect(of: node) {
            throw CommandError(
                .failure, "\(defect); \(JoinCommand.rejoinAdvice). For a new cluster, stop gwnode, and \(startAnew)")
        }
        Terminal.write("\(node.node.name) is already a node of cluster \(node.cluster); nothing was changed.\n")
        try installation.start(node, within: Self.startTimeout)
        let selection = installation.directory == nil ? "" : " --config \(printable(installation.nodeFile))"
        Terminal.write("To add machines, run:\n  gwnode join-tokens create\(selection)\n")
    }

    private func found(
        _ origin: Origin, as member: MemberRecord, _ node: NodeConfiguration, _ token: JoinToken
    ) throws(CommandError) -> JoinTokenRecord {
        var keyring = origin.backup?.keyring ?? EncryptionKeyring()
        let sealingKey = keyring.current ?? .random()
        keyring = EncryptionKeyring(keyring.keys.values + [sealingKey], currentID: sealingKey.id)
        let (key, authority, certificate, record) = try CommandError.wrap { () throws(TLSError) in
            let authority =
                if let kept = origin.authority, try kept.signer(keyring.open) != nil { kept } else {
                    try ClusterAuthority.generate(sealedWith: sealingKey)
                }
            guard let signer = try authority.signer(keyring.open) else { throw TLSError("cannot decrypt the CA's key") }
            let key = try PrivateKey.generate()
            return (
                key, authority, try signer.certify(key.publicKey, of: member, in: node.cluster),
                try JoinTokenRecord(token, sealedWith: sealingKey, at: .now())
            )
        }
        var state = origin.state
        let commands: [ClusterStateCommand] = [
            .changeSecrets(SecretChange(.introduceKey(sealingKey.id), author: Self.author, at: .now())),
            .changeSecrets(SecretChange(.activateKey(sealingKey.id), author: Self.author, at: .now())),
            .describeMember(member, at: .now()),
            .changeTrust(
                TrustChange(.found(authority, member.id, key.publicKey.hash), author: Self.author, at: .now())),
            .changeTrust(TrustChange(.createToken(record), author: Self.author, at: .now())),
        ]
        for command in commands {
            if case .refused(let refusal) = state.apply(.cluster(command)) {
                throw CommandError(.failure, "\(refusal)")
            }
        }
        let archive = origin.backup?.archive
        let snapshot = RaftSnapshot(
            index: max(archive?.index ?? .zero, LogIndex(1)), term: max(archive?.term ?? .zero, Term(1)),
            membership: Membership(voters: [member.id]),
            state: try CommandError.wrap { () throws(BinaryDecodingError) in try state.checkedEncoding() })
        try OfflineDataDirectory(node).found(
            snapshot, keyring, key: key, certificate: certificate, authority: authority.certificate)
        return record
    }

    /// The state from which the cluster starts, without any member.
    private struct Origin {
        let cluster: String
        var state = ReplicatedState()
        var gateway: GatewayConfiguration?
        var backup: BackupFile?
        /// The CA of the backup. Keeping it spares the clients of the remote admin API a new certificate.
        var authority: ClusterAuthority?

        init(_ source: Source) throws(CommandError) {
            switch source {
            case .new(let name, let address, let backends, let policy):
                cluster = name
                _ = state.apply(.cluster(.raiseLevel(.newest, author: author, at: .now())))
                _ = state.apply(.cluster(.newStickySecret(at: .now())))
                try apply(Self.gatewayFile(address, backends, policy))
            case .backup(let path, let keySource, let address):
                let file = try BackupFile(path, keySource)
                (cluster, state, backup) = (file.archive.cluster, file.state, file)
                authority = state.cluster.trust.authority
                state.resetForRestore(with: [])
                if let obstacle = state.raiseLevelForRestore(), state.cluster.level < TrustChange.level {
                    throw CommandError(
                        .failure, printable("\(path): \(obstacle); to correct that, use `gwnode snapshot restore`"))
                }
                if let source = state.cluster.configuration?.source { gateway = try Self.parse(source) }
                if let address, gateway?.virtualAddresses.contains(address) != true { try move(to: address) }
            }
        }

        private mutating func apply(_ text: String) throws(CommandError) {
            let configuration = try Self.parse(text)
            let change = ConfigurationChange(
                source: text, configuration: configuration, expectedRevision: nil, author: author, at: .now())
            if case .refused(let refusal) = state.apply(.cluster(.applyConfiguration(change))) {
                throw CommandError(.failure, "\(refusal)")
            }
            gateway = configuration
        }

        /// Replaces the address in the text of the gateway file, so that its comments and layout stay.
        private mutating func move(to address: IPAddress) throws(CommandError) {
            if let old = gateway?.virtualAddresses, old.count == 1, let text = state.cluster.configuration?.source {
                try apply(
                    ["\"", "'"].reduce(text) { $0.replacing("\($1)\(old[0])\($1)", with: "\($1)\(address)\($1)") })
            }
            guard gateway?.virtualAddresses == [address] else {
                throw CommandError(
                    .failure,
                    "--address cannot replace the virtualAddresses of this backup; restore it with --interface NAME "
                        + "instead, and then change them with `gwnode config apply`")
            }
        }

        /// A backup may have a file that only an earlier version accepted as new.
        private static func parse(_ text: String) throws(CommandError) -> GatewayConfiguration {
            do throws(ConfigurationProblems) {
                return try GatewayConfiguration.load(Array(text.utf8), file: "the gateway file", as: .stored).value
            } catch { throw CommandError(.failure, lines: error.problems.map(\.description)) }
        }

        private static func isServedByAnotherProgram(_ address: SocketAddress) -> Bool {
            let wildcard = SocketAddress(ip: ListenAddressSet.wildcardAddress, port: address.port)
            do throws(SystemError) { _ = try Socket.listen(on: wildcard) } catch {
                return error.code == EADDRINUSE && !address.ip.isLoopback
            }
            return false
        }

        private static func gatewayFile(
            _ address: SocketAddress, _ backends: [HostPort], _ policy: WithoutQuorumPolicy
        ) -> String {
            var lines = ["virtualAddresses: [\"\(address.ip)\"]"]
            if policy != .release { lines.append("withoutQuorum: \"\(policy.rawValue)\"") }
            let listeners = "listeners: [{ name: \"web\", port: \(address.port) }]"
            if backends.isEmpty, isServedByAnotherProgram(address) {
                Terminal.writeNotice("another program uses port \(address.port), so the cluster only holds the address")
            } else if backends.isEmpty {
                lines += [
                    listeners, #"routes: [{ path: "/", respond: { body: "This gateway has no routes yet.\n" } }]"#,
                ]
            } else {
                let list = backends.map { "{ address: \"\($0)\" }" }.joined(separator: ", ")
                lines += [
                    listeners, #"routes: [{ path: "/", upstream: "app" }]"#,
                    "upstreams: [{ name: \"app\", backends: [\(list)] }]",
                ]
            }
            return "{\n" + lines.map { "    \($0),\n" }.joined() + "}\n"
        }
    }
}
