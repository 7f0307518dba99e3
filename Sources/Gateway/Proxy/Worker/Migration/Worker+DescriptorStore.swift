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
    static let longestInterval = Nanoseconds.seconds(1)
    /// The number of connections scanned per turn, so that no turn takes long. The scan continues after `batchDelay`.
    static let countOfTurn: UInt32 = 2048
    static let pause = Nanoseconds.milliseconds(5)

    let custody: DescriptorStore
    /// The range of the store's shared table that belongs to this worker.
    private let places: Range<Int>
    /// The slot index at which the scan continues.
    var cursor: UInt32 = 0
    /// Whether any connection before `cursor` has to be examined again in the next scan.
    var isRestless = false
    private var generation: UInt64 = 0
    private var descriptors: [Int32] = []
    private var entries: [DescriptorStore.Entry] = []
    private(set) var slots: [ConnectionSlot] = []

    init(_ custody: DescriptorStore, worker: Int, of workers: Int) {
        let share = DescriptorStore.capacity / workers
        self.custody = custody
        places = worker * share..<(worker + 1) * share
    }

    /// Returns the slot's index in the store's shared table, or nil if it is beyond this worker's range.
    func place(_ slot: ConnectionSlot) -> Int? {
        let place = places.lowerBound + Int(slot.index)
        return place < places.upperBound ? place : nil
    }

    /// Adds a descriptor to the next batch for the guard. Returns its generation, which is unique among all connections
    /// of this worker.
    mutating func add(_ slot: ConnectionSlot, _ descriptor: Int32, place: Int, consumed: UInt64) -> UInt64 {
        generation += 1
        custody.table.rest(place, generation: generation, consumed: consumed)
        descriptors.append(descriptor)
        entries.append(DescriptorStore.Entry(place: UInt32(place), generation: generation))
        slots.append(slot)
        return generation
    }

    var isFull: Bool { slots.count == DescriptorStore.batch }

    /// Sends the current batch to the guard and clears it. Returns false if the guard does not accept it.
    mutating func send() -> Bool {
        defer {
            descriptors.removeAll(keepingCapacity: true)
            entries.removeAll(keepingCapacity: true)
            slots.removeAll(keepingCapacity: true)
        }
        return slots.isEmpty || custody.entrust(descriptors, entries)
    }
}

extension Worker where E: ~Copyable {
    /// Records that a request has started, so that the guard does not cover the connection until it is idle again.
    @inline(__always)
    mutating func noteRequest(_ client: UnsafeMutablePointer<ClientConnection>) {
        hasUnsettled = true
        endRest(client)
    }

    @inline(__always)
    private func endRest(_ client: UnsafeMutablePointer<ClientConnection>) {
        if client.pointee.custody.rest == .guarded { counters.pointee.guardedConnections.change(by: -1) }
        client.pointee.custody.rest = .unknown
    }

    /// Scans for idle connections to store with the guard, if a scan is due. Call this at the end of a turn, as no
    /// engine reads from the kernel between turns. The scan waits for a turn that leaves no completion unprocessed,
    /// because the input in such a completion already counts as consumed.
    mutating func entrustResting() {
        if hasUnsettled {
            hasUnsettled = false
            nextCustodyLook = min(nextCustodyLook, now + DescriptorStoreScanner.interval)
        }
        guard now >= nextCustodyLook, engine.isDrained else { return }
        nextCustodyLook = now + lookAtResting()
    }

    /// Scans the next batch of client connections, and returns the delay until the next scan.
    private mutating func lookAtResting() -> Nanoseconds {
        guard let guardNumber = custody?.custody.presentGuard, guardNumber != 0, departure == nil else {
            return DescriptorStoreScanner.longestInterval
        }
        let slots = clients.touchedSlots
        let first = max(custody?.cursor ?? 0, slots.lowerBound)
        let end = min(first + DescriptorStoreScanner.countOfTurn, slots.upperBound)
        var isRestless = custody?.isRestless == true
        for index in first..<max(first, end) {
            let client = clients[ConnectionSlot(index)]
            if client.pointee.custody.isSettled(with: guardNumber) { continue }
            isRestless = lookAt(ConnectionSlot(index), client, guardNumber) || isRestless
        }
        isRestless = !sendEntrusted() || isRestless
        let isWhole = end >= slots.upperBound
        custody?.cursor = isWhole ? 0 : end
        custody?.isRestless = !isWhole && isRestless
        if !isWhole { return DescriptorStoreScanner.pause }
        return isRestless ? DescriptorStoreScanner.interval : DescriptorStoreScanner.longestInterval
    }

    /// Stores the connection with the guard if it has been idle for two scans. Returns true if it has to be examined
    /// again.
    private mutating func lookAt(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ guardNumber: UInt64
    ) -> Bool {
        guard client.pointee.state == .open, client.pointee.isPortable, let place = custody?.place(slot) else {
            return false
        }
        guard client.pointee.isBetweenRequests, !engine.mayHaveInput(slot), engine.unsentBytes(slot) == 0 else {
            endRest(client)
            return true
        }
        switch client.pointee.custody.rest {
        case .unknown:
            client.pointee.custody.rest = .seenOnce
            return true
        case .seenOnce, .ownAlone, .guarded: return !note(slot, client, place, guardNumber)
        }
    }

    /// Records in the store that the connection is idle, and passes its descriptor if the guard does not have it yet.
    /// Returns false if this has to be retried.
    private mutating func note(
        _ slot: ConnectionSlot, _ client: UnsafeMutablePointer<ClientConnection>, _ place: Int, _ guardNumber: UInt64
    ) -> Bool {
        let isThere = client.pointee.custody.generation != 0 && client.pointee.custody.guardNumber == guardNumber
        client.pointee.custody.guardNumber = guardNumber
        guard isThere || isEntrustable(slot) else {
            client.pointee.custody.rest = .ownAlone
            return true
        }
        let descriptor = engine.descriptor(slot)
        let consumed = clinux_consumed_bytes(descriptor)
        if client.pointee.custody.rest != .guarded { counters.pointee.guardedConnections.change(by: 1) }
        client.pointee.custody.rest = .guarded
        if isThere {
            custody?.custody.table.rest(place, generation: client.pointee.custody.generation, consumed: consumed)
            return true
        }
        engine.share(slot)
        client.pointee.custody.generation = custody?.add(slot, descriptor, place: place, consumed: consumed) ?? 0
        return custody?.isFull == true ? sendEntrusted() : true
    }

    private func isEntrustable(_ slot: ConnectionSlot) -> Bool {
        guard let own = engine.localAddress(slot)?.ip else { return false }
        return custody?.custody.addresses.contains(own) == true
    }

    /// Sends the pending descriptors to the guard. If the guard does not accept them, withdraws them all and returns
    /// false.
    private mutating func sendEntrusted() -> Bool {
        guard let slots = custody?.slots, custody?.send() == false else { return true }
        for slot in slots { withdraw(slot) }
        return false
    }

    /// Withdraws a connection from the guard's store, before it is closed or migrated.
    mutating func withdraw(_ slot: ConnectionSlot) {
        let client = clients[slot]
        guard client.pointee.custody.generation != 0 else { return }
        if let place = custody?.place(slot) { custody?.custody.table.clear(place) }
        endRest(client)
        client.pointee.custody = ClientConnection.GuardState()
    }
}
