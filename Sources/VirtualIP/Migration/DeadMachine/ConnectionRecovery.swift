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
    private let sight = Mutex(SharingInputs())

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
        let isNews = sight.withLock { sight in
            let before = sight
            sight = SharingInputs(held: held, connected: turn.connected, openedConnections: turn.openedConnections)
            return before != sight
        }
        if isNews { share(connectionsTo: held, with: turn.connected) }
    }

    private func share(connectionsTo held: [IPAddress], with others: [NodeID]) {
        if held.isEmpty || others.isEmpty { return sharing.stop() }
        sharing.share(connectionsTo: Set(held)) { [host] records in
            host.send(.shared(ConnectionRecordBatch(records).encoded()), to: others)
        }
    }
}
