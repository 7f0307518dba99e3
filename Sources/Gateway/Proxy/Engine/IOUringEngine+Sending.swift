import CLinux
import Glibc

extension IOUringEngine {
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
    mutating func writeBatch() {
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
    mutating func handleShortBatchedSend(_ tag: IOUringTag, _ result: Int32) {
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
    mutating func startSending(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        if channel.pointee.outbox.isEmpty || channel.pointee.flags.contains(.sending) { return }
        channel.pointee.flags.insert(.sending)
        reserveEntries(1)
        let bytes = channel.pointee.outbox.bytes
        clinux_ring_send(
            ring, channel.pointee.descriptor, bytes.baseAddress!, UInt32(bytes.count), tag(.send, index, channel))
    }

    /// Handles the completion of an io_uring send, after which the kernel no longer reads the connection's output
    /// buffer.
    mutating func handleSendCompletion(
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
}
