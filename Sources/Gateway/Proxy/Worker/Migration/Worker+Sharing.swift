import CLinux
import Posix
import VirtualIP

/// Publishing the TCP state of client connections to other nodes, so that one of them can rebuild the connections if
/// this machine dies.
extension Worker where E: ~Copyable {
    /// If a scan is due, publishes the TCP state of client connections to other nodes, so that they can rebuild them if
    /// this machine dies. Call this at the end of an event loop iteration, when all input from the kernel has been
    /// either processed or buffered.
    mutating func shareConnections() {
        guard let scanAt = publishingScanner?.nextScanAt, now >= scanAt, engine.isDrained else { return }
        publishingScanner?.startScan(at: now)
        guard publishingScanner?.publisher.isEnabled == true, !migration.isDeparting else { return }
        let slots = clients.touchedSlots
        var index = max(publishingScanner?.cursor ?? 0, slots.lowerBound)
        let end = min(index + ConnectionPublishingScanner.slotsPerScan, slots.upperBound)
        while index < end, publishingScanner?.isFull == false {
            let slot = ConnectionSlot(index)
            if clients.isLive(slot), !clients[slot].pointee.isStream, isServed(slot) {
                examineForSharing(slot, clients[slot])
            }
            index += 1
        }
        publishingScanner?.cursor = index < slots.upperBound ? index : slots.lowerBound
        publishingScanner?.publish()
    }

    @inline(__always)
    private mutating func examineForSharing(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        let isDue =
            client.pointee.sharedState.renewAt <= now
            || client.pointee.sharedState.publisherGeneration != publishingScanner?.publisherGeneration
        if client.pointee.tunnelMobility != .none, let request = request(on: client) {
            if isDue { shareTunnel(request) }
            return
        }
        guard client.pointee.canContinueElsewhere else {
            if isDue { shareBusyConnection(slot, client) }
            return
        }
        guard isDue || client.pointee.sharedState.lastRequestAtRecord != client.pointee.lastRequestAt else { return }
        if client.pointee.isBetweenRequests, shareIdleConnection(slot, client) { return }
        if isDue { shareBusyConnection(slot, client) }
    }

    /// Publishes the TCP state of an idle connection, so that another node can rebuild it if this machine dies. It must
    /// have been idle at the previous scan too, because a complete response may still be waiting in a send batch.
    ///
    /// - Returns: False if the connection is not idle.
    private mutating func shareIdleConnection(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>)
        -> Bool
    {
        guard client.pointee.sharedState.lastRequestAtIdleScan == client.pointee.lastRequestAt else {
            client.pointee.sharedState.lastRequestAtIdleScan = client.pointee.lastRequestAt
            return false
        }
        guard !engine.mayHaveInput(slot), engine.unsentBytes(slot) == 0,
            let recordID = publishingScanner?.recordID(slot)
        else {
            return false
        }
        if let local = sharedAddress(slot) {
            let descriptor = engine.descriptor(slot)
            var idleInfo = clinux_tcp_idle_info()
            guard clinux_tcp_is_idle(descriptor, &idleInfo) else { return false }
            if !client.pointee.sharedState.hasBaseline {
                guard let baseline = PublishedConnectionState(of: descriptor, idleInfo) else { return false }
                client.pointee.sharedState = baseline
                client.pointee.sharedState.lastRequestAtIdleScan = client.pointee.lastRequestAt
            }
            publishingScanner?.add(
                client.pointee.sharedState.makeRecord(
                    idleInfo, recordID: recordID, local: local, peer: client.pointee.peer)
            )
        }
        client.pointee.sharedState.lastRequestAtRecord = client.pointee.lastRequestAt
        markAsShared(client)
        return true
    }

    /// Publishes only the addresses of a connection that is busy or cannot be rebuilt, so that another node can reset
    /// its client if this machine dies. A connection is skipped the first time, so that short connections cost nothing.
    private mutating func shareBusyConnection(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>)
    {
        guard client.pointee.sharedState.wasBusy else {
            client.pointee.sharedState.wasBusy = true
            return
        }
        // The socket's peer differs from the client's address if there was a PROXY header.
        if let recordID = publishingScanner?.recordID(slot), let local = sharedAddress(slot),
            let peer = Socket.peerAddress(of: engine.descriptor(slot))
        {
            publishingScanner?.add(ConnectionRebuildRecord(slot: recordID, local: local, peer: peer, idleState: nil))
        }
        // Make sure that the connection's full TCP state is published to other nodes as soon as it becomes idle.
        client.pointee.sharedState.lastRequestAtRecord = .distantFuture
        markAsShared(client)
    }

    /// Publishes a tunnel from a virtual address, however busy it is. If it cannot be rebuilt, only the addresses of both
    /// connections are published, so that another node can reset them. It is skipped the first time, like a busy connection.
    private mutating func shareTunnel(_ request: UnsafeMutablePointer<Request>) {
        let (slot, client) = (request.pointee.client, clients[request.pointee.client])
        guard client.pointee.sharedState.wasBusy else {
            client.pointee.sharedState.wasBusy = true
            return
        }
        guard sharedAddress(slot) != nil else { return markAsShared(client) }
        let tunnel = client.pointee.tunnelMobility == .movable ? rebuildRecord(of: request) : nil
        for end in tunnel == nil ? [slot, request.pointee.backendConnection] : [slot] {
            guard let recordID = publishingScanner?.recordID(end), let flow = flow(of: end) else { continue }
            var record = ConnectionRebuildRecord(slot: recordID, local: flow.local, peer: flow.peer, idleState: nil)
            record.tunnel = tunnel
            publishingScanner?.add(record)
        }
        if tunnel != nil || !canBeMeasured(request) { markAsShared(client) }
    }

    private func rebuildRecord(of request: UnsafeMutablePointer<Request>) -> TunnelRebuildRecord? {
        let backendSlot = request.pointee.backendConnection
        guard let baseline = baseline(of: request), let backendFlow = flow(of: backendSlot),
            let client = baseline.client.state(of: engine.descriptor(request.pointee.client)),
            let backend = baseline.backend.state(of: engine.descriptor(backendSlot))
        else { return nil }
        return TunnelRebuildRecord(
            origin(of: request), offsets: baseline.offsets, client: client, backend: backend, backendFlow: backendFlow)
    }

    private func markAsShared(_ client: UnsafeMutablePointer<ClientConnection>) {
        client.pointee.sharedState.renewAt = now + ConnectionRebuildPublisher.resendInterval
        client.pointee.sharedState.publisherGeneration = publishingScanner?.publisherGeneration ?? 0
    }

    /// Returns the connection's local address if connections to that address are published to other nodes for failover,
    /// and otherwise nil.
    private func sharedAddress(_ slot: ConnectionSlot) -> SocketAddress? {
        guard let local = engine.localAddress(slot), publishingScanner?.publisher.shares(local.ip) == true else {
            return nil
        }
        return local
    }
}
