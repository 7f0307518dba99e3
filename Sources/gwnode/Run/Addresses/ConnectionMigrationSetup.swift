import Gateway
import Posix
import Raft
import VirtualIP

/// Sets up the features that let client connections outlive this process, as far as the node file enables them and the
/// kernel supports them.
struct ConnectionMigrationSetup {
    /// The network interface whose connections migrate with its virtual addresses. Nil if connections close when
    /// addresses move.
    private let interface: String?
    /// Stores the descriptors of idle connections in the guard, so that they survive if this process is killed.
    let custody: DescriptorStore?
    /// Stops the kernel from resetting connections while they are being rebuilt on this node.
    private let mute: ResetFilter?
    /// Shares connection records with other nodes, so that they can rebuild the connections if this machine dies.
    let sharing: ConnectionRecordPublisher?

    init(_ configuration: NodeConfiguration) throws(StartupError) {
        let interface = Self.interface(configuration)
        let rebuilding = configuration.rebuildsConnections ? interface : nil
        let mute = rebuilding.flatMap(Self.mute(on:))
        self.interface = interface
        self.mute = mute
        custody = try StartupError.wrap { () throws(SystemError) in interface == nil ? nil : try DescriptorStore(mute) }
        sharing = rebuilding == nil ? nil : ConnectionRecordPublisher()
    }

    private static func interface(_ configuration: NodeConfiguration) -> String? {
        guard configuration.movesConnections, case .netlink(let interface) = configuration.virtualAddress else {
            return nil
        }
        guard let obstacle = TCPRepairSocket.obstacle() else { return interface }
        Log.warning(
            "vip: open connections close when addresses move, because this process cannot hand them over: \(obstacle)")
        return nil
    }

    private static func mute(on interface: String) -> ResetFilter? {
        do throws(SystemError) { return try ResetFilter(interface: interface) } catch {
            Log.warning(
                "vip: clients of a failed machine may be reset before their connections are restored: \(error)")
            return nil
        }
    }

    /// Creates the connection migration service. Returns nil if migration is disabled or unsupported.
    func migration(
        _ raft: RaftNode<ClusterHost>, _ workers: WorkerPool, _ view: SharedClusterView
    ) throws(StartupError) -> ConnectionMigration? {
        guard let interface else { return nil }
        return try StartupError.wrap { () throws(SystemError) in
            try ConnectionMigration(
                on: interface, MigrationHostAdapter(raft: raft, workers: workers, cluster: view), sharing: sharing, mute: mute,
                moves: workers.moves, rebuilds: workers.rebuilds)
        }
    }

    private struct MigrationHostAdapter: MigrationHost {
        let raft: RaftNode<ClusterHost>
        let workers: WorkerPool
        let cluster: SharedClusterView

        var view: MigrationView? {
            cluster.current.map { view in
                MigrationView(
                    raft: view.raft, loans: view.state.loans, connected: view.connected,
                    heldAddresses: view.heldAddresses,
                    reports: view.sightings.mapValues { ($0.report.heldAddresses, $0.at) })
            }
        }

        func send(_ note: MigrationMessage, to nodes: [NodeID]) {
            let bytes = note.encoded()
            for node in nodes { raft.send(note: bytes, to: node) }
        }

        func takeIn(_ connections: [MigratedConnection]) { workers.takeIn(connections) }
        func abandon(_ addresses: Set<IPAddress>) { workers.abandon(addresses) }
    }
}
