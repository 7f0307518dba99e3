import CLinux
import Posix
import VirtualIPConnections

/// A worker's periodic scan for idle client connections, whose descriptors it passes to the guard process
/// (`DescriptorStore`) so that they survive if this process is killed.
///
/// A connection is passed after it has been idle for one to two intervals, not after every request, so the cost does
/// not depend on the request rate. Idleness is recorded as the number of input bytes consumed from the kernel. As soon
/// as more has been consumed, by any means, the guard process no longer treats the connection as idle.
struct DescriptorStoreScanner: ~Copyable {
    typealias Client = UnsafeMutablePointer<ClientConnection>

    enum Decision {
        case skip, storeIfIdle, storeTunnel
    }

    private static let interval = Nanoseconds.milliseconds(100)
    /// The interval between scans when nothing changes. It bounds how long an idle worker takes to notice that the
    /// guard process has restarted and needs all descriptors again.
    private static let maxInterval = Nanoseconds.seconds(1)
    /// The number of connections that are examined in one turn, so that no turn takes long. The scan continues after
    /// `turnDelay`.
    private static let slotsPerTurn: UInt32 = 128
    private static let turnDelay = Nanoseconds.microseconds(500)

    /// Nil if descriptors are not stored.
    private let store: DescriptorStore?
    private let counters: UnsafeMutablePointer<WorkerCounters>
    /// This worker's range of entries in the store's shared-memory table.
    private let storeIndices: Range<Int>
    private(set) var nextScanAt: Instant
    private var hasNewActivity = false
    private var guardGeneration: UInt64 = 0
    /// The index of the slot at which the scan continues in its next turn, or 0 if it is complete.
    private var cursor: UInt32 = 0
    /// Whether a connection that the current scan has passed must be examined again soon.
    private var needsRescan = false
    private var generation: UInt64 = 0
    private var batch: [(slot: ConnectionSlot, client: Client)] = []
    private var descriptors: [Int32] = []
    private var entries: [DescriptorStore.Entry] = []

    init(_ options: DataPlaneOptions, worker: WorkerHandle, at now: Instant) {
        let indicesPerWorker = DescriptorStore.capacity / options.workers
        store = options.descriptorStore
        counters = worker.counters
        storeIndices = worker.index * indicesPerWorker..<(worker.index + 1) * indicesPerWorker
        nextScanAt = options.descriptorStore == nil ? .distantFuture : now
    }

    // MARK: - Events of connections

    /// Makes the next scan run soon, because a connection may become idle.
    @inline(__always)
    mutating func recordActivity() { hasNewActivity = true }

    /// Notes that the connection does not count as guarded until a scan finds it idle again.
    @inline(__always)
    func markBusy(_ client: Client) {
        if client.pointee.guardState.isGuarded { counters.pointee.guardedConnections.change(by: -1) }
        client.pointee.guardState.markBusy()
    }

    /// Removes a connection from the store. Call this before closing or migrating it.
    func withdraw(_ slot: ConnectionSlot, _ client: Client) {
        guard client.pointee.guardState.generation != 0 else { return }
        if let storeIndex = storeIndex(slot) {
            store?.table.clear(storeIndex)
            if client.pointee.tunnelMobility == .movable {
                store?.table.clear(DescriptorStore.backendSlot(for: storeIndex))
            }
        }
        markBusy(client)
        client.pointee.guardState = StoredConnectionState()
    }

    // MARK: - Scanning

    @inline(__always)
    mutating func isDue(at now: Instant) -> Bool {
        guard store != nil else { return false }
        if hasNewActivity { nextScanAt = min(nextScanAt, now + Self.interval) }
        hasNewActivity = false
        return now >= nextScanAt
    }

    /// Returns the indices among `slots` to examine before `finishTurn`, or nil if nothing can be stored now.
    mutating func startTurn(among slots: Range<UInt32>, isDeparting: Bool, at now: Instant) -> Range<UInt32>? {
        guardGeneration = store?.guardGeneration ?? 0
        guard guardGeneration != 0, !isDeparting else {
            nextScanAt = now + Self.maxInterval
            return nil
        }
        let first = max(cursor, slots.lowerBound)
        let end = min(first + Self.slotsPerTurn, slots.upperBound)
        cursor = end < slots.upperBound ? end : 0
        return first..<max(first, end)
    }

    mutating func finishTurn(at now: Instant) {
        sendBatch()
        nextScanAt = now + (cursor != 0 ? Self.turnDelay : needsRescan ? Self.interval : Self.maxInterval)
        if cursor == 0 { needsRescan = false }
    }

    /// A tunnel is stored when a scan finds it for the second time, however busy it is.
    mutating func examine(_ slot: ConnectionSlot, _ client: Client) -> Decision {
        if client.pointee.guardState.isUpToDate(with: guardGeneration) { return .skip }
        if client.pointee.tunnelMobility == .movable, client.pointee.request != .none {
            return confirmIdle(client) ? .storeTunnel : .skip
        }
        return client.pointee.canContinueElsewhere && storeIndex(slot) != nil ? .storeIfIdle : .skip
    }

    mutating func examineAgainSoon() { needsRescan = true }

    /// Marks the connection as idle in the store if two scans in a row have found it so.
    ///
    /// - Parameter isQuiet: Whether the engine has neither input nor output for the connection.
    /// - Returns: True if the descriptor is shared with the guard process from now on.
    mutating func storeIfIdle(_ slot: ConnectionSlot, _ client: Client, _ descriptor: Int32, isQuiet: Bool) -> Bool {
        guard client.pointee.isBetweenRequests, isQuiet else {
            markBusy(client)
            needsRescan = true
            return false
        }
        guard confirmIdle(client), let storeIndex = storeIndex(slot) else { return false }
        if client.pointee.guardState.isStored(by: guardGeneration) {
            let generation = client.pointee.guardState.generation
            store?.table.markIdle(storeIndex, generation: generation, consumed: clinux_consumed_bytes(descriptor))
            markGuarded(client, as: generation)
            return false
        }
        guard isStorable(descriptor) else {
            markBusy(client)
            client.pointee.guardState.markIneligible(for: guardGeneration)
            return false
        }
        add(slot, client, descriptor, at: storeIndex, consumed: clinux_consumed_bytes(descriptor))
        finishConnection(client)
        return true
    }

    /// Returns whether the store takes a tunnel. If not, the tunnel is left alone until the guard process restarts.
    func admitsTunnel(_ slot: ConnectionSlot, _ client: Client, _ descriptor: Int32) -> Bool {
        if storeIndex(slot) != nil, isStorable(descriptor) { return true }
        withdraw(slot, client)
        client.pointee.guardState.markIneligible(for: guardGeneration)
        return false
    }

    /// Returns true if both descriptors are shared with the guard process from now on.
    mutating func storeTunnel(
        _ slot: ConnectionSlot, _ client: Client, _ descriptors: (client: Int32, backend: Int32),
        _ origin: TunnelOrigin, _ offsets: TunnelSequenceOffsets
    ) -> Bool {
        guard let store, let storeIndex = storeIndex(slot), batch.count + 2 <= DescriptorStore.batchSize || sendBatch()
        else { return false }
        withdraw(slot, client)
        let backendIndex = DescriptorStore.backendSlot(for: storeIndex)
        let mark = store.table.describe(
            GuardedTunnel(backendSlot: UInt32(backendIndex), origin: origin, offsets: offsets),
            at: DescriptorStore.descriptionSlot(for: storeIndex))
        add(slot, client, descriptors.backend, at: backendIndex, consumed: DescriptorStoreTable.neverIdle)
        add(slot, client, descriptors.client, at: storeIndex, consumed: mark)
        finishConnection(client)
        return true
    }

    private mutating func confirmIdle(_ client: Client) -> Bool {
        if client.pointee.guardState.confirmIdle() { return true }
        needsRescan = true
        return false
    }

    /// Returns the connection's index in the store's table, or nil if it is beyond this worker's range.
    private func storeIndex(_ slot: ConnectionSlot) -> Int? {
        let storeIndex = storeIndices.lowerBound + Int(slot.index)
        return storeIndex < storeIndices.upperBound ? storeIndex : nil
    }

    private func isStorable(_ descriptor: Int32) -> Bool {
        Socket.localAddress(of: descriptor).flatMap { store?.addresses.contains($0.ip) } == true
    }

    private func markGuarded(_ client: Client, as generation: UInt64) {
        if !client.pointee.guardState.isGuarded { counters.pointee.guardedConnections.change(by: 1) }
        client.pointee.guardState.markGuarded(as: generation, by: guardGeneration)
    }

    // MARK: - Batches for the guard process

    /// Adds a descriptor under a new generation, which is unique among all connections of this worker.
    private mutating func add(
        _ slot: ConnectionSlot, _ client: Client, _ descriptor: Int32, at storeIndex: Int, consumed: UInt64
    ) {
        generation += 1
        store?.table.markIdle(storeIndex, generation: generation, consumed: consumed)
        batch.append((slot, client))
        descriptors.append(descriptor)
        entries.append(DescriptorStore.Entry(slot: UInt32(storeIndex), generation: generation))
    }

    /// Marks the connection whose descriptor was added last as guarded, and sends the batch if it is full.
    private mutating func finishConnection(_ client: Client) {
        markGuarded(client, as: generation)
        if batch.count == DescriptorStore.batchSize { sendBatch() }
    }

    /// Returns false if the guard process does not accept the batch, whose connections the next scan then stores again.
    @discardableResult
    private mutating func sendBatch() -> Bool {
        let isAccepted = batch.isEmpty || store?.store(descriptors, entries) == true
        if !isAccepted {
            for (slot, client) in batch { withdraw(slot, client) }
            needsRescan = true
        }
        batch.removeAll(keepingCapacity: true)
        descriptors.removeAll(keepingCapacity: true)
        entries.removeAll(keepingCapacity: true)
        return isAccepted
    }
}
