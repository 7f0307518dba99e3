import HTTP
import Posix
import Raft
import TLS
import VirtualIPModel

/// The parsed node file: the identity, listen addresses and data directory of one node. The file is read once at
/// startup.
package struct NodeConfiguration: Equatable, Sendable {
    /// The cluster name. Nodes with different cluster names reject each other's connections.
    package var cluster: String
    package var node: Identity
    /// The path of the data directory. A relative path has been resolved against the directory of the node file.
    package var dataDirectory: String
    /// This node's listen address for each listener of the gateway file, by listener name. A listener without an entry
    /// binds all addresses of the machine.
    package var listen: [String: SocketAddress]
    package var admin: AdminAddress
    /// The permissions of the admin API's socket file, used only if `admin` is a Unix socket.
    package var adminSocket: AdminSocketPermissions
    /// The path of the file with the token that admin API clients must present, or nil if no token is required. It is
    /// resolved like `dataDirectory`.
    package var adminToken: String?
    /// Whether the admin API requires TLS with a client certificate from the cluster's CA. This needs `certificate` to
    /// be set.
    package var adminTLS: Bool
    /// The admin API's listener for other machines, if any. The paths are resolved like `dataDirectory`.
    @Indirect package var remoteAdmin: RemoteAdminSettings? = nil
    /// All voters of the cluster, including this node, sorted by ID. Empty in a file from `gwnode init` or `gwnode join`.
    package var peers: [Peer]
    /// Whether this node, instead of bootstrapping a cluster, waits for `gwnode members add` to add it to a running
    /// one.
    package var join: Bool
    /// The files for mutual TLS between nodes, or nil to leave that to the cluster's own CA. The paths are resolved like
    /// `dataDirectory`.
    @Indirect package var certificate: NodeCertificateFiles? = nil
    package var allowsPlaintextPeers: Bool
    /// Whether the nodes must use TLS, and only the cluster's own CA can give them certificates.
    package var needsClusterAuthority: Bool {
        guard certificate == nil, !allowsPlaintextPeers else { return false }
        return (peers + [localPeer].compactMap(\.self)).contains { peer in
            peer.raft.numericAddress?.ip.isLoopback != true
        }
    }
    /// The path of the file with the key that encrypts secrets in the replicated state, resolved like `dataDirectory`.
    /// If nil, a file in the data directory is used.
    package var encryptionKey: String?
    package var encryptionKeyPath: String { encryptionKey ?? "\(dataDirectory)/encryption.key" }
    @Indirect package var virtualAddress: VirtualIPProviderSettings
    /// Whether this node only votes: it serves no clients, holds no virtual address and does not stay the leader.
    package var isWitness: Bool
    package var timing: FailoverTimingProfile
    package var adaptsLease: Bool
    /// The time that requests in flight get to finish before a planned move of the virtual addresses. If nil, it is
    /// `defaultMoveTimeout`, or `defaultDrainTimeout` when the node is drained or stopped.
    package var moveTimeout: Nanoseconds?
    /// The time that the old process gets after an in-place upgrade to finish work that the new process cannot take
    /// over.
    package var upgradeTimeout: Nanoseconds
    /// Whether open client connections migrate to the node that takes over the virtual addresses.
    package var movesConnections: Bool
    /// Whether connections stay with their node after a move or a pause, and the holder forwards their packets. It is
    /// true by default if `canForwardConnections` is, and a node file cannot make it true otherwise.
    package var forwardsConnections = false
    package var canForwardConnections: Bool {
        if case .netlink = virtualAddress { movesConnections } else { false }
    }
    /// Whether the state of client connections is shared with other nodes, so that the connections can be rebuilt if
    /// this machine dies.
    package var rebuildsConnections: Bool
    /// The path of the gateway file that becomes the cluster's first configuration if it has none yet. It is resolved
    /// like `dataDirectory`.
    package var gatewayFile: String?
    /// The number of worker threads, 1…256, or nil for one per processor.
    package var workers: Int?
    package var engine: IOEngineKind
    package var limits: NodeLimits
    /// The space for buffered bodies. The directory is resolved like `dataDirectory`.
    package var buffering: NodeBufferingSettings
    /// The access log settings, or nil if requests are not logged. A file path is resolved like `dataDirectory`.
    @Indirect package var accessLog: AccessLogOptions? = nil
    /// The program that the leader runs once for each autoscaling decision, if any.
    package var scalingHook: Hook?
    /// The program that the leader runs to add and remove the TXT records of dns-01 challenges, if any.
    package var dnsHook: Hook?
    /// The program that runs after this node has claimed or released a virtual address, if any.
    package var addressHook: Hook?
    /// The paths of the programs that health checks may run, by name. They are resolved like `dataDirectory`.
    package var checkPrograms: [String: String]
    /// The DNS servers to query. If the list is empty, the system's name servers are used.
    package var nameServers: [SocketAddress]
    /// The directories below which the Unix sockets of backends must lie, or nil if they may lie anywhere.
    package var socketRoots: [String]?
    package var logLevel: Log.Level
    package var logFormat: LogFormat
    /// The directories in or below which routes may serve files.
    package var fileRoots: [String]
    /// The kubeconfig, resolved like `dataDirectory`, or nil to use the service account of this node's pod.
    @Indirect package var kubeconfig: KubeconfigSettings? = nil

    package struct Identity: Equatable, Sendable {
        package var id: NodeID
        package var name: String
        /// The node's Raft address in a file without `peers`.
        package var raft: HostPort?

        package init(id: NodeID, name: String, raft: HostPort? = nil) {
            self.id = id
            self.name = name
            self.raft = raft
        }
    }

    package struct Peer: Hashable, Sendable {
        package var id: NodeID
        package var name: String
        /// The address on which the peer's Raft transport listens and which other nodes connect to.
        package var raft: HostPort
        /// The address at which the peer's admin API can be reached.
        package var admin: AdminAddress

        package init(id: NodeID, name: String, raft: HostPort, admin: AdminAddress) {
            self.id = id
            self.name = name
            self.raft = raft
            self.admin = admin
        }
    }

    package init(
        cluster: String, node: Identity, dataDirectory: String, listen: [String: SocketAddress] = [:],
        admin: AdminAddress, adminSocket: AdminSocketPermissions = .standard, adminToken: String? = nil,
        adminTLS: Bool = false, remoteAdmin: RemoteAdminSettings? = nil, peers: [Peer],
        join: Bool = false, certificate: NodeCertificateFiles? = nil, allowsPlaintextPeers: Bool = false,
        encryptionKey: String? = nil,
        virtualAddress: VirtualIPProviderSettings = .none, isWitness: Bool = false,
        timing: FailoverTimingProfile = .lan, adaptsLease: Bool = true,
        moveTimeout: Nanoseconds? = nil,
        upgradeTimeout: Nanoseconds = Self.defaultUpgradeTimeout, movesConnections: Bool = true,
        forwardsConnections: Bool? = nil, rebuildsConnections: Bool = true, gatewayFile: String? = nil,
        workers: Int? = nil, engine: IOEngineKind = .auto, limits: NodeLimits = .standard,
        buffering: NodeBufferingSettings = .standard,
        accessLog: AccessLogOptions? = nil, scalingHook: Hook? = nil, dnsHook: Hook? = nil,
        addressHook: Hook? = nil,
        checkPrograms: [String: String] = [:], nameServers: [SocketAddress] = [],
        socketRoots: [String]? = nil, logLevel: Log.Level = .info,
        logFormat: LogFormat = .text, fileRoots: [String] = FileRootPolicy.defaultAllowed,
        kubeconfig: KubeconfigSettings? = nil
    ) {
        self.cluster = cluster
        self.node = node
        self.dataDirectory = dataDirectory
        self.listen = listen
        self.admin = admin
        self.adminSocket = adminSocket
        self.adminToken = adminToken
        self.adminTLS = adminTLS
        self.remoteAdmin = remoteAdmin
        self.peers = peers
        self.join = join
        self.certificate = certificate
        self.allowsPlaintextPeers = allowsPlaintextPeers
        self.encryptionKey = encryptionKey
        self.virtualAddress = virtualAddress
        self.isWitness = isWitness
        self.timing = timing
        self.adaptsLease = adaptsLease
        self.moveTimeout = moveTimeout
        self.upgradeTimeout = upgradeTimeout
        self.movesConnections = movesConnections
        self.rebuildsConnections = rebuildsConnections
        self.gatewayFile = gatewayFile
        self.workers = workers
        self.engine = engine
        self.limits = limits
        self.buffering = buffering
        self.accessLog = accessLog
        self.scalingHook = scalingHook
        self.dnsHook = dnsHook
        self.addressHook = addressHook
        self.checkPrograms = checkPrograms
        self.nameServers = nameServers
        self.socketRoots = socketRoots
        self.logLevel = logLevel
        self.logFormat = logFormat
        self.fileRoots = fileRoots
        self.kubeconfig = kubeconfig
        self.forwardsConnections = forwardsConnections ?? canForwardConnections
    }

    /// The maximum number of voters. More voters would slow every write and hardly improve availability.
    package static let maximumPeers = 7
    package static let nodeIDRange = 1...65535
    package static let defaultMoveTimeout = Nanoseconds.seconds(2)
    package static let defaultDrainTimeout = Nanoseconds.seconds(10)
    package static let defaultUpgradeTimeout = Nanoseconds.seconds(3600)
    package static let maxMoveTimeout = Nanoseconds.seconds(60)

    package struct Hook: Equatable, Sendable {
        /// The path of the program. A relative path has been resolved against the directory of the node file.
        package var path: String
        /// The time after which the program is killed.
        package var timeout: Nanoseconds

        package init(path: String, timeout: Nanoseconds = .seconds(30)) {
            self.path = path
            self.timeout = timeout
        }
    }

    package var localPeer: Peer? {
        guard let raft = node.raft else { return peers.first { $0.id == node.id } }
        return Peer(
            id: node.id, name: node.name, raft: raft, admin: remoteAdmin.map { .tcp(HostPort($0.address)) } ?? admin)
    }
}

/// The mechanism by which a node claims and releases virtual addresses.
package enum VirtualIPProviderSettings: Equatable, Sendable {
    /// Uses virtual addresses in 127.0.0.0/8, on which only the node that currently owns them listens. This needs no
    /// privileges and suits a cluster on one machine.
    case loopback
    /// Adds the virtual address to a network interface and announces it. This needs CAP_NET_ADMIN. Without a
    /// quorum, the node holds an address only while one of `probe`, or else the default gateway, answers.
    case netlink(interface: String, probe: [IPAddress] = [])
    /// Adds the virtual address to the loopback interface, where a routing daemon announces it.
    case routed(RoutedSettings)
    /// Runs a command of the operator to claim and release the virtual addresses.
    case exec(VirtualIPHookSettings)
    /// This node never serves the virtual addresses.
    case none

    /// Where the guard process puts the addresses, or nil if the provider has no guard.
    package var guardTarget: VirtualIPGuardTarget? {
        switch self {
        case .netlink(let interface, _): .link(interface: interface)
        case .routed(let settings): .routed(convergenceTime: settings.convergenceTime)
        case .loopback, .exec, .none: nil
        }
    }
}

/// A preset of failure detection timings for a kind of network. The raw value is the keyword in the node file.
package enum FailoverTimingProfile: String, Hashable, Sendable, CaseIterable {
    /// The failure detection timing for nodes on one switch whose hosts allow real-time scheduling.
    case fast
    /// The failure detection timing for nodes on one switch or in one rack.
    case lan
    /// The failure detection timing for clusters that are idle most of the time. It is like `lan` with a quarter of the
    /// heartbeats.
    case calm
    /// The failure detection timing for machines that are short of CPU time, such as virtual machines with noisy
    /// neighbors.
    case cautious
    /// The failure detection timing for nodes at different sites.
    case wan
}
