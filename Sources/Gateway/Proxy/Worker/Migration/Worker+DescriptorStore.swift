import CLinux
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

extension Worker where E: ~Copyable {
    /// Records that a request has started, so that the guard does not cover the connection until it is idle again.
    @inline(__always)
    mutating func markConnectionBusy(_ client: UnsafeMutablePointer<ClientConnection>) {
        hasNewActivity = true
        clearIdleState(client)
    }

    @inline(__always)
    private func clearIdleState(_ client: UnsafeMutablePointer<ClientConnection>) {
        if client.pointee.guardState.idleness == .guarded { counters.pointee.guardedConnections.change(by: -1) }
        client.pointee.guardState.idleness = .unknown
    }

    /// Scans for idle connections to store with the guard, if a scan is due. Call this at the end of a turn, as no
    /// engine reads from the kernel between turns. The scan waits for a turn that leaves no completion unprocessed,
    /// because the input in such a completion already counts as consumed.
    mutating func storeIdleConnections() {
        if hasNewActivity {
            hasNewActivity = false
            nextStoreScanAt = min(nextStoreScanAt, now + DescriptorStoreScanner.interval)
        }
        guard now >= nextStoreScanAt, engine.isDrained else { return }
        nextStoreScanAt = now + scanForDescriptorStore()
    }

    /// Scans the next batch of client connections, and returns the delay until the next scan.
    private mutating func scanForDescriptorStore() -> Nanoseconds {
        guard let guardGeneration = storeScanner?.store.guardGeneration, guardGeneration != 0, departure == nil else {
            return DescriptorStoreScanner.maxInterval
        }
        let slots = clients.touchedSlots
        let first = max(storeScanner?.cursor ?? 0, slots.lowerBound)
        let end = min(first + DescriptorStoreScanner.slotsPerTurn, slots.upperBound)
        var needsRescan = storeScanner?.needsRescan == true
        for index in first..<max(first, end) {
            let client = clients[ConnectionSlot(index)]
            if client.pointee.guardState.isUpToDate(with: guardGeneration) { continue }
            needsRescan = examineForDescriptorStore(ConnectionSlot(index), client, guardGeneration) || needsRescan
        }
        needsRescan = !sendDescriptorBatch() || needsRescan
        let isScanComplete = end >= slots.upperBound
        storeScanner?.cursor = isScanComplete ? 0 : end
        storeScanner?.needsRescan = !isScanComplete && needsRescan
        if !isScanComplete { return DescriptorStoreScanner.batchDelay }
        return needsRescan ? DescriptorStoreScanner.interval : DescriptorStoreScanner.maxInterval
    }

    /// Stores the connection with the guard if it has been idle for two scans. Returns true if it has to be examined
    /// again.
    private mutating func examineForDescriptorStore(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ guardGeneration: UInt64
    ) -> Bool {
        guard client.pointee.state == .open, client.pointee.isMigratable,
            let storeIndex = storeScanner?.storeIndex(slot)
        else {
            return false
        }
        guard client.pointee.isBetweenRequests, !engine.mayHaveInput(slot), engine.unsentBytes(slot) == 0 else {
            clearIdleState(client)
            return true
        }
        switch client.pointee.guardState.idleness {
        case .unknown:
            client.pointee.guardState.idleness = .seenIdleOnce
            return true
        case .seenIdleOnce, .ineligible, .guarded: return !markIdleInStore(slot, client, storeIndex, guardGeneration)
        }
    }

    /// Records in the store that the connection is idle, and passes its descriptor if the guard does not have it yet.
    /// Returns false if this has to be retried.
    private mutating func markIdleInStore(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ storeIndex: Int,
        _ guardGeneration: UInt64
    ) -> Bool {
        let isStored =
            client.pointee.guardState.generation != 0 && client.pointee.guardState.guardGeneration == guardGeneration
        client.pointee.guardState.guardGeneration = guardGeneration
        guard isStored || isStorable(slot) else {
            client.pointee.guardState.idleness = .ineligible
            return true
        }
        let descriptor = engine.descriptor(slot)
        let consumed = clinux_consumed_bytes(descriptor)
        if client.pointee.guardState.idleness != .guarded { counters.pointee.guardedConnections.change(by: 1) }
        client.pointee.guardState.idleness = .guarded
        if isStored {
            storeScanner?.store.table.markIdle(
                storeIndex, generation: client.pointee.guardState.generation, consumed: consumed)
            return true
        }
        engine.markShared(slot)
        client.pointee.guardState.generation =
            storeScanner?.add(slot, descriptor, storeIndex: storeIndex, consumed: consumed) ?? 0
        return storeScanner?.isFull == true ? sendDescriptorBatch() : true
    }

    private func isStorable(_ slot: ConnectionSlot) -> Bool {
        guard let local = engine.localAddress(slot)?.ip else { return false }
        return storeScanner?.store.addresses.contains(local) == true
    }

    /// Sends the pending descriptors to the guard. If the guard does not accept them, withdraws them all and returns
    /// false.
    private mutating func sendDescriptorBatch() -> Bool {
        guard let slots = storeScanner?.slots, storeScanner?.send() == false else { return true }
        for slot in slots { withdrawFromStore(slot) }
        return false
    }

    /// Withdraws a connection from the guard's store, before it is closed or migrated.
    mutating func withdrawFromStore(_ slot: ConnectionSlot) {
        let client = clients[slot]
        guard client.pointee.guardState.generation != 0 else { return }
        if let storeIndex = storeScanner?.storeIndex(slot) { storeScanner?.store.table.clear(storeIndex) }
        clearIdleState(client)
        client.pointee.guardState = ClientConnection.GuardState()
    }
}
