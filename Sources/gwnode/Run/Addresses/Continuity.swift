import Gateway
import Posix
import Raft
import VirtualIP

/// Sets up the features that let client connections outlive this process, as far as the node file enables them and the
/// kernel supports them.
struct Continuity {
    /// The network interface whose connections migrate with its virtual addresses. Nil if connections close when
    /// addresses move.
    private let interface: String?
    /// Stores the descriptors of idle connections in the guard, so that they survive if this process is killed.
    let custody: Custody?
    /// Stops the kernel from resetting connections while they are being rebuilt on this node.
    private let mute: ResetMute?
    /// Shares connection records with other nodes, so that they can rebuild the connections if this machine dies.
    let sharing: ConnectionSharing?

    init(_ configuration: NodeConfiguration) throws(StartFailure) {
        let interface = Self.interface(configuration)
        let rebuilding = configuration.rebuildsConnections ? interface : nil
        let mute = rebuilding.flatMap(Self.mute(on:))
        self.interface = interface
        self.mute = mute
        custody = try StartFailure.wrap { () throws(SystemError) in interface == nil ? nil : try Custody(mute) }
        sharing = rebuilding == nil ? nil : ConnectionSharing()
    }

    private static func interface(_ configuration: NodeConfiguration) -> String? {
        guard configuration.movesConnections, case .netlink(let interface) = configuration.virtualAddress else {
            return nil
        }
        guard let obstacle = RepairedSocket.obstacle() else { return interface }
        Log.warning(
            "vip: open connections close when addresses move, because this process cannot hand them over: \(obstacle)")
        return nil
    }

    private static func mute(on interface: String) -> ResetMute? {
        do throws(SystemError) { return try ResetMute(interface: interface) } catch {
            Log.warning(
                "vip: clients of a failed machine may be reset before their connections are restored: \(error)")
            return nil
        }
    }

    /// Creates the connection migration service. Returns nil if migration is disabled or unsupported.
    func migration(
        _ raft: RaftNode<ClusterHost>, _ workers: WorkerPool, _ view: SharedClusterView
    ) throws(StartFailure) -> ConnectionMigration? {
        guard let interface else { return nil }
        return try StartFailure.wrap { () throws(SystemError) in
            try ConnectionMigration(
                on: interface, Host(raft: raft, workers: workers, cluster: view), sharing: sharing, mute: mute,
                moves: workers.moves, rebuilds: workers.rebuilds)
        }
    }

    private struct Host: MigrationHost {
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

        func send(_ note: MigrationNote, to nodes: [NodeID]) {
            let bytes = note.encoded()
            for node in nodes { raft.send(note: bytes, to: node) }
        }

        func takeIn(_ connections: [ArrivingConnection]) { workers.takeIn(connections) }
        func abandon(_ addresses: Set<IPAddress>) { workers.abandon(addresses) }
    }
}
