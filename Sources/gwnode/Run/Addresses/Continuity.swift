import Gateway
import Posix
import Raft
import VirtualIP

/// How connections of clients go on without this process: as far as the node file wants it and this machine can.
struct Continuity {
    /// The one whose addresses take their connections along when they move; nil where connections end.
    private let interface: String?
    /// Keeps connections for the time after this process is killed.
    let custody: Custody?
    /// Keeps the kernel from resetting connections that are rebuilt here.
    private let mute: ResetMute?
    /// Tells other nodes of connections, for the time after this machine died.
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

    /// Nil where connections can not go along when addresses move.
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
