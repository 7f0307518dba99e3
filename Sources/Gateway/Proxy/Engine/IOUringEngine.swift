import CLinux
import Glibc
import Model
import Posix
import Synchronization

/// The io_uring engine, for Linux 6.1 and later. It performs many operations per system call.
///
/// Each connection is armed once with a multishot receive, and its input then arrives in provided buffers without
/// further calls. Short sends are batched and submitted at the end of an event loop iteration. Long messages, and input
/// that arrives faster than it is consumed, are handled as in `EpollEngine`: read into one large buffer, or spliced. A
/// slow reader therefore still applies backpressure to the other side.
package struct IOUringEngine: ~Copyable, Engine {
    private static let submissionQueueSize: UInt32 = 1024
    private static let completionQueueSize: UInt32 = 4096
    /// After at most this many io_uring completions, one connection from the `ReadySocketQueue` is served, so that
    /// completions cannot starve those connections.
    private static let completionsPerReadySlot = 8
    /// Provided buffers that the kernel fills incrementally (Linux 6.12 and later), so that a few suffice and stay in
    /// the L2 cache. A receive exceeds its limit by less than one such buffer.
    private static let incrementalBuffers = clinux_buffers(count: forcesWholeBuffers ? 0 : 16, size: 16 << 10)
    private static let wholeBuffers = clinux_buffers(count: 256, size: 8 << 10)
    /// Disables incremental buffers, so that the code path for kernels before 6.12 can be tested on a newer kernel.
    private static let forcesWholeBuffers = getenv("GWNODE_WHOLE_BUFFERS") != nil

    let ring: UnsafeMutablePointer<clinux_ring>
    let channels: UnsafeMutablePointer<EngineSocketState>
    private let capacity: Int
    private var listeners = ListenerTable()
    /// Incremented each time a listener starts being polled, so that completions of older polls can be ignored.
    private var listenerGenerations = [UInt32](repeating: 0, count: ListenerID.maximum)
    private var ready = ReadySocketQueue()
    var splices = SpliceTable()
    var buffers: EngineBuffers
    var batch: SendBatch
    private let wake: Int32
    private var isWakeWatched = false
    /// The next io_uring completion queue entry to process. Entries before `scannedTail` have already been checked for
    /// batched sends that the kernel accepted only in part.
    private var completionHead: UInt32 = 0
    private var scannedTail: UInt32 = 0
    var budget = EventLoopTurnBudget()

    /// Probes for io_uring support. Returns the error that prevents this process from using it, or nil if it is
    /// available.
    package static func setupError() -> SystemError? {
        // Tearing down a ring interrupts the thread that created it, so probe on a throwaway thread.
        let probe = IOUringAvailabilityProbe()
        do throws(SystemError) {
            try Thread(name: "ring-probe") { probe.run() }.join()
            return probe.setupError
        } catch {
            return error
        }
    }

    package init(capacity: Int, clients: Int, wake: Int32, memory: WorkerMemoryLimits) throws(SystemError) {
        precondition(capacity > 0 && capacity < Int(UInt32.max), "engine capacity out of range")
        let ring = UnsafeMutablePointer<clinux_ring>.allocate(capacity: 1)
        ring.initialize(to: clinux_ring())
        let code = clinux_ring_open(
            ring, IOUringEngine.submissionQueueSize, IOUringEngine.completionQueueSize,
            IOUringEngine.incrementalBuffers, IOUringEngine.wholeBuffers)
        guard code == 0 else {
            ring.deallocate()
            throw SystemError("io_uring_setup", code: code)
        }
        self.ring = ring
        self.wake = wake
        self.capacity = capacity
        // calloc does not touch the pages of a large allocation, so slots that are never used cost no memory.
        channels = calloc(capacity, MemoryLayout<EngineSocketState>.stride)!.bindMemory(
            to: EngineSocketState.self, capacity: capacity)
        buffers = EngineBuffers(memory)
        batch = SendBatch(firstBackendSlot: UInt32(clients))
    }

    deinit {
        clinux_ring_close(ring)
        ring.deallocate()
        for index in 0..<capacity where channels[index].flags.contains(.open) {
            // A close linked to the last send has already closed this descriptor, and its number may have been reused.
            if !channels[index].flags.contains(.closing) { _ = Glibc.close(channels[index].descriptor) }
            channels[index].outbox.base?.deallocate()
            channels[index].backlog.base?.deallocate()
            channels[index].unread.base?.deallocate()
        }
        free(channels)
    }

    package var isDrained: Bool {
        completionHead == clinux_ring_tail(ring) && !clinux_ring_has_overflowed(ring)
    }

    package mutating func trim() { buffers.pool.trim() }

    package mutating func stop() {
        // Cancel all io_uring operations explicitly: a socket stays open while an operation refers to it, and the
        // kernel tears a ring down only after a delay.
        reserveEntries(1)
        clinux_ring_cancel_all(ring, IOUringTag.none.raw)
        submit()
    }

    package mutating func wait(until deadline: Instant, now: Instant) throws(SystemError) {
        listeners.startTurn(completions: budget.completed)
        budget.reset()
        watchWake()
        writeBatch()
        clinux_ring_advance(ring, completionHead)
        let isIdle = ready.isEmpty && !listeners.hasFinishing && completionHead == clinux_ring_tail(ring)
        let timeout = deadline == .distantFuture ? -1 : Int64(min((deadline - now).count, 60_000_000_000))
        let code = clinux_ring_enter(ring, isIdle ? 1 : 0, isIdle ? timeout : 0)
        if code != 0 && code != EINTR && code != EAGAIN && code != EBUSY {
            throw SystemError("io_uring_enter", code: code)
        }
        finishBatch()
    }

    private mutating func watchWake() {
        if isWakeWatched { return }
        isWakeWatched = true
        reserveEntries(1)
        clinux_ring_poll(ring, wake, EPOLLIN.rawValue, IOUringTag(.wake, 0, 0).raw)
    }

    package mutating func next() -> IOCompletion? {
        while budget.hasRemaining {
            budget.spend()
            // Prefer io_uring completions, which are mostly short messages, over the connections on the
            // `ReadySocketQueue`, which include transfers of large bodies.
            if completionHead != scannedTail,
                ready.isEmpty || !budget.completed.isMultiple(of: IOUringEngine.completionsPerReadySlot)
            {
                let entry = clinux_ring_completion(ring, completionHead)!.pointee
                completionHead &+= 1
                if let completion = handleCompletion(entry) { return completion }
            } else if let index = ready.popFirst(channels) {
                if let completion = processReadySlot(index) { return completion }
            } else {
                break
            }
        }
        return listeners.next()
    }

    /// Performs the most urgent work for a connection that can make progress without a new I/O event, and returns the
    /// completion to report, if any.
    private mutating func processReadySlot(_ index: UInt32) -> IOCompletion? {
        let channel = channels + Int(index)
        let slot = ConnectionSlot(index)
        if channel.pointee.flags.contains(.closing) { return finishClosing(slot, channel) }
        if channel.pointee.flags.contains(.detaching) {
            return channel.pointee.flags.isDisjoint(with: EngineSocketState.Flags.operationsInFlight)
                ? .detached(slot) : nil
        }
        if channel.pointee.flags.contains(.taintUnreported) {
            channel.pointee.flags.remove(.taintUnreported)
            return .reuseFailed(slot)
        }
        if channel.pointee.flags.contains(.closesWhenSent) && channel.pointee.outbox.isEmpty {
            close(slot, .graceful)
            return nil
        }
        if channel.pointee.sendError != 0 {
            let code = channel.pointee.sendError
            channel.pointee.sendError = 0
            if channel.pointee.flags.contains(.wantsReceive) { enqueue(index, channel) }
            return .sendFailed(slot, code: code)
        }
        if channel.pointee.spliceID != 0, let completion = advanceSplice(Int(channel.pointee.spliceID)) {
            // The socket may also have work for the opposite direction.
            if channel.pointee.flags.contains(.wantsReceive) || !channel.pointee.outbox.isEmpty {
                enqueue(index, channel)
            }
            return completion
        }
        startSending(index, channel)
        if channel.pointee.flags.contains(.wantsReceive) { return performReceive(slot, channel) }
        return channel.pointee.hasUnreportedPeerClose ? handlePeerClose(slot, channel) : nil
    }

    /// Handles one completion queue entry, and returns the event to report to the worker, if any.
    @inline(__always)
    private mutating func handleCompletion(_ entry: clinux_completion) -> IOCompletion? {
        let tag = IOUringTag(raw: entry.data)
        let channel = channels + Int(tag.index)
        switch tag.operation {
        case .receive: return handleReceiveCompletion(entry, tag, channel)
        case .none, .batchedSend: return nil
        case .send: return handleSendCompletion(entry, tag, channel)
        case .pollInput:
            guard isCurrent(tag, channel) else { return nil }
            channel.pointee.flags.remove(.pollsInput)
            channel.pointee.flags.insert(.readable)
            enqueue(tag.index, channel)
            return nil
        case .pollOutput:
            guard isCurrent(tag, channel) else { return nil }
            channel.pointee.flags.remove(.pollsOutput)
            channel.pointee.flags.insert(.writable)
            if channel.pointee.flags.contains(.connecting) {
                let mayHaveFailed = entry.result != Int32(EPOLLOUT.rawValue)
                return channel.pointee.finishConnecting(ConnectionSlot(tag.index), mayHaveFailed: mayHaveFailed)
            }
            enqueue(tag.index, channel)
            return nil
        case .pollPeerClose:
            guard isCurrent(tag, channel) else { return nil }
            return handlePeerClosePoll(entry.result, ConnectionSlot(tag.index), channel)
        case .listener:
            let index = Int(tag.index)
            guard listenerGenerations[index] & IOUringTag.generationMask == tag.generation, listeners.isWatched(index)
            else { return nil }
            listeners.markReadable(index)
            // Poll the listening socket again. The poll is submitted only at the end of this event loop iteration,
            // after the pending connections have been accepted.
            pollListener(ListenerID(index), listeners.descriptor(index))
            return nil
        case .wake:
            isWakeWatched = false
            return .woken
        }
    }

    /// Consumes the next completion queue entry if it carries more data of the same multishot receive. The kernel often
    /// fills several buffers in a row.
    @inline(__always)
    mutating func takeNextReceiveCompletion(_ tag: IOUringTag, _ channel: UnsafeMutablePointer<EngineSocketState>)
        -> clinux_completion?
    {
        guard completionHead != scannedTail else { return nil }
        var entry = clinux_ring_completion(ring, completionHead)!.pointee
        guard entry.data == tag.raw, entry.result > 0 else { return nil }
        completionHead &+= 1
        if !clinux_completion_has_more(&entry) { channel.pointee.flags.subtract([.armed, .disarming]) }
        return entry
    }

    /// Marks reused backend connections as unusable if the completion queue holds unprocessed input for them, which
    /// could be mistaken for the response to the next request.
    func taintReusedWithPendingInput() {
        let tail = clinux_ring_tail(ring)
        var cursor = completionHead
        while cursor != tail {
            let entry = clinux_ring_completion(ring, cursor)!.pointee
            let tag = IOUringTag(raw: entry.data)
            cursor &+= 1
            guard tag.operation == .receive, entry.result >= 0 else { continue }
            let channel = channels + Int(tag.index)
            if channel.pointee.flags.contains(.reused), isCurrent(tag, channel) { channel.pointee.markTainted() }
        }
    }

    @inline(__always)
    func isCurrent(_ tag: IOUringTag, _ channel: UnsafeMutablePointer<EngineSocketState>) -> Bool {
        channel.pointee.generation & IOUringTag.generationMask == tag.generation
            && channel.pointee.flags.contains(.open)
    }

    @inline(__always)
    func tag(_ operation: IOUringTag.Operation, _ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>)
        -> UInt64
    {
        IOUringTag(operation, index, channel.pointee.generation).raw
    }

    @inline(__always)
    mutating func enqueue(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        if channel.pointee.flags.contains(.queued) { return }
        channel.pointee.flags.insert(.queued)
        ready.append(index, channels)
    }

    /// Ensures that the io_uring submission queue has space for `count` entries, in addition to each batched send and
    /// the close that may be linked to it.
    @inline(__always)
    mutating func reserveEntries(_ count: UInt32) {
        if !clinux_ring_has_capacity(ring, count + (1 + IOUringEngine.maxEntriesPerClose) * UInt32(batch.count)) {
            submit()
        }
    }

    /// Submits all queued entries to the kernel immediately.
    mutating func submit() {
        writeBatch()
        clinux_ring_advance(ring, completionHead)
        repeat {
            let code = clinux_ring_enter(ring, 0, 0)
            precondition(code == 0 || code == EINTR || code == EAGAIN || code == EBUSY, "the ring is broken: \(code)")
        } while !clinux_ring_is_submitted(ring)
        finishBatch()
    }

    /// Handles the batched sends that failed or were short, and then resets the batch.
    private mutating func finishBatch() {
        let tail = clinux_ring_tail(ring)
        while scannedTail != tail {
            let entry = clinux_ring_completion(ring, scannedTail)!.pointee
            let tag = IOUringTag(raw: entry.data)
            if tag.operation == .batchedSend { handleShortBatchedSend(tag, entry.result) }
            scannedTail &+= 1
        }
        if clinux_ring_is_submitted(ring) { batch.reset() }
    }

    package mutating func accept(on listener: ListenerID, descriptor: Int32) throws(SystemError) {
        listeners.add(listener, descriptor: descriptor)
        watchListener(listener, descriptor)
    }

    private mutating func watchListener(_ listener: ListenerID, _ descriptor: Int32) {
        listenerGenerations[listener.value] &+= 1
        pollListener(listener, descriptor)
    }

    private mutating func pollListener(_ listener: ListenerID, _ descriptor: Int32) {
        reserveEntries(1)
        clinux_ring_poll(ring, descriptor, EPOLLIN.rawValue, listenerTag(listener))
    }

    private mutating func unwatchListener(_ listener: ListenerID) {
        reserveEntries(1)
        clinux_ring_cancel(ring, listenerTag(listener), IOUringTag.none.raw)
        // Submit now, because the kernel keeps the listening socket open until its poll is canceled.
        submit()
    }

    private func listenerTag(_ listener: ListenerID) -> UInt64 {
        IOUringTag(.listener, UInt32(listener.value), listenerGenerations[listener.value]).raw
    }

    package mutating func pauseAccepting(on listener: ListenerID) {
        if listeners.pause(listener) != nil { unwatchListener(listener) }
    }

    package mutating func resumeAccepting(on listener: ListenerID) {
        if let descriptor = listeners.resume(listener) { watchListener(listener, descriptor) }
    }

    package mutating func finishAccepting(on listener: ListenerID) { listeners.finish(listener) }

    package mutating func removeListener(_ listener: ListenerID) {
        if listeners.remove(listener) != nil { unwatchListener(listener) }
    }
}

private final class IOUringAvailabilityProbe: Sendable {
    private let result = Lock<SystemError?>(nil)

    var setupError: SystemError? { result.withLock { $0 } }

    func run() {
        var ring = clinux_ring()
        let buffers = clinux_buffers(count: 8, size: 4096)
        let code = clinux_ring_open(&ring, 8, 16, buffers, buffers)
        if code == 0 {
            clinux_ring_close(&ring)
        } else {
            result.withLock { $0 = SystemError("io_uring_setup", code: code) }
        }
    }
}
