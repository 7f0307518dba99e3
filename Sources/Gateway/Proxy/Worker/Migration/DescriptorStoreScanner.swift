import Posix
import VirtualIP

/// The state of a worker's periodic scan for idle client connections, whose descriptors it passes to the guard process
/// (`DescriptorStore`) so that they survive if this process is killed.
///
/// A connection is passed after it has been idle for one to two intervals, not after every request, so the cost does
/// not depend on the request rate. Idleness is recorded as the number of input bytes consumed from the kernel. As soon
/// as more has been consumed, by any means, the guard process no longer treats the connection as idle.
struct DescriptorStoreScanner {
    static let interval = Nanoseconds.milliseconds(100)
    /// The interval between scans for idle connections when nothing changes. It bounds how long an idle worker takes to
    /// notice that the guard process has restarted and needs all descriptors again.
    static let maxInterval = Nanoseconds.seconds(1)
    /// The number of client connections that are checked for idleness in one event loop iteration, so that no iteration
    /// takes long. The scan continues after `batchDelay`.
    static let slotsPerTurn: UInt32 = 2048
    static let batchDelay = Nanoseconds.milliseconds(5)

    let store: DescriptorStore
    /// This worker's range of entries in the shared-memory table that tells the guard process which connections are
    /// idle.
    private let storeIndices: Range<Int>
    /// The index of the client connection slot at which the scan for idle connections continues.
    var cursor: UInt32 = 0
    /// Whether any connection that the current scan for idle connections has already passed must be examined again in
    /// the next scan.
    var needsRescan = false
    private var generation: UInt64 = 0
    private var descriptors: [Int32] = []
    private var entries: [DescriptorStore.Entry] = []
    private(set) var slots: [ConnectionSlot] = []

    init(_ store: DescriptorStore, worker: Int, of workers: Int) {
        let indicesPerWorker = DescriptorStore.capacity / workers
        self.store = store
        storeIndices = worker * indicesPerWorker..<(worker + 1) * indicesPerWorker
    }

    /// Returns the connection's index in the shared-memory table that tells the guard process which connections are
    /// idle, or nil if it is beyond this worker's range.
    func storeIndex(_ slot: ConnectionSlot) -> Int? {
        let storeIndex = storeIndices.lowerBound + Int(slot.index)
        return storeIndex < storeIndices.upperBound ? storeIndex : nil
    }

    /// Marks a connection as idle and adds its descriptor to the next batch for the guard process, which keeps it alive
    /// if this process is killed.
    ///
    /// - Parameter consumed: The number of input bytes consumed from the socket so far.
    /// - Returns: The descriptor's generation, which is unique among all connections of this worker.
    mutating func add(_ slot: ConnectionSlot, _ descriptor: Int32, storeIndex: Int, consumed: UInt64) -> UInt64 {
        generation += 1
        store.table.markIdle(storeIndex, generation: generation, consumed: consumed)
        descriptors.append(descriptor)
        entries.append(DescriptorStore.Entry(slot: UInt32(storeIndex), generation: generation))
        slots.append(slot)
        return generation
    }

    /// Like `add`, for the two sockets of a tunnel. Returns the generation of the client's descriptor.
    mutating func addTunnel(
        _ slot: ConnectionSlot, _ descriptors: (client: Int32, backend: Int32), storeIndex: Int, _ origin: TunnelOrigin,
        _ offsets: TunnelSequenceOffsets
    ) -> UInt64 {
        let backendIndex = DescriptorStore.backendSlot(for: storeIndex)
        let mark = store.table.describe(
            GuardedTunnel(backendSlot: UInt32(backendIndex), origin: origin, offsets: offsets),
            at: DescriptorStore.descriptionSlot(for: storeIndex))
        _ = add(slot, descriptors.backend, storeIndex: backendIndex, consumed: DescriptorStoreTable.neverIdle)
        return add(slot, descriptors.client, storeIndex: storeIndex, consumed: mark)
    }

    var hasRoomForTunnel: Bool { slots.count + 2 <= DescriptorStore.batchSize }
    var isFull: Bool { slots.count == DescriptorStore.batchSize }

    /// Sends the collected descriptors of idle connections to the guard process, and clears the batch. Returns false if
    /// that process does not accept them.
    mutating func send() -> Bool {
        defer {
            descriptors.removeAll(keepingCapacity: true)
            entries.removeAll(keepingCapacity: true)
            slots.removeAll(keepingCapacity: true)
        }
        return slots.isEmpty || store.store(descriptors, entries)
    }
}

/// Schedules a worker's next scan for idle connections whose descriptors are passed to the guard process; see
/// `DescriptorStoreScanner`.
struct StoreScanSchedule {
    private(set) var nextScanAt: Instant
    private var hasNewActivity = false

    init(firstScanAt: Instant) { nextScanAt = firstScanAt }

    /// Records that a connection was accepted or a request was started, so that the scan for newly idle connections
    /// runs soon.
    @inline(__always)
    mutating func recordActivity() { hasNewActivity = true }

    mutating func updateAndCheckIfDue(at now: Instant) -> Bool {
        if hasNewActivity { nextScanAt = min(nextScanAt, now + DescriptorStoreScanner.interval) }
        hasNewActivity = false
        return now >= nextScanAt
    }

    mutating func scheduleScan(at instant: Instant) { nextScanAt = instant }
}
