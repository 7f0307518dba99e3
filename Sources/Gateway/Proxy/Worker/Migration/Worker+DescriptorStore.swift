import CLinux
import Posix
import VirtualIP

/// Passing the descriptors of idle client connections to the guard process, so that they survive if this process is
/// killed.
extension Worker where E: ~Copyable {
    /// Records that a request has started on the connection. It no longer counts as one that the guard process can keep
    /// alive after a crash, until a scan finds it idle again.
    @inline(__always)
    mutating func markConnectionBusy(_ client: UnsafeMutablePointer<ClientConnection>) {
        storeSchedule.recordActivity()
        clearIdleState(client)
    }

    @inline(__always)
    private func clearIdleState(_ client: UnsafeMutablePointer<ClientConnection>) {
        if client.pointee.guardState.idleness == .guarded { counters.pointee.guardedConnections.change(by: -1) }
        client.pointee.guardState.idleness = .unknown
    }

    /// If a scan is due, passes the descriptors of idle connections to the guard process, so that they survive if this
    /// process is killed. Call this at the end of an event loop iteration, when the I/O engine does not read from the
    /// kernel. The scan waits for an iteration that leaves no completion unprocessed, because the input in such a
    /// completion already counts as consumed.
    mutating func storeIdleConnections() {
        guard storeSchedule.updateAndCheckIfDue(at: now), engine.isDrained else { return }
        let delay = scanForDescriptorStore()
        storeSchedule.scheduleScan(at: now + delay)
    }

    /// Scans the next batch of client connections for idle ones to pass to the guard process, and returns the delay
    /// until the next scan.
    private mutating func scanForDescriptorStore() -> Nanoseconds {
        guard let guardGeneration = storeScanner?.store.guardGeneration, guardGeneration != 0,
            !migration.isDeparting
        else {
            return DescriptorStoreScanner.maxInterval
        }
        let slots = clients.touchedSlots
        let first = max(storeScanner?.cursor ?? 0, slots.lowerBound)
        let end = min(first + DescriptorStoreScanner.slotsPerTurn, slots.upperBound)
        var needsRescan = storeScanner?.needsRescan == true
        for index in first..<max(first, end) where clients.isLive(ConnectionSlot(index)) {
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

    /// Passes the connection's descriptor to the guard process, which keeps it alive after a crash, if two scans in a
    /// row have found it idle. Returns true if it has to be examined again.
    private mutating func examineForDescriptorStore(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ guardGeneration: UInt64
    ) -> Bool {
        if client.pointee.tunnelMobility == .movable, let request = request(on: client) {
            return examineTunnelForDescriptorStore(request, guardGeneration)
        }
        guard client.pointee.canContinueElsewhere,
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

    /// Tells the guard process through shared memory that the connection is idle, and passes its descriptor if that
    /// process does not have it yet. Returns false if this has to be retried.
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

    /// Passes both descriptors of a tunnel to the guard process when a scan finds it for the second time, however busy
    /// it is. Returns true if it has to be examined again.
    private mutating func examineTunnelForDescriptorStore(
        _ request: UnsafeMutablePointer<Request>, _ guardGeneration: UInt64
    ) -> Bool {
        let (slot, backendSlot) = (request.pointee.client, request.pointee.backendConnection)
        let client = clients[slot]
        guard client.pointee.guardState.idleness != .unknown else {
            client.pointee.guardState.idleness = .seenIdleOnce
            return true
        }
        guard let storeIndex = storeScanner?.storeIndex(slot), isStorable(slot) else {
            withdrawFromStore(slot)
            client.pointee.guardState = .init(guardGeneration: guardGeneration, idleness: .ineligible)
            return false
        }
        guard let baseline = baseline(of: request) else { return canBeMeasured(request) }
        if storeScanner?.hasRoomForTunnel == false, !sendDescriptorBatch() { return true }
        withdrawFromStore(slot)
        for end in [slot, backendSlot] { engine.markShared(end) }
        let descriptors = (engine.descriptor(slot), engine.descriptor(backendSlot))
        let origin = origin(of: request)
        let generation = storeScanner?.addTunnel(slot, descriptors, storeIndex: storeIndex, origin, baseline.offsets)
        client.pointee.guardState = .init(
            generation: generation ?? 0, guardGeneration: guardGeneration, idleness: .guarded)
        counters.pointee.guardedConnections.change(by: 1)
        return storeScanner?.isFull == true && !sendDescriptorBatch()
    }

    private func isStorable(_ slot: ConnectionSlot) -> Bool {
        guard let local = engine.localAddress(slot)?.ip else { return false }
        return storeScanner?.store.addresses.contains(local) == true
    }

    /// Sends the collected descriptors of idle connections to the guard process. If it does not accept them, marks them
    /// all as not stored and returns false.
    private mutating func sendDescriptorBatch() -> Bool {
        guard let slots = storeScanner?.slots, storeScanner?.send() == false else { return true }
        for slot in slots { withdrawFromStore(slot) }
        return false
    }

    /// Removes a connection from those that the guard process keeps alive after a crash. Call this before closing or
    /// migrating it.
    mutating func withdrawFromStore(_ slot: ConnectionSlot) {
        let client = clients[slot]
        guard client.pointee.guardState.generation != 0 else { return }
        if let storeIndex = storeScanner?.storeIndex(slot) {
            storeScanner?.store.table.clear(storeIndex)
            if client.pointee.tunnelMobility == .movable {
                storeScanner?.store.table.clear(DescriptorStore.backendSlot(for: storeIndex))
            }
        }
        clearIdleState(client)
        client.pointee.guardState = ClientConnection.GuardState()
    }
}
