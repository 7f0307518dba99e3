import Posix
import Raft
import Synchronization

/// Lets client connections survive a machine failure: it shares this node's connections with its peers and rebuilds
/// theirs here. The turns of the consensus thread drive it.
final class ConnectionRecovery: Sendable {
    private struct SharingInputs: Equatable {
        var held: [IPAddress] = []
        var connected: [NodeID] = []
        var openedConnections: UInt64 = 0
    }

    let rebuilder: ConnectionRebuilder
    private let host: any MigrationHost
    private let sharing: ConnectionRecordPublisher
    private let inputs = Lock(SharingInputs())

    init(_ host: any MigrationHost, _ sharing: ConnectionRecordPublisher, _ rebuilder: ConnectionRebuilder) {
        self.host = host
        self.sharing = sharing
        self.rebuilder = rebuilder
    }

    func stop() {
        sharing.stop()
        rebuilder.stop()
    }

    /// Updates the rebuilder and the peers that receive records. Call it at the end of each consensus turn.
    func turn(_ turn: HostTurnContext, held: [IPAddress]) {
        let isLeaderless =
            switch turn.raft.role {
            case .preCandidate, .candidate: true
            case .follower, .leader: false
            }
        rebuilder.turn(held: held, isLeaderless: isLeaderless)
        let hasChanged = inputs.withLock { inputs in
            let before = inputs
            inputs = SharingInputs(held: held, connected: turn.connected, openedConnections: turn.openedConnections)
            return before != inputs
        }
        if hasChanged { share(connectionsTo: held, with: turn.connected) }
    }

    private func share(connectionsTo held: [IPAddress], with peers: [NodeID]) {
        if held.isEmpty || peers.isEmpty { return sharing.stop() }
        sharing.share(connectionsTo: Set(held)) { [host] records in
            host.send(.shared(ConnectionRecordBatch(records).encoded()), to: peers)
        }
    }
}
