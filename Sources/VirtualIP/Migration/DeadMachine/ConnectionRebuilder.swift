import Posix
import Raft
import Synchronization

/// Stores the connection records that other nodes share, and rebuilds those connections when a machine dies and this
/// node takes over its addresses (see `ConnectionRebuildStateMachine`). Runs on a dedicated thread.
package final class ConnectionRebuilder: Sendable {
    private enum Message: Sendable {
        case shared([UInt8], NodeID)
        case moved(ConnectionMigrationOffer, NodeID)
        case abandoned([UInt8], NodeID)
        case dropped([ConnectionRebuildRecord.Flow], expectsAddress: Bool)
        case handedOver([ConnectionRebuildRecord], NodeID, move: UInt64)
        case cancelled(move: UInt64)
        case orphaned(NodeID)
        case imported(Set<ConnectionRebuildRecord.Flow>, ended: [ConnectionRebuildRecord.Flow], NodeID?)
        case ownerFailed(NodeID, Set<TCPFlow>)
        case reset([ConnectionRebuildRecord])
        case leaderless
        case held(Set<IPAddress>)
        case stop
    }

    private static let mailboxCapacity = 4096

    private let host: any ConnectionMigrationDelegate
    private let stats: ConnectionRebuildStats
    /// The filter for outgoing RSTs. If nil, the kernel may reset clients before their connections are rebuilt.
    private let resetFilter: OutgoingTCPResetFilter?
    /// Nil unless connections can stay with their node.
    private let forwarder: ConnectionForwarder?
    private let mailbox: Mailbox<Message>
    private let thread = Lock<Posix.Thread?>(nil)
    /// The connections whose clients are being reset, copied from the rebuild thread after each loop iteration so that
    /// other threads can read them.
    private let resetSchedule = Lock(ConnectionResetSchedule())
    /// The arguments of the previous `turn` call, so that only changes are posted to the rebuild thread.
    private let lastTurn = Lock((isLeaderless: false, held: [IPAddress]()))

    package init(
        _ host: any ConnectionMigrationDelegate, resetFilter: OutgoingTCPResetFilter?, stats: ConnectionRebuildStats,
        forwarder: ConnectionForwarder? = nil
    ) throws(SystemError) {
        self.forwarder = forwarder
        self.host = host
        self.resetFilter = resetFilter
        self.stats = stats
        mailbox = try Mailbox(capacity: Self.mailboxCapacity)
        let started = try Posix.Thread(name: "rebuild", stackBytes: 512 << 10) { [self] in run() }
        thread.withLock { $0 = started }
    }

    package func handleSharedRecords(_ records: [UInt8], by node: NodeID) { mailbox.post(.shared(records, node)) }

    /// Handles the last batch of a planned move that this node has accepted from `node`. The connections need not be
    /// rebuilt, and the clients of those that it leaves behind must be reset.
    package func handleOffer(_ offer: ConnectionMigrationOffer, by node: NodeID) { mailbox.post(.moved(offer, node)) }

    /// Passes the encoded list of client connections that `node` has dropped to the rebuild thread. It resets the
    /// clients of those whose virtual address this node holds but which do not exist here.
    func handleAbandonedRecords(_ records: [UInt8], by node: NodeID) { mailbox.post(.abandoned(records, node)) }

    /// Keeps the TCP state of the connections that were handed to `nextHolder`, so that this node can rebuild them if
    /// that machine dies before it has shared them itself.
    func didHandOver(_ exported: ExportedConnections, to nextHolder: NodeID) {
        mailbox.post(.handedOver(exported.rebuildRecords, nextHolder, move: exported.move))
    }

    /// Resets the peers of those `flows` that no longer exist here, or leaves that to the holder of their addresses.
    /// With `expectsAddress`, other nodes are told if an address has left after all, as it can while a thread stalls.
    func resetAbsent(_ flows: [ConnectionRebuildRecord.Flow], expectsAddress: Bool = false) {
        mailbox.post(.dropped(flows, expectsAddress: expectsAddress))
    }

    /// Asks the holder of their addresses to reset the peers of `flows`, whether that is another node or this one.
    func abandon(_ flows: [ConnectionRebuildRecord.Flow]) {
        if flows.isEmpty { return }
        host.reportAbandoned(flows)
        resetAbsent(flows)
    }

    /// Resets the peers of connections that this `node` could not import, as soon as it holds their addresses.
    func resetOnArrival(_ flows: [ConnectionRebuildRecord.Flow], at node: NodeID, move: UInt64) {
        mailbox.post(.handedOver(ConnectionRebuildRecord.all(of: flows), node, move: move))
    }

    /// Rebuilds the connections that `node` served without their address, or resets their peers.
    func rebuild(_ flows: Set<TCPFlow>, of node: NodeID) { mailbox.post(.ownerFailed(node, flows)) }

    /// Resets the peers of connections whose owner has not returned.
    func reset(_ records: [ConnectionRebuildRecord]) { mailbox.post(.reset(records)) }

    /// Reports that a planned move from or to this node was cancelled, so that its connections stay where they were.
    func didCancel(move: UInt64) { mailbox.post(.cancelled(move: move)) }

    /// Records that the gateway of `node` was killed. Its connections are not rebuilt, because its guard process hands
    /// over those that can survive.
    func handleKilledGateway(on node: NodeID) { mailbox.post(.orphaned(node)) }

    /// Reports which of a killed gateway's connections were resumed here (`flows`), so that the clients of all others,
    /// including `ended`, are reset. `node` is nil if that gateway ran on this machine.
    func didImport(
        _ flows: Set<ConnectionRebuildRecord.Flow>, ended: [ConnectionRebuildRecord.Flow], from node: NodeID?
    ) {
        mailbox.post(.imported(flows, ended: ended, node))
    }

    /// Tells the rebuild thread which virtual addresses this node holds, and whether it is campaigning for leadership
    /// and so may soon inherit a dead machine's connections. Call it on the consensus thread.
    package func turn(held: [IPAddress], isLeaderless: Bool) {
        lastTurn.withLock { lastTurn in
            if isLeaderless, !lastTurn.isLeaderless { mailbox.post(.leaderless) }
            if held != lastTurn.held { mailbox.post(.held(Set(held))) }
            lastTurn = (isLeaderless, held)
        }
    }

    /// Returns the lost connections to `addresses` whose clients this node is still trying to reset. If the virtual
    /// addresses move, their new holder must take over that job.
    func pendingResets(to addresses: Set<IPAddress>) -> [ConnectionRebuildRecord.Flow] {
        resetSchedule.withLock { $0 }.pending(to: addresses)
    }

    package func stop() {
        mailbox.post(blocking: .stop)
        thread.withLock { $0.take() }?.join()
    }

    private func run() {
        var state = ConnectionRebuilderState(host, resetFilter: resetFilter, stats: stats, forwarder: forwarder)
        while true {
            mailbox.wait(until: state.nextDeadline ?? .distantFuture)
            for message in mailbox.drain() {
                switch message {
                case .shared(let records, let node): abandon(state.handleSharedRecords(records, by: node), &state)
                case .moved(let offer, let node): state.handleOffer(offer, by: node)
                case .abandoned(let records, let node): state.handleAbandonedRecords(records, by: node)
                case .dropped(let flows, let expectsAddress):
                    if expectsAddress {
                        host.reportAbandoned(flows.filter { !state.ownership.held.contains($0.local.ip) })
                    }
                    state.ownership.recordDropped(flows)
                    state.resetAbsent(flows)
                case .handedOver(let records, let node, let move): state.store(records, from: node, move: move)
                case .cancelled(let move): state.cancel(move: move)
                case .orphaned(let node): state.handleKilledGateway(on: node)
                case .imported(let flows, let ended, let node): state.didImport(flows, ended: ended, from: node)
                case .ownerFailed(let node, let flows): state.handleFailedOwner(node, of: flows)
                case .reset(let records): state.reset(records)
                case .leaderless: state.handleLeaderLoss()
                case .held(let addresses): abandon(state.setHeld(addresses), &state)
                case .stop: return state.stop()
                }
            }
            state.turn()
            resetSchedule.withLock { $0 = state.resetter.schedule }
        }
    }

    /// Drops the local connections to virtual addresses that another node has taken, unless they are forwarded. Their holder would not otherwise
    /// know of new connections, or of those that were busy during a move. All peers are told, because the addresses may
    /// have moved on.
    private func abandon(_ conceded: Set<IPAddress>, _ state: inout ConnectionRebuilderState) {
        if conceded.isEmpty { return }
        let ending = conceded.subtracting(forwarder?.concede(conceded) ?? [])
        let flows = SocketDiagnostics.knownFlows(to: ending) + state.ownership.takeDropped(to: conceded)
        // This thread may lag so far behind that an address has already returned, with connections that must stay. The
        // lock makes sure that the workers drop the old connections before they can adopt any that return later.
        let addresses = lastTurn.withLock { lastTurn in
            let addresses = conceded.subtracting(lastTurn.held)
            if !addresses.isDisjoint(with: ending) { host.abandon(addresses.intersection(ending)) }
            return addresses
        }
        // A socket that was closed before would retransmit its response when the address returns.
        if !flows.isEmpty { try? SocketDiagnostics().destroyOrphans(of: addresses.intersection(ending)) }
        host.reportAbandoned(flows.filter { addresses.contains($0.local.ip) })
        // The other holder may have lost the addresses already, and this node may be the next.
        state.resetAbsent(flows)
    }
}
