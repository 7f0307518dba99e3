import CLinux
import Glibc
import Model
import Posix
import VirtualIPConnections

/// The engine that works on every Linux kernel. It uses edge-triggered epoll and registers each socket once, for all
/// events.
package struct EpollEngine: ~Copyable, Engine {
    /// Below this batch size, one send(2) per entry is cheaper than a single io_submit(2).
    private static let minSendsForAIO = 3
    private static let wakeIndex = UInt32.max - 1
    private static let firstListenerIndex = wakeIndex - UInt32(ListenerID.maximum)

    private let poller: Poller
    private let channels: UnsafeMutablePointer<EngineSocketState>
    private let capacity: Int
    private var listeners: ListenerTable
    private var ready = ReadySocketQueue()
    private var splices: SpliceTable
    private var buffers: EngineBuffers
    private var batch: SendBatch
    /// The Linux AIO context that submits a send batch in one system call, or nil if it is unavailable.
    private let aioContext: OpaquePointer?
    private let wake: Int32
    private var isWoken = false
    private var budget = EventLoopTurnBudget()

    package init(capacity: Int, clients: Int, wake: Int32, memory: WorkerMemoryLimits) throws(SystemError) {
        precondition(capacity > 0 && capacity < Int(EpollEngine.firstListenerIndex), "engine capacity out of range")
        let poller = try Poller(capacity: 512)
        try poller.add(wake, .read, token: UInt64(EpollEngine.wakeIndex))
        self.poller = poller
        self.wake = wake
        self.capacity = capacity
        // calloc does not touch the pages of a large allocation, so slots that are never used cost no memory.
        channels = calloc(capacity, MemoryLayout<EngineSocketState>.stride)!.bindMemory(
            to: EngineSocketState.self, capacity: capacity)
        aioContext = memory.usesAIO ? clinux_send_batch_open() : nil
        listeners = ListenerTable()
        buffers = EngineBuffers(memory)
        splices = SpliceTable(pipeBytes: memory.pipeBytes)
        batch = SendBatch(firstBackendSlot: UInt32(clients))
    }

    deinit {
        if let aioContext { clinux_send_batch_close(aioContext) }
        for index in 0..<capacity where channels[index].flags.contains(.open) {
            _ = Glibc.close(channels[index].descriptor)
            channels[index].outbox.base?.deallocate()
            channels[index].backlog.base?.deallocate()
            channels[index].unread.base?.deallocate()
        }
        free(channels)
    }

    package mutating func wait(until deadline: Instant, now: Instant) throws(SystemError) {
        listeners.startTurn(completions: budget.work)
        budget.reset()
        flushBatch()
        let timeout = ready.isEmpty && !listeners.hasFinishing ? milliseconds(from: now, to: deadline) : 0
        let count = try poller.wait(timeoutMilliseconds: timeout)
        for position in 0..<count {
            let event = poller.event(position)
            handleEvent(EpollToken(raw: event.token), event.readiness)
        }
    }

    private mutating func handleEvent(_ token: EpollToken, _ readiness: EpollEvents) {
        let index = token.slot.index
        if index == EpollEngine.wakeIndex {
            isWoken = true
        } else if index >= EpollEngine.firstListenerIndex {
            listeners.markReadable(Int(index - EpollEngine.firstListenerIndex))
        } else {
            let channel = channels + Int(index)
            guard channel.pointee.generation == token.generation, channel.pointee.flags.contains(.open) else { return }
            channel.pointee.recordReadiness(readiness)
            enqueue(index, channel)
        }
    }

    package mutating func next() -> IOCompletion? {
        if isWoken {
            isWoken = false
            return .woken
        }
        while budget.hasRemaining, let index = ready.popFirst(channels) {
            budget.spend()
            if let completion = processReadySlot(index) { return completion }
        }
        return listeners.next()
    }

    /// Performs the most urgent work for a connection that can make progress without a new I/O event, and returns the
    /// completion to report, if any.
    private mutating func processReadySlot(_ index: UInt32) -> IOCompletion? {
        let channel = channels + Int(index)
        let slot = ConnectionSlot(index)
        if channel.pointee.flags.contains(.closing) {
            channel.pointee.flags = []
            return .closed(slot)
        }
        if channel.pointee.flags.contains(.detaching) { return .detached(slot) }
        if channel.pointee.flags.contains(.taintUnreported) {
            channel.pointee.flags.remove(.taintUnreported)
            return .reuseFailed(slot)
        }
        if channel.pointee.flags.contains(.connecting) { return finishConnecting(slot, channel) }
        if channel.pointee.sendError != 0 {
            let code = channel.pointee.sendError
            channel.pointee.sendError = 0
            if channel.pointee.hasWork { enqueue(index, channel) }
            return .sendFailed(slot, code: code)
        }
        if channel.pointee.spliceID != 0, let completion = advanceSplice(Int(channel.pointee.spliceID)) {
            // The socket may also have work for the opposite direction.
            if channel.pointee.hasWork { enqueue(index, channel) }
            return completion
        }
        if !channel.pointee.outbox.isEmpty && channel.pointee.flags.contains(.writable) {
            if let completion = flushOutbox(slot, channel) { return completion }
        }
        if channel.pointee.canReceive {
            if channel.pointee.flags.contains(.reused) { return checkUnsolicitedInput(slot, channel) }
            return performReceive(slot, channel)
        }
        if channel.pointee.hasUnreportedReset {
            channel.pointee.flags.formUnion([.errorReported, .peerCloseReported])
            return .reset(slot)
        }
        if channel.pointee.hasUnreportedPeerClose {
            channel.pointee.flags.insert(.peerCloseReported)
            return .peerClosed(slot)
        }
        return nil
    }

    @inline(__always)
    private mutating func enqueue(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        if channel.pointee.flags.contains(.queued) { return }
        channel.pointee.flags.insert(.queued)
        ready.append(index, channels)
    }

    private func milliseconds(from now: Instant, to deadline: Instant) -> Int32 {
        if deadline == .distantFuture { return -1 }
        let (remaining, _) = deadline.nanoseconds.subtractingReportingOverflow(now.nanoseconds)
        guard deadline.nanoseconds > now.nanoseconds else { return 0 }
        return Int32(min((remaining + 999_999) / 1_000_000, 60_000))
    }

    package mutating func accept(on listener: ListenerID, descriptor: Int32) throws(SystemError) {
        try watchListener(listener, descriptor)
        listeners.add(listener, descriptor: descriptor)
    }

    private func watchListener(_ listener: ListenerID, _ descriptor: Int32) throws(SystemError) {
        try poller.add(descriptor, .read, token: UInt64(EpollEngine.firstListenerIndex) + UInt64(listener.value))
    }

    package mutating func pauseAccepting(on listener: ListenerID) {
        if let descriptor = listeners.pause(listener) { poller.remove(descriptor) }
    }

    package mutating func resumeAccepting(on listener: ListenerID) {
        guard let descriptor = listeners.resume(listener) else { return }
        do throws(SystemError) {
            try watchListener(listener, descriptor)
        } catch {
            _ = listeners.pause(listener)
            Log.error("proxy: cannot resume accepting connections: \(error)")
        }
    }

    package mutating func finishAccepting(on listener: ListenerID) { listeners.finish(listener) }

    package mutating func removeListener(_ listener: ListenerID) {
        if let descriptor = listeners.remove(listener) { poller.remove(descriptor) }
    }

    package mutating func adopt(_ descriptor: Int32, as slot: ConnectionSlot) throws(SystemError) {
        try register(FileDescriptor(owning: descriptor), as: slot, flags: .open)
    }

    package mutating func connect(_ slot: ConnectionSlot, to address: CompiledBackendAddress, from source: IPAddress?)
        throws(SystemError)
    {
        let socket = try address.startConnecting(from: source)
        try register(socket, as: slot, flags: [.open, .connecting])
    }

    private mutating func register(
        _ socket: consuming FileDescriptor, as slot: ConnectionSlot, flags: EngineSocketState.Flags
    ) throws(SystemError) {
        let channel = channels + Int(slot.index)
        precondition(channel.pointee.flags == [], "the slot is still in use")
        let token = EpollToken(slot, generation: channel.pointee.generation)
        try poller.add(socket.raw, [.read, .write, .peerClosed, .edgeTriggered], token: token.raw)
        channel.pointee.descriptor = socket.take()
        channel.pointee.flags = flags
    }

    private mutating func finishConnecting(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>)
        -> IOCompletion?
    {
        let flags = channel.pointee.flags
        guard flags.contains(.writable) else { return nil }
        return channel.pointee.finishConnecting(slot, mayHaveFailed: !flags.isDisjoint(with: [.errored, .peerClosed]))
    }

    @inline(__always)
    package mutating func receive(_ slot: ConnectionSlot, limit: Int) { wantReceive(slot, limit, []) }

    package mutating func receiveMore(_ slot: ConnectionSlot) {
        wantReceive(slot, channels[Int(slot.index)].receiveMoreLimit, .wantsMore)
    }

    private mutating func wantReceive(_ slot: ConnectionSlot, _ limit: Int, _ more: EngineSocketState.Flags) {
        let channel = channels + Int(slot.index)
        channel.pointee.wantReceive(limit: limit, more)
        if channel.pointee.canReceive { enqueue(slot.index, channel) }
    }

    package mutating func unread(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) {
        buffers.putBack(bytes, channels + Int(slot.index))
    }

    /// Handles a reused connection that appears readable before its first send. Reports `reuseFailed` if there really
    /// is input, since the readiness event may be stale.
    private mutating func checkUnsolicitedInput(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>
    )
        -> IOCompletion?
    {
        guard channel.pointee.hasInput() else {
            channel.pointee.flags.remove(.readable)
            return nil
        }
        channel.pointee.markTainted()
        channel.pointee.flags.remove(.taintUnreported)
        return .reuseFailed(slot)
    }

    /// Completes a pending receive from the connection's buffered input, the socket, or both.
    private mutating func performReceive(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>)
        -> IOCompletion?
    {
        let data = buffers.scratch + ReceiveBufferLayout.headroom
        if !channel.pointee.unread.isEmpty && !channel.pointee.flags.contains(.wantsMore) {
            return completeReceive(slot, channel, buffers.takeUnread(channel))
        }
        if channel.pointee.flags.contains(.relays) {
            switch splices.startRelay(from: slot.index, channels, batch: batch.number) {
            case .copy: break
            case .failed(let code): return failReceive(slot, channel, code: code)
            case .started(let id, let count):
                budget.spend(splicedBytes: count)
                return advanceSplice(id)
            }
        }
        let unreadCount = Int(channel.pointee.unread.count)
        var limit = Int(channel.pointee.receiveLimit)
        if buffers.pool.isUnderPressure { limit = min(limit, ReceiveBufferLayout.headCapacity) }
        let count = clinux_receive(channel.pointee.descriptor, data, limit)
        if count > 0 {
            budget.spend(bytes: count)
            if count < limit && !channel.pointee.flags.contains(.peerClosed) { channel.pointee.flags.remove(.readable) }
            let start = data - unreadCount
            _ = buffers.moveUnread(channel, to: start)
            return completeReceive(
                slot, channel, UnsafeMutableRawBufferPointer(start: start, count: unreadCount + count))
        }
        if count == 0 {
            channel.pointee.flags.subtract([.readable, .wantsReceive])
            channel.pointee.flags.insert(.peerCloseReported)
            return .receivedEOF(slot)
        }
        let code = errno
        if code == EINTR || code == EAGAIN {
            if code == EAGAIN { channel.pointee.flags.remove(.readable) } else { enqueue(slot.index, channel) }
            return nil
        }
        return failReceive(slot, channel, code: code)
    }

    private func failReceive(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>, code: Int32)
        -> IOCompletion
    {
        channel.pointee.flags.subtract([.readable, .wantsReceive])
        channel.pointee.flags.insert(.errorReported)
        return .receiveFailed(slot, code: code)
    }

    @inline(__always)
    private mutating func completeReceive(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>,
        _ bytes: UnsafeMutableRawBufferPointer
    ) -> IOCompletion {
        channel.pointee.flags.remove(.wantsReceive)
        // The FIN arrived with these bytes, and edge-triggered epoll will not report it again.
        if channel.pointee.hasUnreportedPeerClose { enqueue(slot.index, channel) }
        return .received(slot, bytes)
    }

    /// Does nothing, because every socket is permanently registered for EPOLLRDHUP.
    @inline(__always)
    package mutating func watchForPeerClose(_ slot: ConnectionSlot) {}

    @inline(__always)
    package mutating func markReused(_ slot: ConnectionSlot) {
        let channel = channels + Int(slot.index)
        channel.pointee.flags.insert(.reused)
    }

    package func isTainted(_ slot: ConnectionSlot) -> Bool { channels[Int(slot.index)].flags.contains(.tainted) }

    package mutating func trim() { buffers.pool.trim() }

    package mutating func stop() { flushBatch() }

    package mutating func detach(_ slot: ConnectionSlot) {
        let channel = channels + Int(slot.index)
        precondition(channel.pointee.flags.contains(.open), "the slot is not open")
        if channel.pointee.spliceID != 0 { splices.undo(Int(channel.pointee.spliceID), channels, &buffers.pool) }
        poller.remove(channel.pointee.descriptor)
        channel.pointee.flags = channel.pointee.flags.intersection([.open, .queued]).union(.detaching)
        enqueue(slot.index, channel)
    }

    package mutating func takeDetached(_ slot: ConnectionSlot) -> DetachedSocket {
        let channel = channels + Int(slot.index)
        return channel.pointee.detach(&buffers.pool)
    }

    @inline(__always)
    package func mayHaveInput(_ slot: ConnectionSlot) -> Bool {
        channels[Int(slot.index)].flags.contains(.readable) || !channels[Int(slot.index)].unread.isEmpty
    }

    package func bufferedSocket(_ slot: ConnectionSlot) -> TunnelBaseline.BufferedSocket? {
        batch.bufferedSocket(channels + Int(slot.index), piped: Int(unsplicedBytes(slot)))
    }

    package mutating func markShared(_ slot: ConnectionSlot) {
        let channel = channels + Int(slot.index)
        channel.pointee.flags.insert(.shared)
    }

    package func descriptor(_ slot: ConnectionSlot) -> Int32 { channels[Int(slot.index)].descriptor }

    package var isDrained: Bool { true }

    // MARK: - Sending

    package mutating func send(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) -> SendOutcome {
        let channel = channels + Int(slot.index)
        // A connection may have only one send in each batch of sends: if the kernel accepted only part of the first, a
        // second one would overtake its remainder.
        if channel.pointee.batchNumber == batch.number {
            if batch.extend(bytes, channel) { return .done }
            flushBatch()
        }
        if channel.pointee.flags.contains(.tainted) { return .done }
        if let outcome = buffers.queueBehindOutbox(bytes, channel) { return outcome }
        if bytes.count <= SendBatch.maxSendBytes {
            if !batch.hasRoom { flushBatch() }
            batch.add(bytes, slot.index, channel)
            return .done
        }
        if channel.pointee.flags.contains(.reused) {
            channel.pointee.flags.remove(.reused)
            if channel.pointee.hasInput() {
                channel.pointee.markTainted()
                enqueue(slot.index, channel)
                return .done
            }
        }
        let sent = write(bytes, to: channel.pointee.descriptor, finFollows: false)
        if sent == bytes.count { return .done }
        if sent < 0 && sent != -Int(EAGAIN) { return .failed(code: Int32(-sent)) }
        channel.pointee.flags.remove(.writable)
        channel.pointee.outbox = buffers.retain(UnsafeRawBufferPointer(rebasing: bytes[max(sent, 0)...]))
        return .pending
    }

    private mutating func flushBatch() {
        if batch.count == 0 { return }
        if batch.reusedCount > 0 { batch.taintReusedWithInput(channels) }
        let results = batch.count < EpollEngine.minSendsForAIO ? nil : submitBatchWithAIO()
        var resultIndex = 0
        for position in 0..<batch.count {
            let entry = batch[position]
            let channel = channels + Int(entry.index)
            if channel.pointee.flags.contains(.tainted) {
                enqueue(entry.index, channel)
                continue
            }
            let finFollows = !channel.pointee.flags.isDisjoint(with: [.closesWhenSent, .finFollows])
            if let results, !finFollows {
                handleBatchedSendResult(entry.bytes, Int(results[resultIndex]), ConnectionSlot(entry.index), channel)
                resultIndex += 1
            } else {
                let sent = write(entry.bytes, to: channel.pointee.descriptor, finFollows: finFollows)
                handleBatchedSendResult(entry.bytes, sent, ConnectionSlot(entry.index), channel)
            }
        }
        batch.reset()
    }

    /// Submits the batched socket sends with a single io_submit(2). Sends that a FIN follows are left out,
    /// because they need MSG_MORE, which only send(2) can pass.
    ///
    /// - Returns: The result of each submitted send, in order, or nil if io_submit is unavailable.
    private func submitBatchWithAIO() -> UnsafePointer<Int32>? {
        guard let aioContext else { return nil }
        for position in 0..<batch.count {
            let entry = batch[position]
            let channel = channels + Int(entry.index)
            if !channel.pointee.flags.isDisjoint(with: [.closesWhenSent, .finFollows, .tainted]) { continue }
            clinux_send_batch_add(aioContext, channel.pointee.descriptor, entry.bytes.baseAddress!, entry.bytes.count)
        }
        return clinux_send_batch_submit(aioContext)
    }

    /// Handles the result of one batched send: buffers what the kernel did not accept, records an error, or closes the
    /// socket if that was requested.
    @inline(__always)
    private mutating func handleBatchedSendResult(
        _ bytes: UnsafeRawBufferPointer, _ sent: Int, _ slot: ConnectionSlot,
        _ channel: UnsafeMutablePointer<EngineSocketState>
    ) {
        let closes = channel.pointee.flags.contains(.closesWhenSent)
        if sent == bytes.count {
            if closes { release(slot, channel) }
        } else if sent >= 0 || sent == -Int(EAGAIN) {
            channel.pointee.flags.remove(.writable)
            channel.pointee.outbox = buffers.pool.acquire(
                copying: UnsafeRawBufferPointer(rebasing: bytes[max(sent, 0)...]))
        } else if closes {
            release(slot, channel)
        } else {
            channel.pointee.sendError = Int32(-sent)
            enqueue(slot.index, channel)
        }
    }

    /// Returns the number of bytes that the kernel accepted, or a negated errno.
    @inline(__always)
    private func write(_ bytes: UnsafeRawBufferPointer, to descriptor: Int32, finFollows: Bool) -> Int {
        while true {
            let sent = clinux_send(descriptor, bytes.baseAddress!, bytes.count, finFollows)
            if sent >= 0 { return sent }
            if errno != EINTR { return -Int(errno) }
        }
    }

    /// Sends the output that was waiting for the socket to become writable.
    private mutating func flushOutbox(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>)
        -> IOCompletion?
    {
        let bytes = channel.pointee.outbox.bytes
        let sent = write(bytes, to: channel.pointee.descriptor, finFollows: false)
        guard sent >= 0 || sent == -Int(EAGAIN) else { return handleFlushFailure(slot, channel, code: Int32(-sent)) }
        if sent < bytes.count { channel.pointee.flags.remove(.writable) }
        let isDone = !buffers.consumeOutbox(channel, by: max(sent, 0))
        if isDone && channel.pointee.flags.contains(.closesWhenSent) {
            release(slot, channel)
            return nil
        }
        if channel.pointee.hasWork { enqueue(slot.index, channel) }
        if !isDone { return nil }
        if channel.pointee.flags.contains(.finPending) { shutdown(channel.pointee.descriptor, Int32(SHUT_WR)) }
        return .sent(slot)
    }

    private mutating func handleFlushFailure(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>, code: Int32
    ) -> IOCompletion? {
        if channel.pointee.flags.contains(.closesWhenSent) {
            release(slot, channel)
            return nil
        }
        buffers.pool.release(&channel.pointee.outbox)
        buffers.pool.release(&channel.pointee.backlog)
        if channel.pointee.hasWork { enqueue(slot.index, channel) }
        return .sendFailed(slot, code: code)
    }

    @inline(__always)
    package mutating func flushSends(_ slot: ConnectionSlot) {
        if channels[Int(slot.index)].batchNumber == batch.number { flushBatch() }
    }

    @inline(__always)
    package func unsentBytes(_ slot: ConnectionSlot) -> Int { channels[Int(slot.index)].unsentBytes }

    package func heldBytes(_ slot: ConnectionSlot) -> Int { channels[Int(slot.index)].heldBytes }

    package mutating func flushSendsBeforeFIN(_ slot: ConnectionSlot) {
        channels[Int(slot.index)].flags.insert(.finFollows)
        flushSends(slot)
        channels[Int(slot.index)].flags.remove(.finFollows)
    }

    @inline(__always)
    package func hasRoomToSend(_ slot: ConnectionSlot) -> Bool { channels[Int(slot.index)].backlog.isEmpty }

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
        channel.pointee.prepareToClose(mode)
        release(slot, channel)
    }

    package mutating func closeWhenSent(_ slot: ConnectionSlot) {
        let channel = channels + Int(slot.index)
        precondition(channel.pointee.flags.contains(.open), "the slot is not open")
        if channel.pointee.batchNumber == batch.number || unsentBytes(slot) > 0 {
            channel.pointee.flags.insert(.closesWhenSent)
        } else {
            release(slot, channel)
        }
    }

    private mutating func release(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        if channel.pointee.spliceID != 0 { splices.end(Int(channel.pointee.spliceID), channels) }
        channel.pointee.prepareToClose(.graceful)
        _ = Glibc.close(channel.pointee.descriptor)
        channel.pointee.generation &+= 1
        channel.pointee.sendError = 0
        buffers.releaseAll(channel)
        channel.pointee.flags = channel.pointee.flags.contains(.queued) ? [.closing, .queued] : .closing
        enqueue(slot.index, channel)
    }

    // MARK: - Splice

    package mutating func splice(_ source: ConnectionSlot, to target: ConnectionSlot, count: UInt64) -> Bool {
        flushSends(target)
        let (from, to) = (channels + Int(source.index), channels + Int(target.index))
        precondition(from.pointee.unread.isEmpty, "unread bytes must be consumed before a splice")
        guard to.pointee.outbox.isEmpty,
            splices.start(from: source.index, to: target.index, count: count, channels)
        else { return false }
        enqueue(source.index, from)
        return true
    }

    package mutating func relay(_ source: ConnectionSlot, to target: ConnectionSlot) {
        receive(source, limit: ReceiveBufferLayout.capacity)
        channels[Int(source.index)].flags.insert(.relays)
        channels[Int(source.index)].relayTarget = target.index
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
        let source = splices[id].source
        switch splices.advance(id, channels) {
        case .ended(let completion): return completion
        case .yielded: enqueue(source, channels + Int(source))
        case .blocked: break
        }
        return nil
    }
}
