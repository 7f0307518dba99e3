import Posix
import Raft

/// Open connections of clients go on at the next holder of their address. A node tells this what happens, and it passes that on to
/// who sends connections, who receives them, and who rebuilds those of a dead machine.
package final class ConnectionMigration: Sendable {
    package let exporter: ConnectionExporter
    private let importer: ConnectionImporter
    /// Nil where connections end with the machine.
    private let recovery: ConnectionRecovery?

    /// - Parameters:
    ///   - interface: the one that gets the addresses.
    ///   - sharing: nil where connections end with the machine.
    package init(
        on interface: String, _ host: any MigrationHost, sharing: ConnectionSharing?, mute: ResetMute?,
        moves: MoveTally, rebuilds: RebuildTally
    ) throws(SystemError) {
        recovery = try sharing.map { sharing throws(SystemError) in
            ConnectionRecovery(host, sharing, try ConnectionRebuilder(host, mute: mute, tally: rebuilds))
        }
        exporter = ConnectionExporter(host, tally: moves, rebuilder: recovery?.rebuilder)
        importer = try ConnectionImporter(on: interface, host, tally: moves, rebuilder: recovery?.rebuilder)
    }

    package func stop() {
        importer.stop()
        recovery?.stop()
    }

    // On the consensus thread.

    /// For which connections there is a place here.
    package func serve(addresses: [IPAddress], ports: [UInt16]) { importer.serve(addresses: addresses, ports: ports) }

    /// To be called at the end of each turn.
    package func turn(_ turn: TurnView, held: [IPAddress]) { recovery?.turn(turn, held: held) }

    package func received(_ note: MigrationNote, from node: NodeID) {
        switch note {
        case .offer(let offer):
            importer.offered(offer, by: node)
            recovery?.rebuilder.moved(offer, by: node)
        case .taken(let move, let count): exporter.answered(move: move, by: node, taken: count)
        case .withdrawn(let move): importer.withdrawn(move: move, by: node)
        case .shared(let records): recovery?.rebuilder.shared(records, by: node)
        case .abandoned(let records): recovery?.rebuilder.abandoned(records, by: node)
        }
    }

    // On the thread that hears the guards of other nodes.

    /// A node that held the addresses was killed, and its guard has the connections.
    package func orphaned(_ notice: ReleaseNotice, key: NoticeKey, by sender: NoticeListener.Correspondent) {
        recovery?.rebuilder.orphaned(by: notice.node)
        importer.orphaned(notice, key: key, by: sender)
    }

    package func received(_ note: OrphanNote) { importer.received(note) }
}
