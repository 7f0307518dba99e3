import HTTP
import Model
import Posix

/// The memory that one worker's clients hold, and those of them that could be shed.
struct MemorySurvey {
    /// The kernel's structures for a socket, without its queues.
    static let socketBytes: Int = 4 << 10
    /// A worker's own entries for a connection or stream, and for its request.
    private static let slotBytes: Int = 1 << 10
    /// A transfer that holds less is flowing or waiting, and ending it would gain little.
    private static let stalledBytes: Int = 24 << 10

    struct Totals: Sendable {
        /// The memory of sockets' queues, which counts against the kernel's limit for TCP too.
        var queuedBytes: Int = 0
        var pipedBytes: Int = 0
        var holdings: [WorkClass: Int] = [:]
        /// The part of `holdings` that is in sockets' queues.
        var queueHoldings: [WorkClass: Int] = [:]

        /// The memory that is not part of the resident set.
        var kernelBytes: Int { queuedBytes + pipedBytes }

        mutating func add(_ other: Totals) {
            queuedBytes += other.queuedBytes
            pipedBytes += other.pipedBytes
            if other.holdings.isEmpty { return }
            holdings.merge(other.holdings, uniquingKeysWith: +)
            queueHoldings.merge(other.queueHoldings, uniquingKeysWith: +)
        }
    }

    struct Candidate {
        let slot: ConnectionSlot
        let workClass: WorkClass
        let bytes: Int
        let since: Instant
    }

    private(set) var totals: Totals = Totals()
    private var idle: [Candidate] = []
    private var stalled: [Candidate] = []

    /// Measures all clients, and shrinks or restores the buffers of their sockets as `decision` says.
    init<E: Engine & ~Copyable>(of worker: borrowing Worker<E>, following decision: OverloadDecision) {
        for slot in worker.clients.liveSlots where worker.clients[slot].pointee.state != .closed {
            let client: UnsafeMutablePointer<ClientConnection> = worker.clients[slot]
            let queuedBefore: Int = totals.queuedBytes
            var bytes: Int = measure(slot, in: worker.engine) + Int(client.pointee.longHead.count)
            guard let request: UnsafeMutablePointer<Request> = worker.request(on: client) else {
                if client.pointee.isActive, decision.stage == .normal { resize(slot, isShrunk: false, in: worker) }
                addWithoutRequest(slot, bytes: bytes, queuedBytes: totals.queuedBytes - queuedBefore, in: worker)
                continue
            }
            let workClass: WorkClass = WorkClass(request)
            let isHeavy: Bool = decision.heavyClasses.contains(workClass)
            let isResized: Bool = isHeavy || decision.stage == .normal
            if isResized {
                resize(client.pointee.isStream ? client.pointee.parent : slot, isShrunk: isHeavy, in: worker)
            }
            bytes += request.pointee.heldBytes
            let backend: ConnectionSlot = request.pointee.backendConnection
            if worker.isServing(backend) {
                bytes += measure(backend, in: worker.engine)
                if isHeavy, !worker.backendConnections[backend].pointee.isStream {
                    resize(backend, isShrunk: true, in: worker)
                }
            }
            let isQuiet: Bool = workClass.kind == .download && bytes < Self.stalledBytes
            let holder: WorkClass = isQuiet ? WorkClass(request, kind: .stream) : workClass
            add(
                Candidate(slot: slot, workClass: holder, bytes: bytes, since: request.pointee.startedAt),
                queuedBytes: totals.queuedBytes - queuedBefore)
        }
        guard decision.stage == .normal else { return }
        for slot in worker.backendConnections.liveSlots where worker.backendConnections[slot].pointee.state != .closed {
            resize(slot, isShrunk: false, in: worker)
        }
    }

    private mutating func measure<E: Engine & ~Copyable>(_ slot: ConnectionSlot, in engine: borrowing HTTP2Layer<E>)
        -> Int
    {
        let processBytes: Int = Self.slotBytes + engine.heldBytes(slot)
        guard engine.findStream(slot) == nil else { return processBytes }
        let queuedBytes: Int = Socket.queuedMemory(engine.descriptor(slot))
        let pipedBytes: Int =
            engine.isSpliceBlockedOnTarget(slot)
            ? Int(min(engine.unsplicedBytes(slot), UInt64(SpliceTable.pipeCapacity))) : 0
        totals.queuedBytes += queuedBytes
        totals.pipedBytes += pipedBytes
        return processBytes + queuedBytes + pipedBytes + Self.socketBytes
    }

    /// Unsent output counts as a download, and ends by a reset, because a graceful close would leave it in the kernel.
    private mutating func addWithoutRequest<E: Engine & ~Copyable>(
        _ slot: ConnectionSlot, bytes: Int, queuedBytes: Int, in worker: borrowing Worker<E>
    ) {
        let client: UnsafeMutablePointer<ClientConnection> = worker.clients[slot]
        let descriptor: Int32 = worker.engine.descriptor(slot)
        let isSending: Bool =
            bytes >= Self.stalledBytes && (client.pointee.isStream || Socket.unsentBytes(descriptor) > 0)
        guard isSending || client.pointee.isIdle else { return }
        let route: UInt = worker.clients[client.pointee.isStream ? client.pointee.parent : slot].pointee.lastRoute
        let workClass: WorkClass = isSending ? WorkClass(.download, route: route) : .idle
        add(
            Candidate(slot: slot, workClass: workClass, bytes: bytes, since: client.pointee.timerSetAt),
            queuedBytes: queuedBytes)
    }

    private mutating func add(_ candidate: Candidate, queuedBytes: Int) {
        if queuedBytes > 0 { totals.queueHoldings[candidate.workClass, default: 0] += queuedBytes }
        totals.holdings[candidate.workClass, default: 0] += candidate.bytes
        if candidate.workClass == .idle {
            idle.append(candidate)
        } else if candidate.bytes >= Self.stalledBytes {
            stalled.append(candidate)
        }
    }

    private func resize<E: Engine & ~Copyable>(
        _ slot: ConnectionSlot, isShrunk: Bool, in worker: borrowing Worker<E>
    ) {
        let descriptor: Int32 = worker.engine.descriptor(slot)
        if !worker.clients.contains(slot) {
            Self.resize(descriptor, isShrunk: isShrunk, &worker.backendConnections[slot].pointee.unshrunkSize)
        } else if worker.clients[slot].pointee.isActive {
            Self.resize(descriptor, isShrunk: isShrunk, &worker.clients[slot].pointee.unshrunkSize)
        }
    }

    private static func resize(_ descriptor: Int32, isShrunk: Bool, _ unshrunkSize: inout Int32) {
        if isShrunk, unshrunkSize == 0 {
            unshrunkSize = Socket.shrinkBuffers(descriptor)
        } else if !isShrunk, unshrunkSize > 0 {
            Socket.restoreBuffers(descriptor, to: unshrunkSize)
            unshrunkSize = 0
        }
    }

    // MARK: - Choosing what to shed

    /// Returns the idle connections to close, oldest first.
    func idleToClose(_ decision: OverloadDecision, at now: Instant) -> [ConnectionSlot] {
        guard decision.idleShare > 0 else { return [] }
        let isLastResort: Bool = decision.stage == .aborting && decision.heavyClasses.contains(.idle)
        let candidates: [Candidate] = idle.filter { isLastResort || now - $0.since >= IdleClients.minAge }
        return Self.take(
            decision.idleShare, of: totals.holdings[.idle] ?? 0, from: candidates.sorted { $0.since < $1.since })
    }

    /// Returns the stalled transfers to abort. The newest go first, because they lose the least work.
    func stalledToAbort(_ decision: OverloadDecision) -> [ConnectionSlot] {
        guard decision.abortShare > 0 else { return [] }
        let classes: Set<WorkClass> = decision.heavyClasses.subtracting([.idle])
        let candidates: [Candidate] = stalled.filter { classes.contains($0.workClass) }
        let held: Int = classes.reduce(0) { $0 + (totals.holdings[$1] ?? 0) }
        return Self.take(decision.abortShare, of: held, from: candidates.sorted { $0.since > $1.since })
    }

    private static func take(_ share: Double, of bytes: Int, from candidates: [Candidate]) -> [ConnectionSlot] {
        var remaining: Double = share * Double(bytes)
        var slots: [ConnectionSlot] = []
        for candidate in candidates where remaining > 0 {
            slots.append(candidate.slot)
            remaining -= Double(candidate.bytes)
        }
        return slots
    }
}

extension Request {
    fileprivate var heldBytes: Int {
        let compressorBytes: Int = response.filter?.pointee.encoder == nil ? 0 : MemoryBudget.compressorBytes / 2
        let requestBytes: UInt32 = replayBuffer.count + (body.buffer?.pointee.memory.count ?? 0)
        return compressorBytes + Int(requestBytes) + Int(response.buffer?.pointee.memory.count ?? 0)
    }
}
