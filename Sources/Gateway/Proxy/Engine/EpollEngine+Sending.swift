import CLinux
import Glibc
import Posix

extension EpollEngine {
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

    mutating func flushBatch() {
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
    mutating func flushOutbox(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>)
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
}
