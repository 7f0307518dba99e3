import CLinux
import Glibc
import Model
import Posix
import Synchronization
import VirtualIPConnections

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

    private let ring: UnsafeMutablePointer<clinux_ring>
    private let channels: UnsafeMutablePointer<EngineSocketState>
    private let capacity: Int
    private var listeners = ListenerTable()
    /// Incremented each time a listener starts being polled, so that completions of older polls can be ignored.
    private var listenerGenerations = [UInt32](repeating: 0, count: ListenerID.maximum)
    private var ready = ReadySocketQueue()
    private var splices: SpliceTable
    private var buffers: EngineBuffers
    private var batch: SendBatch
    private let wake: Int32
    private var isWakeWatched = false
    /// The next io_uring completion queue entry to process. Entries before `scannedTail` have already been checked for
    /// batched sends that the kernel accepted only in part.
    private var completionHead: UInt32 = 0
    private var scannedTail: UInt32 = 0
    private var budget = EventLoopTurnBudget()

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
        splices = SpliceTable(pipeBytes: memory.pipeBytes)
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
        listeners.startTurn(completions: budget.work)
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
    private mutating func takeNextReceiveCompletion(
        _ tag: IOUringTag, _ channel: UnsafeMutablePointer<EngineSocketState>
    )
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
    private func taintReusedWithPendingInput() {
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
    private func isCurrent(_ tag: IOUringTag, _ channel: UnsafeMutablePointer<EngineSocketState>) -> Bool {
        channel.pointee.generation & IOUringTag.generationMask == tag.generation
            && channel.pointee.flags.contains(.open)
    }

    @inline(__always)
    private func tag(
        _ operation: IOUringTag.Operation, _ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>
    )
        -> UInt64
    {
        IOUringTag(operation, index, channel.pointee.generation).raw
    }

    @inline(__always)
    private mutating func enqueue(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        if channel.pointee.flags.contains(.queued) { return }
        channel.pointee.flags.insert(.queued)
        ready.append(index, channels)
    }

    /// Ensures that the io_uring submission queue has space for `count` entries, in addition to each batched send and
    /// the close that may be linked to it.
    @inline(__always)
    private mutating func reserveEntries(_ count: UInt32) {
        if !clinux_ring_has_capacity(ring, count + (1 + IOUringEngine.maxEntriesPerClose) * UInt32(batch.count)) {
            submit()
        }
    }

    /// Submits all queued entries to the kernel immediately.
    private mutating func submit() {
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

    // MARK: - Connections

    package mutating func adopt(_ descriptor: Int32, as slot: ConnectionSlot) throws(SystemError) {
        register(descriptor, as: slot, flags: [.open, .writable])
    }

    package mutating func connect(_ slot: ConnectionSlot, to address: CompiledBackendAddress, from source: IPAddress?)
        throws(SystemError)
    {
        let socket = try address.startConnecting(from: source)
        register(socket.take(), as: slot, flags: [.open, .connecting])
        pollOutput(slot.index, channels + Int(slot.index))
    }

    private func register(_ descriptor: Int32, as slot: ConnectionSlot, flags: EngineSocketState.Flags) {
        let channel = channels + Int(slot.index)
        precondition(channel.pointee.flags == [], "the slot is still in use")
        channel.pointee.descriptor = descriptor
        channel.pointee.flags = flags
    }

    package mutating func finishSending(_ slot: ConnectionSlot) {
        flushSends(slot)
        let channel = channels + Int(slot.index)
        channel.pointee.finishSending()
    }

    package mutating func close(_ slot: ConnectionSlot, _ mode: CloseMode) {
        let channel = channels + Int(slot.index)
        precondition(channel.pointee.flags.contains(.open), "the slot is not open")
        channel.pointee.flags.remove(.closesWhenSent)
        flushSends(slot)
        if channel.pointee.flags.contains(.closing) { return }
        if channel.pointee.spliceID != 0 { splices.end(Int(channel.pointee.spliceID), channels) }
        reserveEntries(IOUringEngine.maxEntriesPerClose)
        cancelAll(slot.index, channel)
        channel.pointee.prepareToClose(mode)
        clinux_ring_close_descriptor(ring, channel.pointee.descriptor, IOUringTag.none.raw)
        channel.pointee.flags = channel.pointee.flags.intersection([.queued, .sending]).union(.closing)
        enqueue(slot.index, channel)
    }

    package mutating func closeWhenSent(_ slot: ConnectionSlot) {
        let channel = channels + Int(slot.index)
        precondition(channel.pointee.flags.contains(.open), "the slot is not open")
        // Another process also holds this socket, so the io_uring close that is linked to a batched send would not end
        // the connection. Flush the send first.
        if channel.pointee.flags.contains(.shared) { flushSends(slot) }
        if channel.pointee.batchNumber == batch.number || unsentBytes(slot) > 0 {
            channel.pointee.flags.insert(.closesWhenSent)
        } else {
            close(slot, .graceful)
        }
    }

    /// The maximum number of io_uring submission queue entries that are needed to cancel a socket's operations and
    /// close it.
    private static var maxEntriesPerClose: UInt32 { 5 }

    /// Cancels all in-flight operations of a socket that is about to be closed. Each one is canceled by its tag, which
    /// the kernel finds directly; canceling by descriptor would scan all operations of the ring.
    @inline(__always)
    private func cancelAll(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        let flags = channel.pointee.flags
        if flags.contains(.armed) && !flags.contains(.disarming) { cancel(.receive, index, channel) }
        if flags.contains(.pollsInput) { cancel(.pollInput, index, channel) }
        if flags.contains(.pollsOutput) { cancel(.pollOutput, index, channel) }
        if flags.contains(.pollsPeerClose) { cancel(.pollPeerClose, index, channel) }
        if flags.contains(.sending) { cancel(.send, index, channel) }
    }

    @inline(__always)
    private func cancel(
        _ operation: IOUringTag.Operation, _ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>
    ) {
        clinux_ring_cancel(ring, tag(operation, index, channel), IOUringTag.none.raw)
    }

    /// Frees the slot and reports `closed`, once no send is in flight and the kernel no longer reads the slot's
    /// buffers.
    private mutating func finishClosing(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>)
        -> IOCompletion?
    {
        if channel.pointee.flags.contains(.sending) { return nil }
        flushSends(slot)
        buffers.releaseAll(channel)
        channel.pointee.receiveError = 0
        channel.pointee.sendError = 0
        channel.pointee.flags = []
        channel.pointee.generation &+= 1
        return .closed(slot)
    }

    package mutating func detach(_ slot: ConnectionSlot) {
        let channel = channels + Int(slot.index)
        precondition(channel.pointee.flags.contains(.open), "the slot is not open")
        if channel.pointee.spliceID != 0 { splices.undo(Int(channel.pointee.spliceID), channels, &buffers.pool) }
        channel.pointee.flags.subtract([.wantsReceive, .wantsMore])
        channel.pointee.flags.insert(.detaching)
        reserveEntries(IOUringEngine.maxEntriesPerClose)
        cancelAll(slot.index, channel)
        enqueue(slot.index, channel)
    }

    package mutating func takeDetached(_ slot: ConnectionSlot) -> DetachedSocket {
        let channel = channels + Int(slot.index)
        return channel.pointee.detach(&buffers.pool)
    }

    package func bufferedSocket(_ slot: ConnectionSlot) -> TunnelBaseline.BufferedSocket? {
        batch.bufferedSocket(channels + Int(slot.index), piped: Int(unsplicedBytes(slot)))
    }

    package mutating func markShared(_ slot: ConnectionSlot) {
        let channel = channels + Int(slot.index)
        channel.pointee.flags.insert(.shared)
    }

    package func descriptor(_ slot: ConnectionSlot) -> Int32 { channels[Int(slot.index)].descriptor }

    package mutating func splice(_ source: ConnectionSlot, to target: ConnectionSlot, count: UInt64) -> Bool {
        flushSends(target)
        let (from, to) = (channels + Int(source.index), channels + Int(target.index))
        // A multishot receive may already have buffered input in user space. Those bytes must be forwarded first, so a
        // splice cannot start yet.
        guard from.pointee.unread.isEmpty else { return false }
        if from.pointee.flags.contains(.armed) { disarm(source.index, from) }
        guard from.pointee.flags.isDisjoint(with: [.armed, .disarming]), to.pointee.outbox.isEmpty,
            splices.start(from: source.index, to: target.index, count: count, channels)
        else { return false }
        from.pointee.flags.insert(.readable)
        enqueue(source.index, from)
        return true
    }

    package mutating func cancelSplice(_ source: ConnectionSlot) {
        splices.undo(Int(channels[Int(source.index)].spliceID), channels, &buffers.pool)
    }

    package func unsplicedBytes(_ source: ConnectionSlot) -> UInt64 {
        splices.remaining(from: source.index, channels)
    }

    package func isSpliceBlockedOnTarget(_ source: ConnectionSlot) -> Bool {
        splices.isBlockedOnTarget(channels[Int(source.index)])
    }

    private mutating func advanceSplice(_ id: Int) -> IOCompletion? {
        let (source, target) = (splices[id].source, splices[id].target)
        switch splices.advance(id, channels) {
        case .ended(let completion): return completion
        case .yielded: enqueue(source, channels + Int(source))
        case .blocked:
            let from = channels + Int(source)
            if splices[id].awaitsSource, !from.pointee.flags.contains(.readable) { pollInput(source, from) }
            if splices[id].awaitsTarget { pollOutput(target, channels + Int(target)) }
        }
        return nil
    }

    private mutating func pollInput(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        if channel.pointee.flags.contains(.pollsInput) { return }
        channel.pointee.flags.insert(.pollsInput)
        reserveEntries(1)
        let events = EPOLLIN.rawValue | EPOLLRDHUP.rawValue
        clinux_ring_poll(ring, channel.pointee.descriptor, events, tag(.pollInput, index, channel))
    }

    /// Polls for the peer's FIN (EPOLLRDHUP), regardless of any unread data that precedes it.
    private mutating func pollPeerClose(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        if channel.pointee.flags.contains(.pollsPeerClose) { return }
        channel.pointee.flags.insert(.pollsPeerClose)
        reserveEntries(1)
        clinux_ring_poll(ring, channel.pointee.descriptor, EPOLLRDHUP.rawValue, tag(.pollPeerClose, index, channel))
    }

    /// Handles the completion of `pollPeerClose`. If a receive is pending by now, that receive reports the EOF or the
    /// error instead.
    private mutating func handlePeerClosePoll(
        _ events: Int32, _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>
    ) -> IOCompletion? {
        channel.pointee.flags.remove(.pollsPeerClose)
        if channel.pointee.flags.contains(.detaching) { enqueue(slot.index, channel) }
        guard events > 0 else { return nil }
        if UInt32(events) & EPOLLERR.rawValue != 0 { channel.pointee.flags.insert(.errored) }
        return handlePeerClose(slot, channel)
    }

    /// Records that the peer has closed its side, and reports it immediately unless a receive is pending.
    private func handlePeerClose(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>)
        -> IOCompletion?
    {
        channel.pointee.flags.insert(.peerClosed)
        if channel.pointee.hasUnreportedReset {
            channel.pointee.flags.formUnion([.errorReported, .peerCloseReported])
            return .reset(slot)
        }
        guard channel.pointee.hasUnreportedPeerClose else { return nil }
        channel.pointee.flags.insert(.peerCloseReported)
        return .peerClosed(slot)
    }

    private mutating func pollOutput(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        if channel.pointee.flags.contains(.pollsOutput) { return }
        channel.pointee.flags.insert(.pollsOutput)
        reserveEntries(1)
        clinux_ring_poll(ring, channel.pointee.descriptor, EPOLLOUT.rawValue, tag(.pollOutput, index, channel))
    }

    // MARK: - Receiving

    /// The amount of unrequested input, typically pipelined requests, that is buffered before the multishot receive is
    /// canceled.
    private static var maxReadAheadBytes: Int { 16 << 10 }
    /// A socket that delivers this many bytes at once switches from io_uring's provided buffers to direct reads into
    /// one large buffer.
    private static var bulkThreshold: Int { ReceiveBufferLayout.unreadCapacity }

    @inline(__always)
    package mutating func receive(_ slot: ConnectionSlot, limit: Int) { wantReceive(slot, limit, []) }

    package mutating func receiveMore(_ slot: ConnectionSlot) {
        wantReceive(slot, channels[Int(slot.index)].receiveMoreLimit, .wantsMore)
    }

    package mutating func relay(_ source: ConnectionSlot, to target: ConnectionSlot) {
        let channel = channels + Int(source.index)
        if channel.pointee.flags.contains(.armed) { disarm(source.index, channel) }
        wantReceive(source, ReceiveBufferLayout.capacity, [])
        channel.pointee.flags.insert(.relays)
        channel.pointee.relayTarget = target.index
    }

    private mutating func wantReceive(_ slot: ConnectionSlot, _ limit: Int, _ more: EngineSocketState.Flags) {
        let channel = channels + Int(slot.index)
        channel.pointee.wantReceive(limit: limit, more)
        let hasBytes = !channel.pointee.unread.isEmpty && more.isEmpty
        if hasBytes || channel.pointee.receiveError != 0 || channel.pointee.flags.contains(.readable) {
            enqueue(slot.index, channel)
        } else {
            arm(slot.index, channel)
        }
    }

    @inline(__always)
    package mutating func watchForPeerClose(_ slot: ConnectionSlot) {
        let channel = channels + Int(slot.index)
        let flags = channel.pointee.flags
        guard flags.contains(.open), flags.isDisjoint(with: [.wantsReceive, .peerCloseReported]), !flags.isBeingReleased
        else {
            return
        }
        channel.pointee.flags.insert(.watchesPeerClose)
        if flags.contains(.peerClosed) {
            enqueue(slot.index, channel)
        } else if !flags.contains(.armed) {
            pollPeerClose(slot.index, channel)
        }
    }

    /// Asks io_uring for a socket's input: starts a multishot receive, or polls for readability if the socket is read
    /// with direct system calls.
    private mutating func arm(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        let flags = channel.pointee.flags
        if !flags.isDisjoint(with: [.armed, .disarming, .pollsInput]) { return }
        let isSmallReceive = channel.pointee.receiveLimit <= IOUringEngine.bulkThreshold
        if flags.contains(.bulkMode) || !isSmallReceive || buffers.pool.isUnderPressure {
            return pollInput(index, channel)
        }
        channel.pointee.flags.insert(.armed)
        reserveEntries(1)
        clinux_ring_receive(ring, channel.pointee.descriptor, tag(.receive, index, channel))
    }

    /// Cancels the multishot receive and switches the socket to direct reads.
    private mutating func disarm(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        channel.pointee.flags.insert(.bulkMode)
        if channel.pointee.flags.contains(.disarming) { return }
        channel.pointee.flags.insert(.disarming)
        reserveEntries(1)
        cancel(.receive, index, channel)
    }

    /// Handles a completion of the multishot receive: the kernel has filled a provided buffer, or has ended the
    /// operation.
    @inline(__always)
    private mutating func handleReceiveCompletion(
        _ entry: clinux_completion, _ tag: IOUringTag, _ channel: UnsafeMutablePointer<EngineSocketState>
    ) -> IOCompletion? {
        var entry = entry
        let hasBuffer = clinux_completion_has_buffer(&entry)
        guard isCurrent(tag, channel) else {
            if hasBuffer { clinux_ring_release(ring, &entry) }
            return nil
        }
        if !clinux_completion_has_more(&entry) {
            channel.pointee.flags.subtract([.armed, .disarming])
            if channel.pointee.flags.contains(.detaching) { enqueue(tag.index, channel) }
        }
        guard entry.result > 0, hasBuffer else { return handleReceiveWithoutData(-entry.result, tag.index, channel) }
        let slot = ConnectionSlot(tag.index)
        if channel.pointee.flags.contains(.reused) {
            channel.pointee.markTainted()
            enqueue(tag.index, channel)
        }
        guard channel.pointee.acceptsNewBytes else {
            appendToUnread(entry, channel)
            if !channel.pointee.flags.contains(.armed) {
                continueWatchingPeerClose(tag.index, channel)
            } else if channel.pointee.unread.count > IOUringEngine.maxReadAheadBytes {
                disarm(tag.index, channel)
            }
            return nil
        }
        let unreadCount = Int(channel.pointee.unread.count)
        precondition(
            unreadCount <= ReceiveBufferLayout.unreadCapacity, "unread bytes are delivered before new ones are taken")
        let start = buffers.data - unreadCount
        _ = buffers.moveUnread(channel, to: start)
        var total = unreadCount + copyProvidedBuffer(entry, into: start + unreadCount)
        let limit = min(Int(channel.pointee.receiveLimit), ReceiveBufferLayout.capacity - Int(ring.pointee.buffer_size))
        while total - unreadCount < limit, let following = takeNextReceiveCompletion(tag, channel) {
            total += copyProvidedBuffer(following, into: start + total)
        }
        if total - unreadCount >= IOUringEngine.bulkThreshold, channel.pointee.flags.contains(.armed) {
            disarm(tag.index, channel)
        }
        channel.pointee.flags.remove(.wantsReceive)
        return .received(slot, UnsafeMutableRawBufferPointer(start: start, count: total))
    }

    @inline(__always)
    private func copyProvidedBuffer(_ entry: clinux_completion, into target: UnsafeMutableRawPointer) -> Int {
        var entry = entry
        target.copyMemory(from: clinux_ring_received(ring, &entry), byteCount: Int(entry.result))
        clinux_ring_release(ring, &entry)
        return Int(entry.result)
    }

    private mutating func appendToUnread(_ entry: clinux_completion, _ channel: UnsafeMutablePointer<EngineSocketState>)
    {
        var entry = entry
        let bytes = UnsafeRawBufferPointer(start: clinux_ring_received(ring, &entry), count: Int(entry.result))
        buffers.pool.append(bytes, to: &channel.pointee.unread)
        clinux_ring_release(ring, &entry)
    }

    /// Handles a receive that yielded no data because of EOF (`code` 0), an error, or merely the end of the multishot
    /// operation.
    private mutating func handleReceiveWithoutData(
        _ code: Int32, _ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>
    ) -> IOCompletion? {
        let slot = ConnectionSlot(index)
        if code == 0, channel.pointee.flags.contains(.reused) {
            channel.pointee.markTainted()
            enqueue(index, channel)
            return nil
        }
        let isReceivePending = channel.pointee.flags.contains(.wantsReceive)
        switch code {
        case 0 where channel.pointee.sendError != 0 && isReceivePending:
            // A send has taken the socket's error, so this is no orderly EOF. Report that failure first.
            enqueue(index, channel)
            return nil
        case 0:
            // No receive can take the EOF now. It is not lost, because the next receive on the socket reports it again.
            guard channel.pointee.acceptsNewBytes else { return handlePeerClose(slot, channel) }
            channel.pointee.flags.remove(.wantsReceive)
            channel.pointee.flags.insert(.peerCloseReported)
            return .receivedEOF(slot)
        case ENOBUFS, ECANCELED, EINTR, EAGAIN:
            // ENOBUFS means that the socket has data but the provided buffers ran out, so read it directly.
            if code == ENOBUFS { channel.pointee.flags.insert(.readable) }
            if isReceivePending { enqueue(index, channel) } else { continueWatchingPeerClose(index, channel) }
            return nil
        default:
            channel.pointee.receiveError = code
            if isReceivePending {
                enqueue(index, channel)
                return nil
            }
            if channel.pointee.flags.contains(.errorReported) { return nil }
            channel.pointee.flags.insert(.errorReported)
            return .reset(slot)
        }
    }

    /// Starts polling for the peer's FIN if the worker has called `watchForPeerClose`, because the multishot receive
    /// that would have reported the FIN has ended.
    private mutating func continueWatchingPeerClose(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>)
    {
        if channel.pointee.flags.contains(.watchesPeerClose), !channel.pointee.flags.isBeingReleased {
            pollPeerClose(index, channel)
        }
    }

    /// Completes a pending receive from the connection's buffered input or the socket. If neither has input, asks the
    /// kernel for a notification.
    private mutating func performReceive(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>)
        -> IOCompletion?
    {
        if channel.pointee.flags.contains(.reused) {
            let hasNewInput = channel.pointee.flags.contains(.readable) || channel.pointee.receiveError != 0
            if hasNewInput || !channel.pointee.unread.isEmpty { return checkUnsolicitedInput(slot, channel) }
        }
        if !channel.pointee.unread.isEmpty && !channel.pointee.flags.contains(.wantsMore) {
            return deliverUnread(slot, channel)
        }
        if channel.pointee.receiveError != 0 {
            channel.pointee.flags.remove(.wantsReceive)
            channel.pointee.flags.insert(.errorReported)
            return .receiveFailed(slot, code: channel.pointee.receiveError)
        }
        guard channel.pointee.flags.contains(.readable) else {
            arm(slot.index, channel)
            return nil
        }
        return receiveDirectly(slot, channel)
    }

    /// Handles a reused connection that appears readable before its first send. Reports `reuseFailed` if there really
    /// is input, since the readiness event may be stale.
    private mutating func checkUnsolicitedInput(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>
    )
        -> IOCompletion?
    {
        guard channel.pointee.receiveError != 0 || channel.pointee.hasInput() else {
            channel.pointee.flags.remove(.readable)
            arm(slot.index, channel)
            return nil
        }
        channel.pointee.markTainted()
        channel.pointee.flags.remove(.taintUnreported)
        return .reuseFailed(slot)
    }

    /// Delivers as much of the connection's buffered input as fits into the scratch buffer. The next receive delivers
    /// the remainder.
    private mutating func deliverUnread(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>)
        -> IOCompletion
    {
        channel.pointee.flags.remove(.wantsReceive)
        return .received(slot, buffers.takeUnread(channel))
    }

    private mutating func receiveDirectly(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>)
        -> IOCompletion?
    {
        if channel.pointee.flags.contains(.relays) {
            switch splices.startRelay(from: slot.index, channels, batch: batch.number) {
            case .copy: break
            case .failed(let code): return handleReceiveWithoutData(code, slot.index, channel)
            case .started(let id, let count):
                budget.spend(splicedBytes: count)
                // A pipe is full before it has its capacity in bytes, because packets do not fill their pages.
                if count < SpliceTable.pipeCapacity / 2 { channel.pointee.flags.remove(.readable) }
                if let completion = advanceSplice(id) { return completion }
                watchForPeerClose(slot)
                return nil
            }
        }
        var limit = Int(channel.pointee.receiveLimit)
        if buffers.pool.isUnderPressure { limit = min(limit, ReceiveBufferLayout.headCapacity) }
        let count = clinux_receive(channel.pointee.descriptor, buffers.data, limit)
        if count > 0 {
            budget.spend(bytes: count)
            if count < limit {
                channel.pointee.flags.remove(.readable)
                if limit <= IOUringEngine.bulkThreshold { channel.pointee.flags.remove(.bulkMode) }
            }
            let unreadCount = Int(channel.pointee.unread.count)
            let start = buffers.data - unreadCount
            _ = buffers.moveUnread(channel, to: start)
            channel.pointee.flags.remove(.wantsReceive)
            return .received(slot, UnsafeMutableRawBufferPointer(start: start, count: unreadCount + count))
        }
        channel.pointee.flags.remove(.readable)
        return handleReceiveWithoutData(count == 0 ? 0 : errno, slot.index, channel)
    }

    package mutating func unread(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) {
        buffers.putBack(bytes, channels + Int(slot.index))
    }

    @inline(__always)
    package func mayHaveInput(_ slot: ConnectionSlot) -> Bool {
        channels[Int(slot.index)].flags.contains(.readable) || !channels[Int(slot.index)].unread.isEmpty
    }

    @inline(__always)
    package mutating func markReused(_ slot: ConnectionSlot) {
        let channel = channels + Int(slot.index)
        channel.pointee.flags.insert(.reused)
    }

    package func isTainted(_ slot: ConnectionSlot) -> Bool { channels[Int(slot.index)].flags.contains(.tainted) }

    // MARK: - Sending

    package mutating func send(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) -> SendOutcome {
        let channel = channels + Int(slot.index)
        // A connection may have only one send in each batch of sends: if the kernel accepted only part of the first, a
        // second one would overtake its remainder.
        if channel.pointee.batchNumber == batch.number {
            if batch.extend(bytes, channel) { return .done }
            submit()
        }
        if channel.pointee.flags.contains(.tainted) { return .done }
        if let outcome = buffers.queueBehindOutbox(bytes, channel) { return outcome }
        if bytes.count > SendBatch.maxSendBytes {
            if channel.pointee.flags.contains(.reused), rejectIfTainted(slot, channel) { return .done }
            return sendDirectly(slot, bytes, channel)
        }
        if !batch.hasRoom { submit() }
        batch.add(bytes, slot.index, channel)
        // The send batch has just grown, so make sure that the io_uring submission queue still has space for all of its
        // sends.
        reserveEntries(0)
        return .done
    }

    /// Writes the batched sends into the io_uring submission queue, in which space for them is already reserved.
    private mutating func writeBatch() {
        if batch.isWritten || batch.count == 0 { return }
        if batch.reusedCount > 0 {
            taintReusedWithPendingInput()
            batch.taintReusedWithInput(channels, taintAll: clinux_ring_has_overflowed(ring))
        }
        for position in 0..<batch.count {
            let entry = batch[position]
            let channel = channels + Int(entry.index)
            if channel.pointee.flags.contains(.tainted) {
                enqueue(entry.index, channel)
                continue
            }
            let closes = channel.pointee.flags.contains(.closesWhenSent)
            if closes { cancelAll(entry.index, channel) }
            clinux_ring_send_now(
                ring, channel.pointee.descriptor, entry.bytes.baseAddress!, UInt32(entry.bytes.count),
                closes || channel.pointee.flags.contains(.finFollows), closes,
                IOUringTag(.batchedSend, entry.index, batch.number).raw)
            if closes {
                // This close is linked to the send, so the kernel performs it only if all bytes were sent.
                clinux_ring_close_descriptor(ring, channel.pointee.descriptor, IOUringTag.none.raw)
                channel.pointee.flags.insert(.closing)
                enqueue(entry.index, channel)
            }
        }
        batch.markWritten()
    }

    /// Checks a reused backend connection for unsolicited input before a first send that is too long to be batched.
    /// Returns true if there is such input, in which case the send must be dropped.
    private mutating func rejectIfTainted(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>)
        -> Bool
    {
        taintReusedWithPendingInput()
        if channel.pointee.flags.contains(.reused) {
            channel.pointee.flags.remove(.reused)
            if !channel.pointee.hasInput() { return false }
            channel.pointee.markTainted()
        }
        enqueue(slot.index, channel)
        return true
    }

    private mutating func sendDirectly(
        _ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<EngineSocketState>
    ) -> SendOutcome {
        var sent: Int
        repeat {
            sent = clinux_send(channel.pointee.descriptor, bytes.baseAddress!, bytes.count, false)
        } while sent < 0
            && errno == EINTR
        if sent == bytes.count { return .done }
        if sent < 0 && errno != EAGAIN { return .failed(code: errno) }
        channel.pointee.outbox = buffers.retain(UnsafeRawBufferPointer(rebasing: bytes[max(sent, 0)...]))
        startSending(slot.index, channel)
        return .pending
    }

    /// Handles a batched send that failed or that the kernel accepted only in part.
    private mutating func handleShortBatchedSend(_ tag: IOUringTag, _ result: Int32) {
        let channel = channels + Int(tag.index)
        guard channel.pointee.batchNumber & IOUringTag.generationMask == tag.generation,
            channel.pointee.flags.contains(.open)
        else { return }
        // If the completion of a short send arrives after the send batch was reset, the batch's copy of the bytes is
        // gone and the remainder cannot be sent.
        let isLate = channel.pointee.batchNumber != batch.number
        let isFatal = isLate || (result < 0 && result != -EAGAIN && result != -EINTR)
        // io_uring cancels a close that is linked to a send if the send is short, so the socket is still open.
        channel.pointee.flags.remove(.closing)
        if !isFatal {
            let rest = UnsafeRawBufferPointer(rebasing: batch.bytes(of: channel)[max(Int(result), 0)...])
            channel.pointee.outbox = buffers.pool.acquire(copying: rest)
        } else if !channel.pointee.flags.contains(.closesWhenSent) {
            channel.pointee.sendError = isLate ? EPIPE : -result
        }
        enqueue(tag.index, channel)
    }

    /// Submits an io_uring send of the connection's buffered output, unless there is none or a send is already in
    /// flight.
    private mutating func startSending(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        if channel.pointee.outbox.isEmpty || channel.pointee.flags.contains(.sending) { return }
        channel.pointee.flags.insert(.sending)
        reserveEntries(1)
        let bytes = channel.pointee.outbox.bytes
        clinux_ring_send(
            ring, channel.pointee.descriptor, bytes.baseAddress!, UInt32(bytes.count), tag(.send, index, channel))
    }

    /// Handles the completion of an io_uring send, after which the kernel no longer reads the connection's output
    /// buffer.
    private mutating func handleSendCompletion(
        _ entry: clinux_completion, _ tag: IOUringTag, _ channel: UnsafeMutablePointer<EngineSocketState>
    ) -> IOCompletion? {
        channel.pointee.flags.remove(.sending)
        guard channel.pointee.flags.contains(.open) else {
            buffers.pool.release(&channel.pointee.outbox)
            enqueue(tag.index, channel)
            return nil
        }
        if channel.pointee.flags.contains(.detaching) {
            switch entry.result {
            case 0..., -EAGAIN, -EINTR, -ECANCELED: _ = buffers.consumeOutbox(channel, by: max(Int(entry.result), 0))
            default: channel.pointee.sendError = -entry.result
            }
            enqueue(tag.index, channel)
            return nil
        }
        let slot = ConnectionSlot(tag.index)
        let closes = channel.pointee.flags.contains(.closesWhenSent)
        switch entry.result {
        case 0..., -EAGAIN, -EINTR:
            if buffers.consumeOutbox(channel, by: max(Int(entry.result), 0)) {
                startSending(tag.index, channel)
                return nil
            }
        default:
            buffers.pool.release(&channel.pointee.outbox)
            buffers.pool.release(&channel.pointee.backlog)
            if !closes { return .sendFailed(slot, code: -entry.result) }
        }
        if closes {
            close(slot, .graceful)
            return nil
        }
        if channel.pointee.flags.contains(.finPending) { shutdown(channel.pointee.descriptor, Int32(SHUT_WR)) }
        return .sent(slot)
    }

    @inline(__always)
    package mutating func flushSends(_ slot: ConnectionSlot) {
        if channels[Int(slot.index)].batchNumber == batch.number { submit() }
    }

    package mutating func flushSendsBeforeFIN(_ slot: ConnectionSlot) {
        channels[Int(slot.index)].flags.insert(.finFollows)
        flushSends(slot)
        channels[Int(slot.index)].flags.remove(.finFollows)
    }

    @inline(__always)
    package func hasRoomToSend(_ slot: ConnectionSlot) -> Bool { channels[Int(slot.index)].backlog.isEmpty }

    @inline(__always)
    package func unsentBytes(_ slot: ConnectionSlot) -> Int { channels[Int(slot.index)].unsentBytes }

    package func heldBytes(_ slot: ConnectionSlot) -> Int { channels[Int(slot.index)].heldBytes }
}
