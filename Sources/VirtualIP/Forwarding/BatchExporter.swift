import Glibc
import Posix
import Raft

/// Performs an owner's part of `BatchMigration`: it collects the connections that the workers release, and freezes and
/// offers a few at a time. Their packets are captured meanwhile, so that no client waits for a retransmission.
final class BatchExporter {
    private static let maxConnections = DepartingConnections.batchSize
    /// A tunnel can have megabytes in its queues, so a batch ends with the one that exceeds this.
    private static let maxQueuedBytes = 1 << 20
    /// How long the packet socket stays open for another batch.
    private static let captureLifetime = Nanoseconds.milliseconds(500)
    private static let minMTU = 1280
    private static let pollInterval = Nanoseconds.milliseconds(10)

    private let host: any ConnectionForwardingDelegate
    private let exporter: ConnectionExporter
    private let rebuilder: ConnectionRebuilder
    private let stats: ConnectionMigrationStats
    private let wake: @Sendable () -> Void
    private var drain = ConnectionForwarding.Drain()
    private var departing: DepartingConnections?
    /// The released connections that no batch has taken yet.
    private var connections: [MigratedConnection] = []
    private var tunnels: [MigratedTunnel] = []
    private var exported: ExportedConnections?
    private var frozen: (flows: Set<TCPFlow>, interface: UInt32)?
    private let captures = PacketCaptures()
    private var closeCapturesAt = Instant.distantFuture

    /// - Parameter wake: Called on a worker's thread when it has released a connection.
    init(
        _ host: any ConnectionForwardingDelegate, _ rebuilder: ConnectionRebuilder, stats: ConnectionMigrationStats,
        wake: @escaping @Sendable () -> Void
    ) {
        self.host = host
        exporter = ConnectionExporter(host, stats: stats, rebuilder: nil)
        self.rebuilder = rebuilder
        self.stats = stats
        self.wake = wake
    }

    var deadline: Instant {
        connections.isEmpty && tunnels.isEmpty && !isDrainPostponed ? closeCapturesAt : .now() + Self.pollInterval
    }

    /// A drain that started before the holder has said whether it accepts keys would close all TLS connections.
    private var isDrainPostponed: Bool { departing == nil && !drain.addresses.isEmpty }

    func setDrain(_ drain: ConnectionForwarding.Drain) {
        let previous = departing.take()
        self.drain = drain
        let acceptances = drain.holders.map(host.acceptsKeys)
        if !drain.addresses.isEmpty, drain.isFinal || !acceptances.contains(nil) {
            departing = DepartingConnections(
                draining: drain.addresses, migrates: drain.migrates,
                migratesTLS: drain.migrates && acceptances.allSatisfy { $0 == true }, isFinal: drain.isFinal,
                onRelease: wake
            ) { [host] connections, tunnels in
                host.adopt(connections)
                host.adopt(tunnels: tunnels)
            }
        }
        if departing != nil || previous != nil { host.setBackgroundDeparture(departing) }
        guard let previous else { return }
        collect(from: previous)
        host.adopt(connections)
        host.adopt(tunnels: tunnels)
        (connections, tunnels) = ([], [])
        guard previous.interruptedCount > 0 else { return }
        stats.addLost(previous.interruptedCount)
        Log.warning(
            "vip: the move cuts requests that are still in flight: \(previous.interruptedCount); "
                + "moveTimeout or the drain has ended")
    }

    /// Runs `body` while the workers have all connections that are not frozen.
    func withDrainSuspended(_ body: () -> Void) {
        let drain = drain
        if departing != nil { setDrain(ConnectionForwarding.Drain()) }
        body()
        if !drain.addresses.isEmpty { setDrain(drain) }
    }

    private func collect(from departing: DepartingConnections) {
        connections += departing.take().compactMap(MigratedConnection.init(owning:))
        tunnels += departing.takeTunnels()
    }

    /// Returns an address with connections for the next batch.
    func nextAddress() -> IPAddress? {
        if frozen != nil { return nil }
        if Instant.now() >= closeCapturesAt {
            captures.close()
            closeCapturesAt = .distantFuture
        }
        if isDrainPostponed { setDrain(drain) }
        guard let departing else { return nil }
        collect(from: departing)
        let ready = connections.lazy.filter(Self.fitsIntoImage)
        // A released connection is not served, so none waits for more than the batch before its own.
        if ready.isEmpty, tunnels.isEmpty, departing.startNextBatch() { host.releaseNextBatch() }
        return tunnels.first?.client.local.ip ?? ready.first?.local.ip
    }

    /// The end of a long response may have to reach the client first.
    private static func fitsIntoImage(_ connection: MigratedConnection) -> Bool {
        queuedBytes(connection.socket.descriptor) <= TCPConnectionImage.maxQueueBytes / 16
            || Socket.isAllAcknowledged(connection.socket.descriptor)
    }

    private static func queuedBytes(_ descriptor: Int32) -> Int {
        (try? TCPRepairSocket.queueLengths(of: descriptor)).map { $0.unread + $0.unacknowledged } ?? 0
    }

    /// Returns the frozen connections, and the time that the holder gets to reply.
    func export(_ batch: ConnectionForwarding.Batch, on interface: UInt32) -> ([TCPFlow], timeout: Nanoseconds) {
        _ = captures.takePackets()
        do throws(SystemError) {
            try captures.capture(on: interface, filter: PacketRelayBPFFilter.program(.everything, for: [batch.address]))
        } catch { Log.debug("vip: packets of migrating connections are lost: \(error)") }
        var (connections, summary) = exporter.export(
            takeBatch(batch.address), move: batch.id, to: batch.peer, resetsOpenConnections: false)
        stats.addLost(summary.released - summary.captured - summary.closedByClients)
        rebuilder.abandon(connections.flowsToReset)
        (connections.isBatch, connections.flowsToReset) = (true, [])
        frozen = (Set(connections.flows), interface)
        guard connections.count > 0 else {
            finish(relayingTo: nil)
            return ([], .zero)
        }
        exporter.offer(&connections, to: batch.peer, receivedBytes: 0)
        exported = connections
        return (connections.flows, summary.offerTimeout)
    }

    private func takeBatch(_ address: IPAddress) -> DepartingConnections {
        let batch = DepartingConnections(addresses: [address], workers: 0)
        var (count, bytes) = (0, 0)
        func admits(_ descriptors: [Int32]) -> Bool {
            guard count < Self.maxConnections, bytes < Self.maxQueuedBytes else { return false }
            (count, bytes) = (count + 1, descriptors.reduce(bytes) { $0 + Self.queuedBytes($1) })
            return true
        }
        var closing: [MigratedConnection] = []
        connections.removeAll { connection in
            let descriptor = connection.socket.descriptor
            guard connection.local.ip == address, Self.fitsIntoImage(connection), admits([descriptor]) else {
                return false
            }
            try? Socket.dropIncomingPackets(descriptor)
            // Only an established connection can be captured, and the workers release no other.
            if TCPRepairSocket.hasReceivedFIN(descriptor) {
                try? TCPRepairSocket.acceptIncomingPackets(descriptor)
                closing.append(connection)
            } else {
                batch.add(connection.socket)
            }
            return true
        }
        host.adopt(closing)
        tunnels.removeAll { tunnel in
            guard tunnel.client.local.ip == address, admits(tunnel.descriptors) else { return false }
            batch.add(tunnel)
            return true
        }
        return batch
    }

    func handleReceipt(of batch: UInt64, bytes: Int, from node: NodeID) {
        if exported?.move == batch { exporter.offer(&exported!, to: node, receivedBytes: bytes) }
    }

    func erase() { if let exported = exported.take() { _ = exporter.perform(.discard, on: exported) } }

    func resume(replaysPackets: Bool) {
        guard let exported = exported.take() else { return }
        host.adopt(exported.resumeLocally(isOnlyCopy: true))
        host.adopt(tunnels: exported.resumeTunnelsLocally(isOnlyCopy: true))
        let packets = stopCapturing()
        guard replaysPackets, !packets.isEmpty else { return }
        let injector = LocalPacketInjector(mark: NftablesBatch.passMark)
        for packet in packets {
            for bytes in packet.resegment(toFit: Self.minMTU) {
                injector.deliver(.init(bytes, packet.destination.isIPv4 ? .ipv4 : .ipv6))
            }
        }
    }

    func finish(relayingTo holder: EthernetAddress?) {
        guard let (flows, interface) = frozen else { return }
        let packets = stopCapturing()
        guard let holder else { return rebuilder.abandon(Array(flows)) }
        for packet in packets { captures.send(packet, on: interface, to: holder) }
    }

    /// Returns the packets that have arrived for the frozen connections.
    private func stopCapturing() -> [TCPPacket] {
        guard let (flows, interface) = frozen.take() else { return [] }
        try? captures.capture(on: interface, filter: PacketCaptures.nothing)
        closeCapturesAt = .now() + Self.captureLifetime
        return captures.takePackets().map(\.segment).filter { $0.flow.map(flows.contains) == true }
    }
}
