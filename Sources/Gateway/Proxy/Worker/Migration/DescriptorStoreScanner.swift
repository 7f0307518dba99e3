import Posix
import VirtualIP

/// The state of a worker's periodic scan for idle connections, whose descriptors it stores with the guard
/// (`DescriptorStore`) so that they survive if this process is killed.
///
/// A connection is stored after it has been idle for one to two intervals, not after every request, so the cost does
/// not depend on the request rate. Idleness is recorded as the number of input bytes consumed from the kernel. As soon
/// as more has been consumed, by any means, the guard no longer treats the connection as idle.
struct DescriptorStoreScanner {
    static let interval = Nanoseconds.milliseconds(100)
    /// The scan interval when nothing changes. It bounds how long an idle worker takes to notice a restarted guard.
    static let maxInterval = Nanoseconds.seconds(1)
    /// The number of connections scanned per turn, so that no turn takes long. The scan continues after `batchDelay`.
    static let slotsPerTurn: UInt32 = 2048
    static let batchDelay = Nanoseconds.milliseconds(5)

    let store: DescriptorStore
    /// The range of the store's shared table that belongs to this worker.
    private let storeIndices: Range<Int>
    /// The slot index at which the scan continues.
    var cursor: UInt32 = 0
    /// Whether any connection before `cursor` has to be examined again in the next scan.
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

    /// Returns the slot's index in the store's shared table, or nil if it is beyond this worker's range.
    func storeIndex(_ slot: ConnectionSlot) -> Int? {
        let storeIndex = storeIndices.lowerBound + Int(slot.index)
        return storeIndex < storeIndices.upperBound ? storeIndex : nil
    }

    /// Adds a descriptor to the next batch for the guard. Returns its generation, which is unique among all connections
    /// of this worker.
    mutating func add(_ slot: ConnectionSlot, _ descriptor: Int32, storeIndex: Int, consumed: UInt64) -> UInt64 {
        generation += 1
        store.table.markIdle(storeIndex, generation: generation, consumed: consumed)
        descriptors.append(descriptor)
        entries.append(DescriptorStore.Entry(slot: UInt32(storeIndex), generation: generation))
        slots.append(slot)
        return generation
    }

    var isFull: Bool { slots.count == DescriptorStore.batchSize }

    /// Sends the current batch to the guard and clears it. Returns false if the guard does not accept it.
    mutating func send() -> Bool {
        defer {
            descriptors.removeAll(keepingCapacity: true)
            entries.removeAll(keepingCapacity: true)
            slots.removeAll(keepingCapacity: true)
        }
        return slots.isEmpty || store.store(descriptors, entries)
    }
}

/// The time of the next scan by `DescriptorStoreScanner`.
struct StoreScanSchedule {
    private(set) var nextScanAt: Instant
    private var hasNewActivity = false

    init(firstScanAt: Instant) { nextScanAt = firstScanAt }

    /// Records that a connection was accepted or a request was started, which makes a scan necessary.
    @inline(__always)
    mutating func recordActivity() { hasNewActivity = true }

    mutating func isDue(at now: Instant) -> Bool {
        if hasNewActivity { nextScanAt = min(nextScanAt, now + DescriptorStoreScanner.interval) }
        hasNewActivity = false
        return now >= nextScanAt
    }

    mutating func scheduleScan(at instant: Instant) { nextScanAt = instant }
}
