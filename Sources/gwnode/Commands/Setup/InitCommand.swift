import Admin
import Configuration
import HTTP
import Model
import Node
import Posix
import Raft
import State
import TLS

/// Implements `gwnode init`, which founds a cluster of one voter in the data directory.
struct InitCommand {
    private static let author = "gwnode init"
    private static let startTimeout = Nanoseconds.seconds(60)

    private let options: InitOptions
    private let installation: NodeInstallation

    init(_ options: InitOptions) throws(CommandError) {
        self.options = options
        installation = try NodeInstallation(directory: options.machine.directory)
    }

    func run() throws(CommandError) {
        if let node = try installation.existingNode() { return try resume(node) }
        let token = try options.tokenPath.map(JoinToken.init(file:)) ?? .random()
        let origin = try Origin(options.source)
        let gateway = origin.gateway
        let outline = ClusterOutline(
            name: origin.cluster, timing: options.timing, virtualAddresses: gateway?.virtualAddresses ?? [],
            listeners: Dictionary((gateway?.listeners ?? []).map { ($0.name, $0.port) }) { first, _ in first })
        let settings = try GeneratedNodeFile(
            for: outline, options.machine, source: nil, network: try .current(), hostName: GeneratedNodeFile.hostName)
        let member = settings.member(origin.state.cluster.unusedNodeID)
        let (text, node) = try installation.render(settings, id: member.id)
        if let conflicts = gateway.map(node.conflicts(with:)), !conflicts.isEmpty, origin.backup == nil {
            throw CommandError(.failure, lines: conflicts)
        }
        try settings.whileListening {}
        if case .netlink(let interface) = settings.provider, !outline.virtualAddresses.isEmpty {
            try MachineNetwork.requireUnused(outline.virtualAddresses, on: interface)
        }
        let record = try installation.withExclusiveAccess { () throws(CommandError) in
            let record = try found(origin, as: member, node, token)
            try installation.finish(nodeFile: text)
            return record
        }
        if let notice = origin.backup?.keyNotice { Terminal.writeNotice(notice) }
        for warning in settings.warnings { Terminal.writeNotice("warning: \(warning)") }
        let verb = origin.backup.map { "Restored the backup of \($0.archive.takenAt) as" } ?? "Created"
        Terminal.write("\(verb) cluster \(printable(origin.cluster)), with \(member.name) at \(member.raft).\n")
        try installation.start(node, within: Self.startTimeout)
        var document = NewJoinTokenDocument(token, record, address: member.raft)
        // The operator already has such a token, and the output of an unattended run ends up in logs.
        if options.tokenPath != nil { document.token = "--token-file FILE" }
        Terminal.write(TrustCommands.instructions(for: document))
    }

    private func resume(_ node: NodeConfiguration) throws(CommandError) {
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

        init(_ source: InitOptions.Source) throws(CommandError) {
            let raise = ClusterStateCommand.raiseLevel(TrustChange.requirement.level, author: author, at: .now())
            switch source {
            case .new(let name, let address, let backends, let policy):
                cluster = name
                let text = Self.gatewayFile(address, backends, policy)
                let configuration = try Self.parse(text)
                let change = ConfigurationChange(
                    source: text, configuration: configuration, expectedRevision: nil, author: author, at: .now())
                for command in [raise, .applyConfiguration(change)] { _ = state.apply(.cluster(command)) }
                gateway = configuration
            case .backup(let path, let keySource):
                let file = try BackupFile(path, keySource)
                (cluster, state, backup) = (file.archive.cluster, file.state, file)
                authority = state.cluster.trust.authority
                state.resetForRestore(with: [])
                _ = state.apply(.cluster(raise))
                if let source = state.cluster.configuration?.source { gateway = try Self.parse(source) }
            }
        }

        /// A backup may have a file that only an earlier version accepted as new.
        private static func parse(_ text: String) throws(CommandError) -> GatewayConfiguration {
            do throws(ConfigurationProblems) {
                return try GatewayConfiguration.load(Array(text.utf8), file: "the gateway file", as: .stored).value
            } catch { throw CommandError(.failure, lines: error.problems.map(\.description)) }
        }

        private static func gatewayFile(
            _ address: SocketAddress, _ backends: [HostPort], _ policy: WithoutQuorumPolicy
        ) -> String {
            var lines = ["virtualAddresses: [\"\(address.ip)\"]"]
            if policy != .release { lines.append("withoutQuorum: \"\(policy.rawValue)\"") }
            lines.append("listeners: [{ name: \"web\", port: \(address.port) }]")
            if backends.isEmpty {
                lines.append(#"routes: [{ path: "/", respond: { body: "This gateway has no routes yet.\n" } }]"#)
            } else {
                let list = backends.map { "{ address: \"\($0)\" }" }.joined(separator: ", ")
                lines += [
                    #"routes: [{ path: "/", upstream: "app" }]"#, "upstreams: [{ name: \"app\", backends: [\(list)] }]",
                ]
            }
            return "{\n" + lines.map { "    \($0),\n" }.joined() + "}\n"
        }
    }
}
