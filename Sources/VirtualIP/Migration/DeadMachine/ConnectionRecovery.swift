import Posix
import Raft
import Synchronization

/// Connections of clients that outlive their machine: this node's are shared with the others, and the others' are rebuilt
/// here. What it does follows the consensus thread, turn by turn.
final class ConnectionRecovery: Sendable {
    private struct Sight: Equatable {
        var held: [IPAddress] = []
        var connected: [NodeID] = []
        var openedConnections: UInt64 = 0
    }

    let rebuilder: ConnectionRebuilder
    private let host: any MigrationHost
    private let sharing: ConnectionSharing
    private let sight = Mutex(Sight())

    init(_ host: any MigrationHost, _ sharing: ConnectionSharing, _ rebuilder: ConnectionRebuilder) {
        self.host = host
        self.sharing = sharing
        self.rebuilder = rebuilder
    }

    func stop() {
        sharing.stop()
        rebuilder.stop()
    }

    /// To be called at the end of each turn.
    func turn(_ turn: TurnView, held: [IPAddress]) {
        let isLeaderless =
            switch turn.raft.role {
            case .preCandidate, .candidate: true
            case .follower, .leader: false
            }
        rebuilder.turn(held: held, isLeaderless: isLeaderless)
        let isNews = sight.withLock { sight in
            let before = sight
            sight = Sight(held: held, connected: turn.connected, openedConnections: turn.openedConnections)
            return before != sight
        }
        if isNews { share(connectionsTo: held, with: turn.connected) }
    }

    private func share(connectionsTo held: [IPAddress], with others: [NodeID]) {
        if held.isEmpty || others.isEmpty { return sharing.stop() }
        sharing.share(connectionsTo: Set(held)) { [host] records in
            host.send(.shared(ConnectionRecords(records).encoded()), to: others)
        }
    }
}
