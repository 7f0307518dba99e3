import HTTP
import Model
import Posix
import Raft
import TLS
import VirtualIPModel

/// The schema of the node file (one node's local configuration): its keys with their ranges, defaults and
/// documentation.
extension NodeConfiguration {
    /// Parses and validates a node file, throwing all of its problems at once. Relative paths are resolved against the
    /// directory of `file`.
    package static func read(_ bytes: [UInt8], file: String) throws(ConfigurationProblems) -> NodeConfiguration {
        var configuration = try schema.read(bytes, file: file)
        configuration.dataDirectory = resolve(configuration.dataDirectory, relativeTo: file)
        configuration.encryptionKey = configuration.encryptionKey.map { resolve($0, relativeTo: file) }
        configuration.gatewayFile = configuration.gatewayFile.map { resolve($0, relativeTo: file) }
        configuration.adminToken = configuration.adminToken.map { resolve($0, relativeTo: file) }
        configuration.buffering.directory = resolve(configuration.buffering.directory, relativeTo: file)
        if case .exec(var hook) = configuration.virtualAddress {
            hook.command = resolve(hook.command, relativeTo: file)
            configuration.virtualAddress = .exec(hook)
        }
        if let hook = configuration.scalingHook {
            configuration.scalingHook?.path = resolve(hook.path, relativeTo: file)
        }
        if let hook = configuration.dnsHook { configuration.dnsHook?.path = resolve(hook.path, relativeTo: file) }
        if let hook = configuration.addressHook {
            configuration.addressHook?.path = resolve(hook.path, relativeTo: file)
        }
        configuration.checkPrograms = configuration.checkPrograms.mapValues { resolve($0, relativeTo: file) }
        if let path = configuration.kubeconfig?.path {
            configuration.kubeconfig?.path = resolve(path, relativeTo: file)
        }
        if case .unix(let socket) = configuration.admin {
            configuration.admin = .unix(path: resolve(socket, relativeTo: file))
        }
        if let remote = configuration.remoteAdmin {
            configuration.remoteAdmin?.certificate = remote.certificate.map { resolve($0, relativeTo: file) }
            configuration.remoteAdmin?.key = remote.key.map { resolve($0, relativeTo: file) }
        }
        if let files = configuration.certificate {
            configuration.certificate = NodeCertificateFiles(
                authority: resolve(files.authority, relativeTo: file),
                certificate: resolve(files.certificate, relativeTo: file),
                key: resolve(files.key, relativeTo: file))
        }
        if case .file(let log) = configuration.accessLog?.destination {
            configuration.accessLog?.destination = .file(path: resolve(log, relativeTo: file))
        }
        return configuration
    }

    /// Each field is declared with its type, because the compiler cannot infer this many in one expression.
    private static let fields: Schema<NodeConfiguration> = .object(
        clusterField, nodeField, dataDirectoryField, listenField, adminField, adminSocketField, adminTokenField,
        adminTlsField, remoteAdminField, peersField, joinField, nodeCertificateField, allowPlaintextPeersField,
        encryptionKeyField,
        virtualAddressField, witnessField, timingField, adaptiveLeaseField,
        moveTimeoutField, upgradeTimeoutField, moveConnectionsField,
        forwardConnectionsField, rebuildConnectionsField, gatewayFileField, workersField, engineField, limitsField,
        bufferingField, accessLogField, scalingHookField, dnsHookField, addressHookField, checksField, nameServersField,
        socketRootsField, logLevelField, logFormatField, fileRootsField, .kubernetes,
        make: NodeConfiguration.assemble)

    private static let clusterField: SchemaField<String> = .required(
        "cluster", .name, parts: .refused, "Name of the cluster. Must be the same on every node.")
    private static let nodeField: SchemaField<Identity> = .required(
        "node", .identity, parts: .refused, "Identity of this node.")
    private static let dataDirectoryField: SchemaField<String> = .required(
        "dataDirectory", .filePath, parts: .refused,
        "Directory for the node's Raft log, snapshots and identity. Each node needs its own.")
    private static let listenField: SchemaField<[String: SocketAddress]> = .optional(
        "listen", .dictionary(of: .socketAddress.distinct(), maximumCount: GatewayConfiguration.Limit.listeners),
        default: [:], parts: .refused,
        "Address and port to listen on for each listener, keyed by name. The virtual addresses, or those that the "
            + "listener names, serve it as well. Default: all addresses of the machine, unless the listener names any.")
    private static let adminField: SchemaField<AdminAddress> = .optional(
        "admin", .localAdminAddress, default: defaultAdminAddress, parts: .refused,
        "Address of the admin API and dashboard. On loopback, users other than root and the node's own need a token.")
    private static let adminTokenField: SchemaField<String?> = .optional(
        "adminToken", .filePath, parts: .refused,
        "File with the admin API token, with mode 600. Use the same token on every node. If other machines "
            + "can reach the admin address, adminToken or adminTls is required.")
    private static let adminTlsField: SchemaField<Bool> = .optional(
        "adminTls", .boolean, default: false, parts: .refused,
        "Serve the admin API over TLS 1.3 and require a node or operator certificate "
            + "from the cluster's CA. Needs nodeCertificate. Use the same value on every node.")
    private static let joinField: SchemaField<Bool> = .optional(
        "join", .boolean, default: false, parts: .refused,
        "Join a running cluster instead of starting a new one. The node waits for `gwnode members add`. "
            + "In peers, list this node and the current voters.")
    private static let nodeCertificateField: SchemaField<NodeCertificateFiles?> = .optional(
        "nodeCertificate", .nodeCertificate, parts: .refused,
        "Certificate for mutual TLS 1.3 between the nodes. `gwnode certificates` creates the files. Default: a new "
            + "cluster issues its own, unless all peers are on loopback.")
    private static let allowPlaintextPeersField: SchemaField<Bool> = .optional(
        "allowPlaintextPeers", .boolean, default: false, parts: .refused,
        "Let a cluster that is set up by hand stay without TLS between its nodes, as on a network that is encrypted "
            + "and private. It takes effect only if every node has it, and never turns TLS off.")
    private static let virtualAddressField: SchemaField<VirtualIPProviderSettings> = .optional(
        "virtualAddress", .virtualAddressProvider, default: .none, parts: .refused,
        "How this node holds the virtual addresses.")
    private static let timingField: SchemaField<FailoverTimingProfile> = .optional(
        "timing", .choice, default: FailoverTimingProfile.lan, parts: .refused,
        "Failure detection timing; use the same on every node. \"lan\": one network. \"fast\": needs real-time "
            + "scheduling. \"calm\": mostly idle clusters. \"cautious\": busy machines. \"wan\": different sites.")
    private static let adaptiveLeaseField: SchemaField<Bool> = .optional(
        "adaptiveLease", .boolean, default: true, parts: .refused,
        "Lengthen the lease to up to 2 s while nodes respond late or no voter is spare, so that the virtual addresses "
            + "stay in place. Replacing a dead machine then takes as long. Use the same value on every node.")
    private static let moveConnectionsField: SchemaField<Bool> = .optional(
        "moveConnections", .boolean, default: true, parts: .refused,
        "Keep client connections open when virtual addresses move to another node or this process is killed. "
            + "Needs CAP_NET_ADMIN and nf_tables. Otherwise, a planned move closes each connection after its "
            + "next response.")
    private static let forwardConnectionsField: SchemaField<Bool?> = .optional(
        "forwardConnections", .boolean, parts: .refused,
        "Keep serving open connections after a move or a pause, while the new holder forwards their packets to this "
            + "node. Turn it off if the network rejects frames with a foreign source address. Needs moveConnections "
            + "and the provider \"netlink\". Default: true with these."
    ).example("false")
    private static let rebuildConnectionsField: SchemaField<Bool> = .optional(
        "rebuildConnections", .boolean, default: true, parts: .refused,
        "Keep idle client connections open when a machine dies, by sharing their state with the other nodes. "
            + "Needs moveConnections. Does not work for TLS connections.")
    private static let gatewayFileField: SchemaField<String?> = .optional(
        "gatewayFile", .filePath, parts: .refused,
        "Initial gateway file. It is applied only if the cluster has no configuration yet.")
    private static let workersField: SchemaField<Int?> = .optional(
        "workers", .integer(1...256), parts: .refused,
        "Number of worker threads. Default: one per processor that the node may use, up to its CPU quota.")
    private static let engineField: SchemaField<IOEngineKind> = .optional(
        "engine", .choice, default: IOEngineKind.auto, parts: .refused,
        "I/O engine. \"auto\" uses io_uring if the kernel allows it, otherwise epoll.")
    private static let limitsField: SchemaField<NodeLimits> = .optional(
        "limits", .nodeLimits, default: .standard, parts: .refused, "Connection and memory limits of this node.")
    private static let accessLogField: SchemaField<AccessLogOptions?> = .optional(
        "accessLog", .accessLog, default: nil, parts: .refused, "Access log: one line for each request.")
    private static let logLevelField: SchemaField<LogLevelKeyword> = .optional(
        "logLevel", .choice, default: LogLevelKeyword.info, parts: .refused, "Minimum level of log messages.")

    /// The keys of the node file, plus the rules that check the admin API's address and authentication.
    private static let withAdminRules: Schema<NodeConfiguration> =
        fields
        .rule(
            at: "admin", { $0.adminToken != nil || $0.adminTLS || $0.admin.isLocal },
            message: "other machines can reach this address, but the admin API has no authentication",
            hint: "use a loopback address, or set adminTls: true or adminToken"
        )
        .rule(
            at: "adminTls", { !$0.adminTLS || $0.certificate != nil },
            message: "needs a certificate and a CA",
            hint: "set nodeCertificate; `gwnode certificates` creates the files"
        )
        .rule(
            at: "adminTls", { !$0.adminTLS || $0.admin.numericAddress != nil },
            message: "the admin API uses a Unix socket, which file permissions protect", hint: "remove it"
        )
        .rule(
            at: "remoteAdmin", { $0.remoteAdmin == nil || $0.remoteAdmin?.certificate != nil || $0.certificate != nil },
            message: "needs a certificate", hint: "set nodeCertificate, or certificate and key here"
        )
        .rule(
            at: "remoteAdmin", { $0.remoteAdmin == nil || $0.remoteAdmin?.address != $0.admin.numericAddress },
            message: "the same address as admin", hint: "use another port, or a Unix socket for admin"
        )
        .rule(
            at: "adminSocket",
            { node in
                switch node.admin {
                case .tcp: node.adminSocket == .standard
                case .unix: true
                }
            },
            message: "the admin API does not use a Unix socket",
            hint: "set admin: \"unix:/run/gwnode/admin.sock\", or remove it"
        )

    package static let schema: Schema<NodeConfiguration> =
        withAdminRules
        .rule(
            at: "witness", { !$0.isWitness || ($0.virtualAddress == .none && $0.listen.isEmpty) },
            message: "a witness holds no virtual address and serves no clients",
            hint: "remove virtualAddress and listen"
        )
        .rule(
            at: "forwardConnections", { !$0.forwardsConnections || $0.canForwardConnections },
            message: "needs moveConnections and the provider \"netlink\"", hint: "remove it"
        )
        .rule(
            at: "node", { $0.localPeer?.name ?? $0.node.name == $0.node.name },
            message: "the peer with this id has another name", hint: "use the same id and name here and among the peers"
        )
        .rule(
            at: "peers", { !$0.peers.isEmpty || $0.node.raft != nil }, message: "this key is missing",
            hint: "list the voters, or let `gwnode init` or `gwnode join` write the node file"
        )
        .rule(
            at: "peers", { $0.peers.isEmpty || $0.node.raft == nil }, message: "node.raft is set too",
            hint: "remove one of them"
        )
        .rule(
            at: "allowPlaintextPeers", { !$0.allowsPlaintextPeers || $0.certificate == nil },
            message: "nodeCertificate turns TLS on", hint: "remove one of them"
        )
        .rule(
            at: "join", { !$0.join || $0.peers.count > 1 },
            message: "peers lists no other node to join", hint: "add the current voters to peers")

    private static let peersField: SchemaField<[Peer]?> = .optional(
        "peers", .array(of: .peer, count: 1...maximumPeers), parts: .refused,
        "All voters of a cluster that is set up by hand, including this node. Use the same list on every node. "
            + "Required unless node.raft is set.")

    private static let adminSocketField: SchemaField<AdminSocketPermissions?> = .optional(
        "adminSocket", .adminSocket, parts: .refused, "Permissions of the admin API's Unix socket.")

    private static let remoteAdminField: SchemaField<RemoteAdminSettings?> = .optional(
        "remoteAdmin", .remoteAdmin, parts: .refused,
        "Second listener of the admin API, for other machines. It uses TLS and admits only the tokens of "
            + "`gwnode tokens create`.")

    private static let witnessField: SchemaField<Bool> = .optional(
        "witness", .boolean, default: false, parts: .refused,
        "Only vote: serve no clients, hold no virtual address, and pass leadership on immediately.")

    private static let bufferingField: SchemaField<NodeBufferingSettings> = .optional(
        "buffering", .nodeBuffering, default: .standard, parts: .refused,
        "Memory and disk space for the bodies that routes buffer.")

    private static let scalingHookField: SchemaField<Hook?> = .optional(
        "scalingHook", .hook(defaultTimeout: .seconds(30)), parts: .refused,
        "Program that starts or stops backends for autoscaling. The leader runs it with the upstream name, the "
            + "desired backend count and the decision number as arguments. Use the same program on every node.")

    private static let dnsHookField: SchemaField<Hook?> = .optional(
        "dnsHook", .hook(defaultTimeout: .seconds(120)), parts: .refused,
        "Program that sets TXT records for listeners with acme.dns: \"hook\". The leader runs it with present or "
            + "cleanup, the record's name and its value as arguments. Use the same program on every node.")

    private static let addressHookField: SchemaField<Hook?> = .optional(
        "addressHook", .hook(defaultTimeout: .seconds(30)), parts: .refused,
        "Program that runs after this node has claimed or released a virtual address, with held or released and the "
            + "address as arguments. It cannot delay a move.")

    private static let checksField: SchemaField<[String: String]> = .optional(
        "checks", .dictionary(of: .checkProgram, maximumCount: 64), default: [:], parts: .refused,
        "Programs that health checks of the type \"program\" may run, keyed by name. Use the same names on every node.")

    private static let encryptionKeyField: SchemaField<String?> = .optional(
        "encryptionKey", .filePath, parts: .refused,
        "File with the key that encrypts secrets and private keys in the Raft log, snapshots and backups. The first node "
            + "creates it. The other nodes receive it over TLS; without TLS, copy it to them. "
            + "Default: encryption.key in dataDirectory.")

    private static let nameServersField: SchemaField<[SocketAddress]> = .optional(
        "nameServers", .array(of: .nameServer.distinct(), count: 0...8), default: [], parts: .refused,
        "DNS servers for all names that the node resolves. Default: those in /etc/resolv.conf.")

    private static let socketRootsField: SchemaField<[String]?> = .optional(
        "socketRoots", Schema<[String]>.array(of: .absoluteDirectory.distinct(), count: 0...64), parts: .refused,
        "Directories below which the Unix sockets of backends must lie, after following links. An empty list allows "
            + "none. Default: any socket except gwnode's own."
    ).example("[\"/run/app\"]")

    private static let moveTimeoutField: SchemaField<Nanoseconds?> = .optional(
        "moveTimeout", .duration(from: .zero, to: maxMoveTimeout), parts: .refused,
        "Time that requests and streams get to finish in a planned move of the virtual addresses; at least 0.5s "
            + "is granted. Default: 10s if the node is drained or stopped, and otherwise 2s. With forwardConnections, "
            + "other moves default to an hour, and a drain allows an hour until its --timeout."
    ).example("\"30s\"")

    private static let upgradeTimeoutField: SchemaField<Nanoseconds> = .optional(
        "upgradeTimeout", .duration(from: .zero, to: .seconds(86_400)), default: defaultUpgradeTimeout, parts: .refused,
        "After an upgrade, time for the old process to finish what the new one cannot take over: WebSockets "
            + "and requests in flight.")

    private static let logFormatField: SchemaField<LogFormat> = .optional(
        "logFormat", .choice, default: LogFormat.text, parts: .refused,
        "Format of log messages. \"logfmt\" and \"json\" are machine-readable.")

    private static let fileRootsField: SchemaField<[String]> = .optional(
        "fileRoots", .array(of: .absoluteDirectory.distinct(), count: 0...32), default: FileRootPolicy.defaultAllowed,
        parts: .refused,
        "Directories in or below which routes may serve files. [] forbids serving files.")

    private static let defaultAdminAddress = AdminAddress.tcp(HostPort(host: "127.0.0.1", port: 8091))

    private static func assemble(
        cluster: String, node: Identity, dataDirectory: String, listen: [String: SocketAddress], admin: AdminAddress,
        adminSocket: AdminSocketPermissions?, adminToken: String?, adminTLS: Bool, remoteAdmin: RemoteAdminSettings?,
        peers: [Peer]?, join: Bool,
        certificate: NodeCertificateFiles?, allowsPlaintextPeers: Bool, encryptionKey: String?,
        virtualAddress: VirtualIPProviderSettings, isWitness: Bool,
        timing: FailoverTimingProfile, adaptsLease: Bool,
        moveTimeout: Nanoseconds?, upgradeTimeout: Nanoseconds, movesConnections: Bool,
        forwardsConnections: Bool?, rebuildsConnections: Bool,
        gatewayFile: String?, workers: Int?, engine: IOEngineKind, limits: NodeLimits,
        buffering: NodeBufferingSettings, accessLog: AccessLogOptions?,
        scalingHook: Hook?, dnsHook: Hook?, addressHook: Hook?, checkPrograms: [String: String],
        nameServers: [SocketAddress],
        socketRoots: [String]?, logLevel: LogLevelKeyword,
        logFormat: LogFormat, fileRoots: [String], kubeconfig: KubeconfigSettings?
    ) -> NodeConfiguration {
        NodeConfiguration(
            cluster: cluster, node: node, dataDirectory: dataDirectory, listen: listen, admin: admin,
            adminSocket: adminSocket ?? .standard, adminToken: adminToken, adminTLS: adminTLS, remoteAdmin: remoteAdmin,
            peers: (peers ?? []).sorted { $0.id < $1.id },
            join: join,
            certificate: certificate, allowsPlaintextPeers: allowsPlaintextPeers,
            encryptionKey: encryptionKey, virtualAddress: virtualAddress,
            isWitness: isWitness, timing: timing, adaptsLease: adaptsLease,
            moveTimeout: moveTimeout,
            upgradeTimeout: upgradeTimeout, movesConnections: movesConnections,
            forwardsConnections: forwardsConnections,
            rebuildsConnections: rebuildsConnections, gatewayFile: gatewayFile,
            workers: workers, engine: engine, limits: limits, buffering: buffering, accessLog: accessLog,
            scalingHook: scalingHook, dnsHook: dnsHook, addressHook: addressHook, checkPrograms: checkPrograms,
            nameServers: nameServers, socketRoots: socketRoots, logLevel: logLevel.level,
            logFormat: logFormat, fileRoots: fileRoots, kubeconfig: kubeconfig)
    }
}

extension Schema where Value == NodeConfiguration.Identity {
    fileprivate static let identity = object(
        .required(
            "id", .peerReference, parts: .refused,
            "Numeric ID of this node. Never reuse the ID of another node."),
        .required("name", .name, parts: .refused, "Name of this node."),
        .optional(
            "raft", .hostPort, parts: .refused,
            "Address on which this node listens for the other nodes, instead of peers. "
                + "`gwnode init` and `gwnode join` set it."),
        make: NodeConfiguration.Identity.init)
}

extension Schema where Value == NodeConfiguration.Hook {
    fileprivate static func hook(defaultTimeout: Nanoseconds) -> Schema {
        let timeout: SchemaField<Nanoseconds> = .optional(
            "timeout", .duration(from: .seconds(1), to: .seconds(600)), default: defaultTimeout, parts: .refused,
            "Time after which the program and its child processes are killed.")
        return object(
            .required("path", .filePath, parts: .refused, "Path of the program. It runs without a shell."),
            timeout, make: NodeConfiguration.Hook.init)
    }
}

extension Schema where Value == String {
    fileprivate static var checkProgram: Schema {
        let path: SchemaField<String> = .required(
            "path", .filePath, parts: .refused,
            "Path of the program. It runs without a shell, with the backend's address and port as arguments.")
        return object(path) { (path: String) in path }
    }
}

extension Schema where Value == NodeConfiguration.Peer {
    fileprivate static let peer = object(
        .required("id", .nodeID.distinct(), parts: .refused, "Numeric ID of the node."),
        .required("name", .name.distinct(), parts: .refused, "Name of the node."),
        .required(
            "raft", .hostPort.distinct(), parts: .refused,
            "Address on which the node listens for traffic from the other nodes."),
        .required("admin", .peerAdminAddress.distinctAddress, parts: .refused, "Address of the node's admin API."),
        make: NodeConfiguration.Peer.init
    ).rule(
        at: "admin", { .tcp($0.raft) != $0.admin }, message: "the same as the raft address", hint: "use another port")
}

extension Schema where Value == NodeID {
    fileprivate static var peerReference: Schema {
        let id = nodeID
        return Schema(id.shape, write: id.write) { node, reader in
            let value = id.read(node, &reader)
            if let value { _ = reader.refer(to: "\(value)", in: "peers[].id", "peer with id", at: node.offset) }
            return value
        }
    }

    fileprivate static var nodeID: Schema {
        Schema<Int>.integer(NodeConfiguration.nodeIDRange).map { NodeID(UInt64($0)) }
    }
}

private enum LogLevelKeyword: String, CaseIterable {
    case debug
    case info
    case warning
    case error

    var level: Log.Level {
        switch self {
        case .debug: .debug
        case .info: .info
        case .warning: .warning
        case .error: .error
        }
    }
}
