import Configuration
import HTTP
import Model
import Node
import Posix
import Raft
import State
import TLS
import VirtualIP

struct JoinCommand: Command {
    static let syntax = CommandSyntax(
        name: "join", section: .run, operands: "HOST[:PORT] [TOKEN]", operandCount: 1...2,
        options: [
            .value("--token-file", "FILE", "Read the token from FILE, or - for standard input."),
            .value("--replace", "NODE", "Remove this member, which must be down, in the same step."),
            .flag(
                "--rejoin", "Set aside a node that was expelled, rolled back, renumbered or set up for another cluster."
            ),
            .flag("--witness", "Vote, but serve no clients and hold no address."),
            .value("--config", "FILE", "Keep this hand-written node file, and only fetch the node's certificate."),
            .value("--timeout", "DURATION", "Time to wait for the cluster. Default: 5m."),
        ] + MachineOptions.syntax(defaultRaft: "the one from which it reaches HOST"),
        summary: "Adds this machine to a cluster.",
        details: """
            HOST is any node of the cluster. `gwnode init` and `gwnode join-tokens create` print the token. The command \
            writes the node file, starts the service, waits until the node has caught up, and says whether failover \
            works. It is safe to run it again, even after an interruption.

            --rejoin stops the service, and moves the node file and the data into the folder `previous` of the data \
            directory. The new node file keeps your own settings. It changes nothing on an intact member that runs.

            With --config, `gwnode members add` must have announced the node. The command starts nothing.

            Other users of this machine can see a token on the command line; --token-file avoids that.
            """,
        examples: [
            ("gwnode join 192.0.2.11 --token-file token", "On each further machine"),
            ("gwnode join 192.0.2.11 --token-file token --replace gw2", "On the replacement for gw2"),
        ])

    static let rejoinAdvice = "`gwnode join HOST TOKEN --rejoin` sets its data aside, and joins as a new node"

    enum TokenSource {
        case argument(JoinToken)
        case file(String)
    }

    let host: HostPort
    let token: TokenSource
    var replaces: String?
    let rejoins: Bool
    var isWitness: Bool
    let timeout: Nanoseconds
    var machine: MachineOptions
    private let handWrittenFile: String?

    init(_ arguments: ParsedArguments) throws(UsageError) {
        // The operands are not quoted in errors, because one of them is a secret.
        let (text, port) = (arguments.operands[0], MachineOptions.defaultRaftPort)
        guard JoinToken(parsing: text) == nil,
            let host = IPAddress(text).map({ HostPort(SocketAddress(ip: $0, port: port)) }) ?? HostPort(parsing: text)
                ?? HostPort(parsing: "\(text):\(port)")
        else { throw UsageError("the first argument must be the address of a node, such as 192.0.2.11") }
        switch (arguments.operands.dropFirst().first, arguments.value("--token-file")) {
        case (nil, let path?): token = .file(path)
        case (CommandLineFileIO.standardStream, nil): token = .file(CommandLineFileIO.standardStream)
        case (let text?, nil):
            guard let value = JoinToken(parsing: text) else {
                throw UsageError(
                    "this is not a join token; copy all of it, or run `gwnode join-tokens create` on a node")
            }
            token = .argument(value)
        case _: throw UsageError("join needs either TOKEN or --token-file; `gwnode join-tokens create` prints a token")
        }
        (self.host, replaces, isWitness) = (host, try arguments.name("--replace"), arguments.has("--witness"))
        (timeout, machine) = (.seconds(UInt64(try arguments.seconds("--timeout") ?? 300)), try .init(arguments))
        (rejoins, handWrittenFile) = (arguments.has("--rejoin"), arguments.value("--config"))
        let generating: [String] = [
            "--replace", "--rejoin", "--witness", "--name", "--raft", "--remote-admin", "--interface", "--directory",
        ]
        if handWrittenFile != nil, let option = generating.first(where: { option in arguments.has(option) }) {
            throw UsageError("--config and \(option) cannot be used together")
        }
    }

    func run() throws(CommandError) {
        if let handWrittenFile { return try AnnouncedJoin(self, nodeFile: handWrittenFile).run() }
        var procedure = try JoinProcedure(self)
        try procedure.run()
    }

    func readToken() throws(CommandError) -> JoinToken {
        switch token {
        case .argument(let token): token
        case .file(let path): try JoinToken(file: path)
        }
    }
}

/// Joins a cluster. The machine's key identifies it to the cluster, so every step can be repeated.
private struct JoinProcedure {
    private var options: JoinCommand
    private var installation: NodeInstallation
    private var previous: PreviousNodeFile?
    private let client: JoinClient

    init(_ options: JoinCommand) throws(CommandError) {
        self.options = options
        installation = try NodeInstallation(directory: options.machine.directory)
        client = JoinClient(host: options.host, deadline: .now() + options.timeout)
    }

    mutating func run() throws(CommandError) {
        let readToken = Result { [options] () throws(CommandError) -> JoinToken in try options.readToken() }
        if let node = try installation.configuredNode() {
            let cluster =
                options.rejoins
                ? try client.outline(with: readToken.get()) : (try? readToken.get()).flatMap(client.outlineIfAvailable)
            let file = try PreviousNodeFile(path: installation.nodeFile)
            let defect: String? =
                NodeInstallation.defect(of: node) ?? cluster.flatMap { absence(of: node, from: $0) }
                ?? lostAddress(of: file)
            // A rollback of a node's data shows only when the node starts.
            let isStopped = NodeInstallation.runningPID(of: node) == nil
            if options.rejoins || options.replaces == node.node.name, let cluster, defect != nil || isStopped {
                succeed(file, in: cluster)
                installation.keepDataDirectory(of: file)
                let folder = try installation.setAside(node)
                Terminal.write("The previous data and node file of \(node.node.name) are in \(printable(folder)).\n")
            } else if let defect {
                throw CommandError(.failure, "\(defect); \(JoinCommand.rejoinAdvice)")
            } else {
                Terminal.write("\(node.node.name) is already a node of cluster \(node.cluster); nothing was changed.\n")
                return try installation.start(node, within: options.timeout)
            }
        } else if options.rejoins, let path = OfflineDataDirectory.previousNodeFile(in: installation.dataDirectory),
            let file = try? PreviousNodeFile(path: path)
        {
            succeed(file, in: try client.outline(with: readToken.get()))
        }
        let token = try readToken.get()
        let node = try installation.withExclusiveAccess { () throws(CommandError) in try join(with: token) }
        Terminal.write("\(node.node.name) has joined cluster \(node.cluster) as node \(node.node.id).\n")
        if installation.directory != nil {
            let minutes = Int(TrustController.startTimeout.seconds) / 60
            Terminal.write("The cluster removes it again unless it starts within \(minutes) minutes.\n")
        }
        try installation.start(node, within: options.timeout)
    }

    /// Two clusters can have the same name, and even the same CA after one was split from the other.
    private func absence(of node: NodeConfiguration, from cluster: ClusterOutline) -> String? {
        if cluster.name == node.cluster, record(of: node, in: cluster)?.id == node.node.id { return nil }
        return
            "\(node.node.name) is no member of the cluster at \(options.host): it was expelled, or belongs to another one"
    }

    private func lostAddress(of file: PreviousNodeFile) -> String? {
        guard let address = file.raft?.ip, var netlink = try? NetlinkSocket(), let present = try? netlink.addresses(),
            !present.contains(where: { $0.address == address })
        else { return nil }
        return "this machine no longer has \(address), the address of \(file.node.node.name)"
    }

    private func record(of node: NodeConfiguration, in cluster: ClusterOutline) -> MemberRecord? {
        cluster.members.first { $0.name == node.node.name && $0.raft == node.localPeer?.raft.description }
    }

    /// The new node keeps the name, role and settings of the old one, and replaces it if the cluster still lists it.
    private mutating func succeed(_ file: PreviousNodeFile, in cluster: ClusterOutline) {
        previous = file
        let node = file.node
        options.replaces = options.replaces ?? record(of: node, in: cluster)?.name
        if options.machine.name == nil,
            !cluster.members.contains(where: { $0.name == node.node.name && $0.name != options.replaces })
        {
            options.machine.name = node.node.name
        }
        options.isWitness = options.isWitness || node.isWitness
    }

    private func join(with token: JoinToken) throws(CommandError) -> NodeConfiguration {
        let key = try OfflineDataDirectory.asOwner(of: installation.dataDirectory) { path in
            try NodeTrustFiles(dataDirectory: path).pendingKey(NodeTrustFiles.joinKeyNumber).publicKey
        }
        let (settings, grant) = try admission(of: key, with: token)
        let (text, node) = try installation.render(settings, id: grant.id)
        try OfflineDataDirectory(node).prepareToJoin(grant)
        try installation.finish(nodeFile: text)
        for warning in settings.warnings { Terminal.writeNotice("warning: \(warning)") }
        return node
    }

    /// Nodes that join on loopback at the same time choose the same address and name, so all but one choose again.
    private func admission(of key: PublicKey, with token: JoinToken) throws(CommandError) -> (
        GeneratedNodeFile, JoinGrant
    ) {
        var settings = try chooseSettings(for: key, with: token)
        let choosesAddress = settings.raft.ip.isLoopback && options.machine.raft == nil && options.replaces == nil
        let attemptDeadline = min(client.deadline, Instant.now() + JoinClient.attemptTimeout)
        while true {
            let machine = JoinRequest.Machine(
                name: settings.name, raft: settings.raft, admin: settings.remoteAdmin, replaces: options.replaces)
            var wasAddressFree = false
            do throws(CommandError) {
                let response = try settings.whileListening { () throws(CommandError) in
                    wasAddressFree = true
                    return try client.send(JoinRequest(key: key, machine: machine), token).0
                }
                guard case .admitted(let grant) = response else { throw JoinClient.unexpectedResponse }
                return (settings, grant)
            } catch {
                guard choosesAddress, Instant.now() < attemptDeadline else { throw error }
                if !wasAddressFree { sleep(for: JoinClient.retryInterval) }
                settings = try chooseSettings(for: key, with: token)
                if wasAddressFree, settings.raft == machine.raft, settings.name == machine.name { throw error }
            }
        }
    }

    private func chooseSettings(for key: PublicKey, with token: JoinToken) throws(CommandError) -> GeneratedNodeFile {
        guard case (.outline(let cluster), let source) = try client.send(JoinRequest(key: key, machine: nil), token)
        else {
            throw JoinClient.unexpectedResponse
        }
        let port = source.ip.isLoopback ? options.host.port : MachineOptions.defaultRaftPort
        let settings = try GeneratedNodeFile(
            for: cluster, options.machine, isWitness: options.isWitness, replacing: options.replaces,
            previous: previous,
            source: SocketAddress(
                ip: source.ip.isLoopback ? options.host.numericAddress?.ip ?? source.ip : source.ip, port: port),
            network: try .current(), hostName: GeneratedNodeFile.hostName)
        // A node file that would be invalid must not cost a use of the token.
        _ = try installation.render(settings, id: NodeID(1))
        return settings
    }
}
