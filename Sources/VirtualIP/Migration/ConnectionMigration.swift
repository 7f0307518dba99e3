import Posix
import Raft

/// Moves open client connections to the next holder of their virtual address. It dispatches the node's events to the
/// exporter, the importer and the rebuilder of a dead machine's connections.
package final class ConnectionMigration: Sendable {
    package let exporter: ConnectionExporter
    private let importer: ConnectionImporter
    /// Recovers connections after a machine failure. Nil if that feature is disabled.
    private let recovery: ConnectionRecovery?

    /// Starts connection migration.
    ///
    /// - Parameters:
    ///   - interface: The interface that carries the virtual addresses.
    ///   - sharing: Nil if connections should not survive a machine failure.
    package init(
        on interface: String, _ host: any MigrationHost, sharing: ConnectionRecordPublisher?, mute: ResetFilter?,
        moves: MigrationStats, rebuilds: RebuildStats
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

    // MARK: Called on the consensus thread

    package func serve(addresses: [IPAddress], ports: [UInt16]) { importer.serve(addresses: addresses, ports: ports) }

    /// Updates connection sharing and rebuilding. Call it at the end of each consensus turn.
    package func turn(_ turn: HostTurnContext, held: [IPAddress]) { recovery?.turn(turn, held: held) }

    package func received(_ note: MigrationMessage, from node: NodeID) {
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

    // MARK: Called on the notice listener's thread

    /// Handles a notice that the gateway that held the addresses was killed and that its guard has the connections.
    package func orphaned(_ notice: AddressReleaseNotice, key: NoticeSigningKey, by sender: GuardNoticeListener.ReplyAddress) {
        recovery?.rebuilder.orphaned(by: notice.node)
        importer.orphaned(notice, key: key, by: sender)
    }

    package func received(_ note: OrphanMessage) { importer.received(note) }
}
