import Posix
import Raft
import Synchronization

/// Restores the connections that another node hands over, and resumes them once this node holds their addresses. Runs
/// on a dedicated thread.
final class ConnectionImporter: Sendable {
    private enum Message: Sendable {
        case offer(ConnectionMigrationOffer, from: NodeID)
        case withdrawn(move: UInt64, by: NodeID)
        case serve([IPAddress], ports: [UInt16])
        case orphaned(VirtualIPReleaseNotice, ReleaseNoticeSigningKey, ReleaseNoticeListener.ReplyAddress)
        case orphanMessage(OrphanConnectionMessage)
        case stop
    }

    private static let mailboxCapacity = 4096
    /// The number of a killed node's connections that are restored at a time, so that the first need not wait for the
    /// last.
    private static let restoreBatchSize = 256

    private let interface: String
    private let host: any ConnectionMigrationDelegate
    private let stats: ConnectionMigrationStats
    private let rebuilder: ConnectionRebuilder
    private let tracking: ConnectionTracking
    private let mailbox: Mailbox<Message>
    private let thread = Lock<Posix.Thread?>(nil)

    init(
        on interface: String, _ host: any ConnectionMigrationDelegate, stats: ConnectionMigrationStats,
        rebuilder: ConnectionRebuilder, tracking: ConnectionTracking
    ) throws(SystemError) {
        self.interface = interface
        self.host = host
        self.stats = stats
        self.rebuilder = rebuilder
        self.tracking = tracking
        mailbox = try Mailbox(capacity: Self.mailboxCapacity)
        let started = try Posix.Thread(name: "importer", stackBytes: 256 << 10) { [self] in run() }
        thread.withLock { $0 = started }
    }

    func handleOffer(_ offer: ConnectionMigrationOffer, by node: NodeID) { mailbox.post(.offer(offer, from: node)) }

    /// Discards the client connections that `node` offered in the migration `move`, because it keeps them after all.
    func handleWithdrawal(move: UInt64, by node: NodeID) { mailbox.post(.withdrawn(move: move, by: node)) }

    func handleOrphanNotice(
        _ notice: VirtualIPReleaseNotice, key: ReleaseNoticeSigningKey, by sender: ReleaseNoticeListener.ReplyAddress
    ) {
        mailbox.post(.orphaned(notice, key, sender))
    }

    func handleOrphanMessage(_ message: OrphanConnectionMessage) { mailbox.post(.orphanMessage(message)) }

    func serve(addresses: [IPAddress], ports: [UInt16]) { mailbox.post(.serve(addresses, ports: ports)) }

    func stop() {
        mailbox.post(blocking: .stop)
        thread.withLock { $0.take() }?.join()
    }

    private func run() {
        var imports = ImportedConnections()
        var orphans = OrphanConnectionImporter(on: interface)
        var (addresses, ports): ([IPAddress], [UInt16]) = ([], [])
        func isServed(_ image: TCPConnectionImage) -> Bool {
            addresses.contains(image.local.ip) && ports.contains(image.local.port)
        }
        while true {
            mailbox.wait(until: imports.isEmpty && orphans.isEmpty ? .distantFuture : .now() + .milliseconds(1))
            for message in mailbox.drain() {
                switch message {
                case .serve(let newAddresses, let newPorts): (addresses, ports) = (newAddresses, newPorts)
                case .offer(let offer, let node):
                    let offeredAddresses = Set(offer.addresses)
                    guard acceptsOffer(from: node, for: offeredAddresses) else {
                        imports.drop(offer.move, by: node)
                        continue
                    }
                    tracking.admit(offer.images.map(\.flow))
                    imports.add(
                        offer.images.filter(isServed), to: offeredAddresses, of: offer.move, by: node, at: .now())
                    if offer.isLast { acknowledgeOffer(node, offer.move, imports.count(of: offer.move, by: node)) }
                case .withdrawn(let move, let node): imports.drop(move, by: node)
                case .orphaned(let notice, let key, let sender):
                    orphans.add(notice, key: key, from: sender, at: .now())
                case .orphanMessage(let orphanMessage): orphans.handle(orphanMessage, at: .now())
                case .stop: return
                }
            }
            takeOver(&imports)
            orphans.turn(host.view, at: .now()) { arrival in
                switch arrival {
                case .list(let list):
                    stats.addLost(list.ended.count)
                    let flows = takeOver(list.images.filter(isServed))
                    rebuilder.didImport(flows, ended: list.flowsToReset(resumed: flows))
                case .connections(let recovered):
                    resume(with: recovered.connections)
                    rebuilder.didImport(Set(recovered.connections.lazy.map(\.flow)), ended: recovered.ended)
                case .unavailable: rebuilder.didImport([], ended: [])
                }
            }
        }
    }

    /// Restores with TCP_REPAIR and resumes the client connections of a killed gateway whose virtual addresses this
    /// node now holds.
    ///
    /// - Returns: The 4-tuples of the connections that were restored.
    private func takeOver(_ images: [TCPConnectionImage]) -> Set<ConnectionRebuildRecord.Flow> {
        var flows: Set<ConnectionRebuildRecord.Flow> = []
        for batch in images.chunks(of: Self.restoreBatchSize) {
            tracking.admit(batch.map(\.flow))
            let sockets = TCPRepairSocket.restored(batch)
            stats.addLost(batch.count - sockets.count)
            resume(with: sockets)
            flows.formUnion(sockets.map(\.image.flow))
        }
        if !images.isEmpty { Log.info("vip: took over \(flows.count) open connections of a killed node") }
        return flows
    }

    /// Returns whether this node accepts the client connections that `node` offers: `node` must be entitled to hand
    /// over the virtual `addresses`, and this node must not hold any of them yet.
    private func acceptsOffer(from node: NodeID, for addresses: Set<IPAddress>) -> Bool {
        guard let view = host.view else { return false }
        return addresses.isDisjoint(with: view.heldAddresses)
            && view.loans.permitsHandover(addresses, from: node, to: view.raft)
    }

    private func acknowledgeOffer(_ node: NodeID, _ move: UInt64, _ count: Int) {
        host.send(.acknowledgement(move: move, count: count), to: [node])
    }

    /// Resumes the connections imported from other nodes whose virtual addresses this node now holds, and drops those
    /// whose addresses did not arrive.
    private func takeOver(_ imports: inout ImportedConnections) {
        let arrived = imports.takeSockets(for: Set(host.view?.heldAddresses ?? []))
        if !arrived.isEmpty, case let count = resume(with: arrived), count > 0 {
            Log.info("vip: took over \(count) open client connections")
        }
        drop(imports.expire(at: .now(), isHeldElsewhere))
    }

    private func isHeldElsewhere(_ address: IPAddress, except offering: NodeID, since: Instant) -> Bool {
        host.view?.reports.contains { node, report in
            node != offering && report.at >= since && report.heldAddresses.contains(address)
        } ?? false
    }

    /// Gives up imported connections whose virtual addresses never arrived, and sends their 4-tuples to all peers. The
    /// node that does hold the addresses may not know them all, and must reset their clients.
    private func drop(_ expired: [ConnectionRebuildRecord.Flow]) {
        if expired.isEmpty { return }
        Log.warning("vip: dropped \(expired.count) open connections that arrived without their virtual addresses")
        stats.addLost(expired.count)
        for records in ConnectionRebuildRecordBatch.batches(of: expired) {
            host.send(.abandoned(records.encoded()), to: host.view?.connectedPeers ?? [])
        }
    }

    /// Resumes the connections that this node's killed gateway process left behind.
    private func resume(with connections: [MigratedConnection]) {
        host.adopt(connections)
        stats.addMovedHere(connections.count)
        Log.info("vip: recovered \(connections.count) open connections of the killed gateway process")
    }

    /// Takes the sockets out of TCP_REPAIR mode and passes them to the workers. Returns how many were resumed.
    @discardableResult
    private func resume(with sockets: [TCPRepairSocket]) -> Int {
        let connections = sockets.compactMap { try? MigratedConnection(resuming: $0) }
        host.adopt(connections)
        stats.addMovedHere(connections.count)
        stats.addLost(sockets.count - connections.count)
        return connections.count
    }
}
