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
    private let recordsInInterval: Int
    /// The lowest record ID of this worker. A record ID has the worker's index in its high bits and the slot index in
    /// its low bits.
    private let firstPlace: UInt32
    private static let slotBits: UInt32 = 24
    /// The maximum number of slots examined in one scan, so that no turn takes long.
    static let slotsInLook: UInt32 = 4096
    var nextLook: Instant
    /// The slot index at which the next scan starts.
    var cursor: UInt32 = 0
    /// The value of `ConnectionRecordPublisher.round` at the start of the current scan.
    private(set) var round: UInt32 = 0
    private(set) var records: [ConnectionRecord] = []

    init(_ sharing: ConnectionRecordPublisher, worker: Int, of workers: Int, at now: Instant) {
        self.sharing = sharing
        recordsInInterval = ConnectionRecordPublisher.recordsInInterval(ofEach: workers)
        firstPlace = UInt32(worker) << Self.slotBits
        nextLook = now + ConnectionRecordPublisher.interval
        records.reserveCapacity(recordsInInterval)
    }

    /// Returns the record ID of a slot, or nil if the slot index does not fit into `slotBits`.
    func place(_ slot: ConnectionSlot) -> UInt32? { slot.index >> Self.slotBits == 0 ? firstPlace | slot.index : nil }

    mutating func beginLook(at now: Instant) {
        nextLook = now + ConnectionRecordPublisher.interval
        round = sharing.round
    }

    var isFull: Bool { records.count >= recordsInInterval }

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
    mutating func shareResting() {
        guard let look = sharing?.nextLook, now >= look, engine.isDrained else { return }
        sharing?.beginLook(at: now)
        guard sharing?.sharing.isOn == true, departure == nil else { return }
        let slots = clients.touchedSlots
        var index = max(sharing?.cursor ?? 0, slots.lowerBound)
        let end = min(index + ConnectionSharingScanner.slotsInLook, slots.upperBound)
        while index < end, sharing?.isFull == false {
            let client = clients[ConnectionSlot(index)]
            if client.pointee.state == .open, client.pointee.isPortable { lookAt(ConnectionSlot(index), client) }
            index += 1
        }
        sharing?.cursor = index < slots.upperBound ? index : slots.lowerBound
        sharing?.publish()
    }

    @inline(__always)
    private mutating func lookAt(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        let isDue = client.pointee.shared.renewAt <= now || client.pointee.shared.round != sharing?.round
        guard isDue || client.pointee.shared.requestBegan != client.pointee.latestRequest else { return }
        if client.pointee.isBetweenRequests, shareAtRest(slot, client) { return }
        if isDue { shareBusy(slot, client) }
    }

    /// Shares a connection as idle, but only if it was idle at the previous scan too, because a complete response may
    /// still be waiting in a send batch.
    ///
    /// - Returns: False if the connection is not idle.
    private mutating func shareAtRest(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) -> Bool {
        guard client.pointee.shared.restBegan == client.pointee.latestRequest else {
            client.pointee.shared.restBegan = client.pointee.latestRequest
            return false
        }
        guard !engine.mayHaveInput(slot), engine.unsentBytes(slot) == 0, let place = sharing?.place(slot) else {
            return false
        }
        if let local = sharedAddress(slot) {
            let descriptor = engine.descriptor(slot)
            var rest = clinux_tcp_rest()
            guard clinux_tcp_is_at_rest(descriptor, &rest) else { return false }
            if !client.pointee.shared.isKnown {
                guard let position = SharedConnectionState(of: descriptor, rest) else { return false }
                client.pointee.shared = position
                client.pointee.shared.restBegan = client.pointee.latestRequest
            }
            sharing?.add(client.pointee.shared.record(rest, place: place, local: local, peer: client.pointee.peer))
        }
        client.pointee.shared.requestBegan = client.pointee.latestRequest
        noteShared(client)
        return true
    }

    /// Shares only the addresses of a busy connection, and only if an earlier scan has seen it too.
    private mutating func shareBusy(_ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>) {
        guard client.pointee.shared.wasBusy else {
            client.pointee.shared.wasBusy = true
            return
        }
        if let place = sharing?.place(slot), let local = sharedAddress(slot) {
            sharing?.add(ConnectionRecord(place: place, local: local, peer: client.pointee.peer, rest: nil))
        }
        // Make sure that a new record is published as soon as the connection becomes idle.
        client.pointee.shared.requestBegan = .distantFuture
        noteShared(client)
    }

    private func noteShared(_ client: UnsafeMutablePointer<ClientConnection>) {
        client.pointee.shared.renewAt = now + ConnectionRecordPublisher.renewal
        client.pointee.shared.round = sharing?.round ?? 0
    }

    /// Returns the connection's local address if connections to that address are shared, and otherwise nil.
    private func sharedAddress(_ slot: ConnectionSlot) -> SocketAddress? {
        guard let local = engine.localAddress(slot), sharing?.sharing.shares(local.ip) == true else { return nil }
        return local
    }
}
