import CLinux
import Posix
import VirtualIP

/// Publishing client connections to other nodes, so that they can be rebuilt if this machine dies.
extension Worker where E: ~Copyable {
    /// Publishes connection records to other nodes, if a scan is due. Call this at the end of a turn, when all input
    /// from the kernel has been either processed or buffered as unread.
    mutating func shareConnections() {
        guard let scanAt = sharingScanner?.nextScanAt, now >= scanAt, engine.isDrained else { return }
        sharingScanner?.startScan(at: now)
        guard sharingScanner?.sharing.isEnabled == true, migration.departure == nil else { return }
        let slots = clients.touchedSlots
        var index = max(sharingScanner?.cursor ?? 0, slots.lowerBound)
        let end = min(index + ConnectionSharingScanner.slotsPerScan, slots.upperBound)
        while index < end, sharingScanner?.isFull == false {
            let client = clients[ConnectionSlot(index)]
            if client.pointee.state == .open, client.pointee.isMigratable {
                examineForSharing(ConnectionSlot(index), client)
            }
            index += 1
        }
        sharingScanner?.cursor = index < slots.upperBound ? index : slots.lowerBound
        sharingScanner?.publish()
    }

    @inline(__always)
    private mutating func examineForSharing(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        let isDue =
            client.pointee.sharedState.renewAt <= now || client.pointee.sharedState.round != sharingScanner?.round
        guard isDue || client.pointee.sharedState.lastRequestAtRecord != client.pointee.lastRequestAt else { return }
        if client.pointee.isBetweenRequests, shareIdleConnection(slot, client) { return }
        if isDue { shareBusyConnection(slot, client) }
    }

    /// Shares a connection as idle, but only if it was idle at the previous scan too, because a complete response may
    /// still be waiting in a send batch.
    ///
    /// - Returns: False if the connection is not idle.
    private mutating func shareIdleConnection(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>)
        -> Bool
    {
        guard client.pointee.sharedState.lastRequestAtIdleScan == client.pointee.lastRequestAt else {
            client.pointee.sharedState.lastRequestAtIdleScan = client.pointee.lastRequestAt
            return false
        }
        guard !engine.mayHaveInput(slot), engine.unsentBytes(slot) == 0, let recordID = sharingScanner?.recordID(slot)
        else {
            return false
        }
        if let local = sharedAddress(slot) {
            let descriptor = engine.descriptor(slot)
            var idleInfo = clinux_tcp_idle_info()
            guard clinux_tcp_is_idle(descriptor, &idleInfo) else { return false }
            if !client.pointee.sharedState.hasBaseline {
                guard let baseline = SharedConnectionState(of: descriptor, idleInfo) else { return false }
                client.pointee.sharedState = baseline
                client.pointee.sharedState.lastRequestAtIdleScan = client.pointee.lastRequestAt
            }
            sharingScanner?.add(
                client.pointee.sharedState.record(idleInfo, recordID: recordID, local: local, peer: client.pointee.peer)
            )
        }
        client.pointee.sharedState.lastRequestAtRecord = client.pointee.lastRequestAt
        markAsShared(client)
        return true
    }

    /// Shares only the addresses of a busy connection, and only if an earlier scan has seen it too.
    private mutating func shareBusyConnection(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>)
    {
        guard client.pointee.sharedState.wasBusy else {
            client.pointee.sharedState.wasBusy = true
            return
        }
        if let recordID = sharingScanner?.recordID(slot), let local = sharedAddress(slot) {
            sharingScanner?.add(
                ConnectionRecord(slot: recordID, local: local, peer: client.pointee.peer, idleState: nil))
        }
        // Make sure that a new record is published as soon as the connection becomes idle.
        client.pointee.sharedState.lastRequestAtRecord = .distantFuture
        markAsShared(client)
    }

    private func markAsShared(_ client: UnsafeMutablePointer<ClientConnection>) {
        client.pointee.sharedState.renewAt = now + ConnectionRecordPublisher.resendInterval
        client.pointee.sharedState.round = sharingScanner?.round ?? 0
    }

    /// Returns the connection's local address if connections to that address are shared, and otherwise nil.
    private func sharedAddress(_ slot: ConnectionSlot) -> SocketAddress? {
        guard let local = engine.localAddress(slot), sharingScanner?.sharing.shares(local.ip) == true else {
            return nil
        }
        return local
    }
}
