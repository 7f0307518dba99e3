import Admin
import Model
import Posix
import Proxy
import Raft
import VirtualIP

/// Sets up the features that let client connections outlive this process, as far as the node file enables them and the
/// kernel supports them.
struct ConnectionMigrationSetup {
    /// The network interface whose connections migrate with its virtual addresses. Nil if connections close when
    /// addresses move.
    private let interface: String?
    /// Stores the descriptors of idle client connections in the separate guard process, so that the connections survive
    /// if this process is killed.
    let descriptorStore: DescriptorStore?
    /// Stops the kernel from resetting the client connections of a dead node while this node is rebuilding them.
    private let resetFilter: OutgoingTCPResetFilter?
    /// Shares the TCP state of client connections with other nodes, so that they can rebuild the connections if this
    /// machine dies.
    let sharing: ConnectionRebuildPublisher?

    init(_ configuration: NodeConfiguration) throws(StartupError) {
        let interface = Self.migrationInterface(configuration)
        let resetFilter = interface.flatMap(Self.makeResetFilter(on:))
        self.interface = interface
        self.resetFilter = resetFilter
        descriptorStore = try StartupError.wrap { () throws(SystemError) in
            interface == nil ? nil : try DescriptorStore(resetFilter)
        }
        sharing = interface != nil && configuration.rebuildsConnections ? ConnectionRebuildPublisher() : nil
    }

    private static func migrationInterface(_ configuration: NodeConfiguration) -> String? {
        guard configuration.movesConnections, case .netlink(let interface, _) = configuration.virtualAddress else {
            return nil
        }
        guard let reason = TCPRepairSocket.unavailabilityReason() else { return interface }
        Log.warning(
            "vip: open connections close when addresses move, because this process cannot hand them over: \(reason)")
        return nil
    }

    private static func makeResetFilter(on interface: String) -> OutgoingTCPResetFilter? {
        do throws(SystemError) { return try OutgoingTCPResetFilter(interface: interface) } catch {
            Log.warning(
                "vip: clients of a failed machine may be reset before their connections are restored: \(error)")
            return nil
        }
    }

    /// Creates the service that migrates open client connections between nodes. Returns nil if migration is disabled or
    /// unsupported.
    func makeMigration(
        _ raft: RaftNode<GatewayRaftApplication>, _ workers: WorkerPool, _ view: SharedClusterStateView,
        _ problems: VirtualIPProblemReporter
    ) throws(StartupError) -> ConnectionMigration? {
        guard let interface else { return nil }
        return try StartupError.wrap { () throws(SystemError) in
            try ConnectionMigration(
                on: interface, MigrationHostAdapter(raft: raft, workers: workers, cluster: view, problems: problems),
                sharing: sharing, resetFilter: resetFilter,
                moves: workers.moves, rebuilds: workers.rebuilds)
        }
    }

    private struct MigrationHostAdapter: ConnectionMigrationDelegate {
        let raft: RaftNode<GatewayRaftApplication>
        let workers: WorkerPool
        let cluster: SharedClusterStateView
        let problems: VirtualIPProblemReporter

        var view: AddressView? { cluster.current?.addressView }

        func send(_ message: ConnectionMigrationMessage, to nodes: [NodeID]) {
            let bytes = message.encoded()
            for node in nodes { raft.send(peerMessage: bytes, to: node, requiresTLS: message.containsKeys) }
        }

        func adopt(_ connections: [MigratedConnection]) { workers.adoptConnections(connections) }
        func adopt(tunnels: [MigratedTunnel]) { workers.adoptTunnels(tunnels) }
        func abandon(_ addresses: Set<IPAddress>) { workers.dropConnections(addresses) }
        func reportResetFilter(failure: SystemError?) { problems.reportResetFilter(failure: failure) }
    }
}
