import Posix
import VirtualIP

/// The state of a worker's periodic scan that publishes its connections to other nodes (`ConnectionRebuildPublisher`),
/// so that they can be rebuilt if this machine dies.
///
/// A connection is shared after it has been idle for one to two intervals, not after every request, so the cost does
/// not depend on the request rate and short connections cost nothing. Other nodes need no notice when it becomes busy
/// again, because the client's sequence numbers reveal that. A connection that is never idle is shared as busy, so that
/// its client can be reset if this machine dies.
struct ConnectionPublishingScanner {
    let publisher: ConnectionRebuildPublisher
    private let maxRecordsPerScan: Int
    /// The lowest ID that this worker gives to a connection whose TCP state it publishes to other nodes. An ID has the
    /// worker's index in its high bits and the connection's slot index in its low bits.
    private let firstRecordID: UInt32
    private static let slotBits: UInt32 = 24
    /// The maximum number of client connections that one scan examines for publishing to other nodes, so that no event
    /// loop iteration takes long.
    static let slotsPerScan: UInt32 = 4096
    var nextScanAt: Instant
    /// The index of the client connection slot at which the next scan for connections to publish starts.
    var cursor: UInt32 = 0
    /// The value of `ConnectionRebuildPublisher.generation` at the start of the current scan. It changes when another
    /// node needs the TCP state of all connections to be published again.
    private(set) var publisherGeneration: UInt32 = 0
    private(set) var records: [ConnectionRebuildRecord] = []

    init(_ publisher: ConnectionRebuildPublisher, worker: Int, of workers: Int, at now: Instant) {
        self.publisher = publisher
        maxRecordsPerScan = ConnectionRebuildPublisher.recordsPerWorker(among: workers)
        firstRecordID = UInt32(worker) << Self.slotBits
        nextScanAt = now + ConnectionRebuildPublisher.scanInterval
        records.reserveCapacity(maxRecordsPerScan)
    }

    /// Returns the ID under which a connection's TCP state is published to other nodes, or nil if its slot index does
    /// not fit into `slotBits`.
    func recordID(_ slot: ConnectionSlot) -> UInt32? {
        slot.index >> Self.slotBits == 0 ? firstRecordID | slot.index : nil
    }

    mutating func startScan(at now: Instant) {
        nextScanAt = now + ConnectionRebuildPublisher.scanInterval
        publisherGeneration = publisher.generation
    }

    var isFull: Bool { records.count >= maxRecordsPerScan }

    mutating func add(_ record: ConnectionRebuildRecord) { records.append(record) }

    mutating func publish() {
        if records.isEmpty { return }
        publisher.publish(records)
        records.removeAll(keepingCapacity: true)
    }
}
