import CLinux
import Glibc
import Posix

extension EpollEngine {
    package mutating func send(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) -> SendOutcome {
        let channel = channels + Int(slot.index)
        // A slot may have only one send per batch: if the first were short, a second one would overtake its remainder.
        if channel.pointee.batch == batch.number {
            if batch.extend(bytes, channel) { return .done }
            sendBatch()
        }
        if channel.pointee.flags.contains(.mute) { return .done }
        if let outcome = buffers.queue(bytes, channel) { return outcome }
        if bytes.count <= SendBatch.longest {
            if !batch.hasRoom { sendBatch() }
            batch.add(bytes, slot.index, channel)
            return .done
        }
        if channel.pointee.flags.contains(.resumed) {
            channel.pointee.flags.remove(.resumed)
            if channel.pointee.hasInput() {
                channel.pointee.mute()
                enqueue(slot.index, channel)
                return .done
            }
        }
        let sent = write(bytes, to: channel.pointee.descriptor, endFollows: false)
        if sent == bytes.count { return .done }
        if sent < 0 && sent != -Int(EAGAIN) { return .failed(code: Int32(-sent)) }
        channel.pointee.flags.remove(.writable)
        channel.pointee.outbox = buffers.keep(UnsafeRawBufferPointer(rebasing: bytes[max(sent, 0)...]))
        return .pending
    }

    mutating func sendBatch() {
        if batch.count == 0 { return }
        if batch.resumed > 0 { batch.muteSpeakers(channels) }
        let together = batch.count < EpollEngine.fewSends ? nil : sendTogether()
        var place = 0
        for position in 0..<batch.count {
            let entry = batch[position]
            let channel = channels + Int(entry.index)
            if channel.pointee.flags.contains(.mute) {
                enqueue(entry.index, channel)
                continue
            }
            let closes = channel.pointee.flags.contains(.closesWhenSent)
            if let together, !closes {
                wasSent(entry.bytes, Int(together[place]), ConnectionSlot(entry.index), channel)
                place += 1
            } else {
                let sent = write(entry.bytes, to: channel.pointee.descriptor, endFollows: closes)
                wasSent(entry.bytes, sent, ConnectionSlot(entry.index), channel)
            }
        }
        batch.reset()
    }

    /// Submits the batch with a single io_submit(2). Sends that close their connection are left out, because they need
    /// MSG_MORE, which only send(2) can pass.
    ///
    /// - Returns: The result of each submitted send, in order, or nil if io_submit is unavailable.
    private func sendTogether() -> UnsafePointer<Int32>? {
        guard let sends else { return nil }
        for position in 0..<batch.count {
            let entry = batch[position]
            let channel = channels + Int(entry.index)
            if !channel.pointee.flags.isDisjoint(with: [.closesWhenSent, .mute]) { continue }
            clinux_sends_add(sends, channel.pointee.descriptor, entry.bytes.baseAddress!, entry.bytes.count)
        }
        return clinux_sends_carry_out(sends)
    }

    /// Handles the result of one batched send: buffers what the kernel did not accept, records an error, or closes the
    /// socket if that was requested.
    @inline(__always)
    private mutating func wasSent(
        _ bytes: UnsafeRawBufferPointer, _ sent: Int, _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<SocketChannel>
    ) {
        let closes = channel.pointee.flags.contains(.closesWhenSent)
        if sent == bytes.count {
            if closes { release(slot, channel) }
        } else if sent >= 0 || sent == -Int(EAGAIN) {
            channel.pointee.flags.remove(.writable)
            channel.pointee.outbox = buffers.pool.hold(copyOf: UnsafeRawBufferPointer(rebasing: bytes[max(sent, 0)...]))
        } else if closes {
            release(slot, channel)
        } else {
            channel.pointee.sendError = Int32(-sent)
            enqueue(slot.index, channel)
        }
    }

    /// Returns the number of bytes that the kernel accepted, or a negated errno.
    @inline(__always)
    private func write(_ bytes: UnsafeRawBufferPointer, to descriptor: Int32, endFollows: Bool) -> Int {
        while true {
            let sent = clinux_send(descriptor, bytes.baseAddress!, bytes.count, endFollows)
            if sent >= 0 { return sent }
            if errno != EINTR { return -Int(errno) }
        }
    }

    /// Sends the output that was waiting for the socket to become writable.
    mutating func flush(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<SocketChannel>) -> EngineCompletion? {
        let bytes = channel.pointee.outbox.bytes
        let sent = write(bytes, to: channel.pointee.descriptor, endFollows: false)
        guard sent >= 0 || sent == -Int(EAGAIN) else { return flushFailed(slot, channel, code: Int32(-sent)) }
        if sent < bytes.count { channel.pointee.flags.remove(.writable) }
        let isDone = !buffers.advance(channel, by: max(sent, 0))
        if isDone && channel.pointee.flags.contains(.closesWhenSent) {
            release(slot, channel)
            return nil
        }
        if channel.pointee.hasWork { enqueue(slot.index, channel) }
        if !isDone { return nil }
        if channel.pointee.flags.contains(.finishing) { shutdown(channel.pointee.descriptor, Int32(SHUT_WR)) }
        return .sent(slot)
    }

    private mutating func flushFailed(
        _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<SocketChannel>, code: Int32
    ) -> EngineCompletion? {
        if channel.pointee.flags.contains(.closesWhenSent) {
            release(slot, channel)
            return nil
        }
        buffers.pool.giveBack(&channel.pointee.outbox)
        buffers.pool.giveBack(&channel.pointee.backlog)
        if channel.pointee.hasWork { enqueue(slot.index, channel) }
        return .sendFailed(slot, code: code)
    }

    @inline(__always)
    package mutating func settle(_ slot: ConnectionSlot) {
        if channels[Int(slot.index)].batch == batch.number { sendBatch() }
    }

    @inline(__always)
    package func unsentBytes(_ slot: ConnectionSlot) -> Int { channels[Int(slot.index)].unsentBytes }

    @inline(__always)
    package func hasRoomToSend(_ slot: ConnectionSlot) -> Bool { channels[Int(slot.index)].backlog.isEmpty }

    package mutating func finishSending(_ slot: ConnectionSlot) {
        settle(slot)
        let channel = channels + Int(slot.index)
        channel.pointee.finishSending()
    }

    package mutating func close(_ slot: ConnectionSlot, _ manner: CloseMode) {
        let channel = channels + Int(slot.index)
        precondition(channel.pointee.flags.contains(.open), "the slot is not open")
        channel.pointee.flags.remove(.closesWhenSent)
        settle(slot)
        channel.pointee.prepareToClose(manner)
        release(slot, channel)
    }

    package mutating func closeWhenSent(_ slot: ConnectionSlot) {
        let channel = channels + Int(slot.index)
        precondition(channel.pointee.flags.contains(.open), "the slot is not open")
        if channel.pointee.batch == batch.number || unsentBytes(slot) > 0 {
            channel.pointee.flags.insert(.closesWhenSent)
        } else {
            release(slot, channel)
        }
    }

    private mutating func release(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<SocketChannel>) {
        if channel.pointee.splice != 0 { splices.end(Int(channel.pointee.splice), channels) }
        channel.pointee.prepareToClose(.orderly)
        _ = Glibc.close(channel.pointee.descriptor)
        channel.pointee.generation &+= 1
        channel.pointee.sendError = 0
        buffers.giveBackAll(channel)
        channel.pointee.flags = channel.pointee.flags.contains(.queued) ? [.closing, .queued] : .closing
        enqueue(slot.index, channel)
    }
}
