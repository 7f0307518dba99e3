import Posix
import VirtualIPConnections

/// A worker's periodic scan that publishes its connections to other nodes (`ConnectionRebuildPublisher`),
/// so that they can be rebuilt if this machine dies.
///
/// A connection is shared after it has been idle for one to two intervals, not after every request, so the cost does
/// not depend on the request rate and short connections cost nothing. Other nodes need no notice when it becomes busy
/// again, because the client's sequence numbers reveal that. A connection that is never idle is shared as busy, so that
/// its client can be reset if this machine dies.
struct ConnectionPublishingScanner: ~Copyable {
    typealias Client = UnsafeMutablePointer<ClientConnection>

    enum Decision {
        case skip, publishIdle, publishBusy, publishTunnel
    }

    private static let slotBits: UInt32 = 24
    /// The maximum number of connections that one scan examines, so that no turn takes long.
    private static let slotsPerScan: UInt32 = 4096
    /// Each record takes several system calls, so a scan pauses for `turnDelay` after this many.
    private static let recordsPerTurn = 32
    private static let turnDelay = Nanoseconds.milliseconds(1)

    /// Nil if connections are not published.
    private let publisher: ConnectionRebuildPublisher?
    private let maxRecordsPerScan: Int
    /// The ID of a record has the worker's index in its high bits, and the connection's slot index in its low bits.
    private let firstRecordID: UInt32
    private(set) var nextScanAt: Instant
    private var startedAt = Instant.zero
    /// The number of `records` at which the current turn ends.
    private var turnLimit = 0
    /// The indices of the slots that the current scan has yet to examine. The next scan starts where it stops.
    private var remaining: Range<UInt32> = 0..<0
    /// The value of `ConnectionRebuildPublisher.generation` at the start of the current scan.
    private var generation: UInt32 = 0
    private var records: [ConnectionRebuildRecord] = []

    init(_ options: DataPlaneOptions, worker: Int, at now: Instant) {
        publisher = options.connectionPublisher
        maxRecordsPerScan = ConnectionRebuildPublisher.recordsPerWorker(among: options.workers)
        firstRecordID = UInt32(worker) << Self.slotBits
        nextScanAt = publisher == nil ? .distantFuture : now + ConnectionRebuildPublisher.scanInterval
        if publisher != nil { records.reserveCapacity(maxRecordsPerScan + 1) }
    }

    /// Returns false if nothing can be published now.
    mutating func startTurn(among slots: Range<UInt32>, isDeparting: Bool, at now: Instant) -> Bool {
        // Peers would take the records of an address that has left as a sign that this node still holds it.
        if publisher?.generation != generation { records.removeAll(keepingCapacity: true) }
        guard let publisher, publisher.isEnabled, !isDeparting else {
            startedAt = now
            finishScan()
            return false
        }
        turnLimit = min(records.count + Self.recordsPerTurn, maxRecordsPerScan)
        guard records.isEmpty else { return true }
        (startedAt, generation) = (now, publisher.generation)
        remaining = (max(remaining.lowerBound, slots.lowerBound)..<slots.upperBound).prefix(Int(Self.slotsPerScan))
        return true
    }

    mutating func nextSlot() -> ConnectionSlot? {
        records.count < turnLimit ? remaining.popFirst().map { ConnectionSlot($0) } : nil
    }

    mutating func finishTurn(among slots: Range<UInt32>, at now: Instant) {
        nextScanAt = now + Self.turnDelay
        guard remaining.isEmpty || records.count >= maxRecordsPerScan else { return }
        if remaining.lowerBound >= slots.upperBound { remaining = 0..<0 }
        finishScan()
    }

    private mutating func finishScan() {
        nextScanAt = startedAt + ConnectionRebuildPublisher.scanInterval
        if !records.isEmpty { publisher?.publish(records) }
        records.removeAll(keepingCapacity: true)
    }

    func examine(_ client: Client) -> Decision {
        if client.pointee.tunnelMobility != .none, client.pointee.request != .none {
            return needsBusyRecord(client) ? .publishTunnel : .skip
        }
        if client.pointee.canContinueElsewhere, client.pointee.isBetweenRequests,
            client.pointee.sharedState.needsIdleRecord(
                lastRequestAt: client.pointee.lastRequestAt, generation: generation, at: startedAt)
        {
            return .publishIdle
        }
        return needsBusyRecord(client) ? .publishBusy : .skip
    }

    /// Publishes the TCP state of a connection, or treats it as busy if its socket is not idle after all.
    ///
    /// - Parameter isQuiet: Whether the engine has neither input nor output for the connection.
    mutating func publishIdle(_ slot: ConnectionSlot, _ client: Client, _ descriptor: Int32, isQuiet: Bool) {
        if isQuiet, addIdleRecord(slot, client, descriptor) {
            markPublished(client, idleSince: client.pointee.lastRequestAt)
        } else if needsBusyRecord(client) {
            publishBusy(slot, client, descriptor)
        }
    }

    /// Publishes only the addresses of a connection, so that another node can reset its client.
    mutating func publishBusy(_ slot: ConnectionSlot, _ client: Client, _ descriptor: Int32) {
        // The socket's peer differs from the client's address if there was a PROXY header.
        if let id = recordID(slot), let local = sharedAddress(descriptor), let peer = Socket.peerAddress(of: descriptor)
        {
            records.append(ConnectionRebuildRecord(slot: id, local: local, peer: peer, idleState: nil))
        }
        markPublished(client)
    }

    /// Returns whether a tunnel is to be published. If not, it is left alone until its record would be renewed.
    func admitsTunnel(_ client: Client, _ descriptor: Int32) -> Bool {
        if sharedAddress(descriptor) != nil { return true }
        markPublished(client)
        return false
    }

    /// Publishes a tunnel, however busy it is. If it cannot be rebuilt, only the addresses of both connections are
    /// published, so that another node can reset them.
    ///
    /// - Parameter canBeMeasured: Whether a tunnel without a baseline may have one in the next scan.
    mutating func publishTunnel(
        _ request: UnsafeMutablePointer<Request>, _ client: Client, _ descriptors: (client: Int32, backend: Int32),
        _ origin: TunnelOrigin, _ baseline: TunnelBaseline?, canBeMeasured: Bool
    ) {
        if let baseline, let backendFlow = MigratedConnection(describing: descriptors.backend)?.flow,
            let clientState = baseline.client.state(of: descriptors.client),
            let backendState = baseline.backend.state(of: descriptors.backend)
        {
            let tunnel = TunnelRebuildRecord(
                origin, offsets: baseline.offsets, client: clientState, backend: backendState, backendFlow: backendFlow)
            addTunnelRecord(request.pointee.client, descriptors.client, tunnel)
            return markPublished(client)
        }
        addTunnelRecord(request.pointee.client, descriptors.client, nil)
        addTunnelRecord(request.pointee.backendConnection, descriptors.backend, nil)
        if !canBeMeasured { markPublished(client) }
    }

    /// Returns false if the socket is not idle.
    private mutating func addIdleRecord(_ slot: ConnectionSlot, _ client: Client, _ descriptor: Int32) -> Bool {
        guard let id = recordID(slot) else { return false }
        guard let local = sharedAddress(descriptor) else { return true }
        guard let state = client.pointee.sharedState.readIdleState(of: descriptor) else { return false }
        records.append(ConnectionRebuildRecord(slot: id, local: local, peer: client.pointee.peer, idleState: state))
        return true
    }

    private mutating func addTunnelRecord(_ slot: ConnectionSlot, _ descriptor: Int32, _ tunnel: TunnelRebuildRecord?) {
        guard let id = recordID(slot), let flow = MigratedConnection(describing: descriptor)?.flow else { return }
        var record = ConnectionRebuildRecord(slot: id, local: flow.local, peer: flow.peer, idleState: nil)
        record.tunnel = tunnel
        records.append(record)
    }

    private func needsBusyRecord(_ client: Client) -> Bool {
        client.pointee.sharedState.needsBusyRecord(generation: generation, at: startedAt)
    }

    private func markPublished(_ client: Client, idleSince lastRequestAt: Instant? = nil) {
        client.pointee.sharedState.markPublished(idleSince: lastRequestAt, generation: generation, at: startedAt)
    }

    /// Returns nil if the slot's index does not fit into `slotBits`.
    private func recordID(_ slot: ConnectionSlot) -> UInt32? {
        slot.index >> Self.slotBits == 0 ? firstRecordID | slot.index : nil
    }

    /// Returns the socket's local address if connections to that address are published.
    private func sharedAddress(_ descriptor: Int32) -> SocketAddress? {
        Socket.localAddress(of: descriptor).flatMap { publisher?.shares($0.ip) == true ? $0 : nil }
    }
}
