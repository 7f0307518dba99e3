import CLinux
import Posix
import VirtualIP

/// The state of a worker's periodic scan that publishes its connections to other nodes (`ConnectionRecordPublisher`),
/// so that they can be rebuilt if this machine dies.
///
/// A connection is shared after it has been idle for one to two intervals, not after every request, so the cost does
/// not depend on the request rate and short connections cost nothing. Other nodes need no notice when it becomes busy
/// again, because the client's sequence numbers reveal that. A connection that is never idle is shared as busy, so that
/// its client can be reset if this machine dies.
struct ConnectionSharingScanner {
    let sharing: ConnectionRecordPublisher
    private let maxRecordsPerScan: Int
    /// The lowest record ID of this worker. A record ID has the worker's index in its high bits and the slot index in
    /// its low bits.
    private let firstRecordID: UInt32
    private static let slotBits: UInt32 = 24
    /// The maximum number of slots examined in one scan, so that no turn takes long.
    static let slotsPerScan: UInt32 = 4096
    var nextScanAt: Instant
    /// The slot index at which the next scan starts.
    var cursor: UInt32 = 0
    /// The value of `ConnectionRecordPublisher.round` at the start of the current scan.
    private(set) var round: UInt32 = 0
    private(set) var records: [ConnectionRecord] = []

    init(_ sharing: ConnectionRecordPublisher, worker: Int, of workers: Int, at now: Instant) {
        self.sharing = sharing
        maxRecordsPerScan = ConnectionRecordPublisher.recordsPerWorker(among: workers)
        firstRecordID = UInt32(worker) << Self.slotBits
        nextScanAt = now + ConnectionRecordPublisher.scanInterval
        records.reserveCapacity(maxRecordsPerScan)
    }

    /// Returns the record ID of a slot, or nil if the slot index does not fit into `slotBits`.
    func recordID(_ slot: ConnectionSlot) -> UInt32? {
        slot.index >> Self.slotBits == 0 ? firstRecordID | slot.index : nil
    }

    mutating func startScan(at now: Instant) {
        nextScanAt = now + ConnectionRecordPublisher.scanInterval
        round = sharing.generation
    }

    var isFull: Bool { records.count >= maxRecordsPerScan }

    mutating func add(_ record: ConnectionRecord) { records.append(record) }

    mutating func publish() {
        if records.isEmpty { return }
        sharing.publish(records)
        records.removeAll(keepingCapacity: true)
    }
}

extension Worker where E: ~Copyable {
    /// Publishes connection records to other nodes, if a scan is due. Call this at the end of a turn, when all input
    /// from the kernel has been either processed or buffered as unread.
    mutating func shareConnections() {
        guard let scanAt = sharingScanner?.nextScanAt, now >= scanAt, engine.isDrained else { return }
        sharingScanner?.startScan(at: now)
        guard sharingScanner?.sharing.isEnabled == true, departure == nil else { return }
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
