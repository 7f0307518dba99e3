import Posix
import Raft

/// Moves open client connections to the next holder of their virtual address. It dispatches the node's events to the
/// forwarder, the exporter, the importer and the rebuilder of a dead machine's connections.
package final class ConnectionMigration: Sendable {
    package let exporter: ConnectionExporter
    /// Nil if connections must leave with their address.
    package let forwarder: ConnectionForwarder?
    private let importer: ConnectionImporter
    /// Resets the clients of lost connections, and rebuilds those of a dead machine if that is enabled.
    private let recovery: DeadMachineConnectionRecovery
    private let resetFilter: OutgoingTCPResetFilter?

    /// Starts the threads that move open client connections between nodes.
    ///
    /// - Parameters:
    ///   - interface: The interface that carries the virtual addresses.
    ///   - sharing: Sends connection state to other nodes. Nil if connections need not survive a machine failure.
    package init(
        on interface: String, _ host: any ConnectionMigrationDelegate, sharing: ConnectionRebuildPublisher?,
        resetFilter: OutgoingTCPResetFilter?, forwarding: ConnectionForwarder.Options?,
        moves: ConnectionMigrationStats, rebuilds: ConnectionRebuildStats
    ) throws(SystemError) {
        self.resetFilter = resetFilter
        forwarder = forwarding == nil || resetFilter == nil ? nil : try ConnectionForwarder()
        let rebuilder = try ConnectionRebuilder(host, resetFilter: resetFilter, stats: rebuilds, forwarder: forwarder)
        if let forwarding, let resetFilter { try forwarder?.start(forwarding, resetFilter, rebuilder, stats: moves) }
        recovery = DeadMachineConnectionRecovery(host, sharing, rebuilder)
        exporter = ConnectionExporter(host, stats: moves, rebuilder: sharing == nil ? nil : rebuilder)
        importer = try ConnectionImporter(
            on: interface, host, stats: moves, rebuilder: rebuilder, tracking: ConnectionTracking(through: resetFilter))
    }

    package func stop(isUpgrade: Bool) {
        forwarder?.stop(isUpgrade: isUpgrade)
        importer.stop()
        recovery.stop()
        if !isUpgrade { resetFilter?.remove() }
    }

    // MARK: Called on the consensus thread

    package func serve(addresses: [IPAddress], networks: [IPAddress: AddressNetwork], ports: ServedPorts) {
        importer.serve(addresses: addresses, ports: ports)
        resetFilter?.dropRefusals(at: addresses, ports: ports)
        forwarder?.configure(addresses, networks: networks, ports: ports)
    }

    /// Passes the held virtual addresses and the Raft status to the code that lets connections survive a machine
    /// failure. Call it at the end of each iteration of the consensus loop.
    package func turn(_ turn: RaftApplicationTurnContext, held: [IPAddress]) {
        forwarder?.turn(turn, held: held)
        recovery.turn(turn, held: held)
    }

    package func handleMessage(_ message: ConnectionMigrationMessage, from node: NodeID) {
        switch message {
        case .offer(let offer): importer.handleOffer(offer, by: node)
        case .tunnels(let chunk): importer.handleTunnels(chunk, hasKeys: false, by: node)
        case .tunnelsWithKeys(let chunk): importer.handleTunnels(chunk, hasKeys: true, by: node)
        // The mover handles the replies to its offer.
        case .acknowledgement, .tunnelsReceived, .discarded, .neverReceived: break
        case .withdrawn(let move): importer.handleWithdrawal(move: move, by: node)
        case .shared(let records): if recovery.isEnabled { recovery.rebuilder.handleSharedRecords(records, by: node) }
        case .abandoned(let records): recovery.rebuilder.handleAbandonedRecords(records, by: node)
        case .forwarding(let message): forwarder?.mailbox.post(.event(.message(message, from: node)))
        case .batch(let message): forwarder?.mailbox.post(.batch(message, from: node))
        }
    }

    // MARK: Called on the notice listener's thread

    /// Handles a notice that another node's gateway was killed and that its guard process has kept the client
    /// connections, which this node can then fetch.
    package func handleOrphanNotice(
        _ notice: VirtualIPReleaseNotice, key: ReleaseNoticeSigningKey, by sender: ReleaseNoticeListener.ReplyAddress
    ) {
        forwarder?.handle(.gatewayDied(notice.node))
        recovery.rebuilder.handleKilledGateway(on: notice.node)
        importer.handleOrphanNotice(notice, key: key, by: sender)
    }

    package func handleOrphanMessage(_ message: OrphanConnectionMessage) { importer.handleOrphanMessage(message) }
}
