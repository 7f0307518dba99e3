import CLinux
import Glibc
import Posix
import VirtualIP

extension IOUringEngine {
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
    static var maxEntriesPerClose: UInt32 { 5 }

    /// Cancels all in-flight operations of a socket that is about to be closed. Each one is canceled by its tag, which
    /// the kernel finds directly; canceling by descriptor would scan all operations of the ring.
    @inline(__always)
    func cancelAll(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        let flags = channel.pointee.flags
        if flags.contains(.armed) && !flags.contains(.disarming) { cancel(.receive, index, channel) }
        if flags.contains(.pollsInput) { cancel(.pollInput, index, channel) }
        if flags.contains(.pollsOutput) { cancel(.pollOutput, index, channel) }
        if flags.contains(.pollsPeerClose) { cancel(.pollPeerClose, index, channel) }
        if flags.contains(.sending) { cancel(.send, index, channel) }
    }

    @inline(__always)
    func cancel(_ operation: IOUringTag.Operation, _ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>)
    {
        clinux_ring_cancel(ring, tag(operation, index, channel), IOUringTag.none.raw)
    }

    /// Frees the slot and reports `closed`, once no send is in flight and the kernel no longer reads the slot's
    /// buffers.
    mutating func finishClosing(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>)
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

    package func unsplicedBytes(_ source: ConnectionSlot) -> UInt64 {
        splices.remaining(from: source.index, channels)
    }

    package func isSpliceBlockedOnTarget(_ source: ConnectionSlot) -> Bool {
        splices.isBlockedOnTarget(channels[Int(source.index)])
    }

    mutating func advanceSplice(_ id: Int) -> IOCompletion? {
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

    mutating func pollInput(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        if channel.pointee.flags.contains(.pollsInput) { return }
        channel.pointee.flags.insert(.pollsInput)
        reserveEntries(1)
        let events = EPOLLIN.rawValue | EPOLLRDHUP.rawValue
        clinux_ring_poll(ring, channel.pointee.descriptor, events, tag(.pollInput, index, channel))
    }

    /// Polls for the peer's FIN (EPOLLRDHUP), regardless of any unread data that precedes it.
    mutating func pollPeerClose(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        if channel.pointee.flags.contains(.pollsPeerClose) { return }
        channel.pointee.flags.insert(.pollsPeerClose)
        reserveEntries(1)
        clinux_ring_poll(ring, channel.pointee.descriptor, EPOLLRDHUP.rawValue, tag(.pollPeerClose, index, channel))
    }

    /// Handles the completion of `pollPeerClose`. If a receive is pending by now, that receive reports the EOF or the
    /// error instead.
    mutating func handlePeerClosePoll(
        _ events: Int32, _ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>
    ) -> IOCompletion? {
        channel.pointee.flags.remove(.pollsPeerClose)
        if channel.pointee.flags.contains(.detaching) { enqueue(slot.index, channel) }
        guard events > 0 else { return nil }
        if UInt32(events) & EPOLLERR.rawValue != 0 { channel.pointee.flags.insert(.errored) }
        return handlePeerClose(slot, channel)
    }

    /// Records that the peer has closed its side, and reports it immediately unless a receive is pending.
    func handlePeerClose(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>) -> IOCompletion? {
        channel.pointee.flags.insert(.peerClosed)
        if channel.pointee.hasUnreportedReset {
            channel.pointee.flags.formUnion([.errorReported, .peerCloseReported])
            return .reset(slot)
        }
        guard channel.pointee.hasUnreportedPeerClose else { return nil }
        channel.pointee.flags.insert(.peerCloseReported)
        return .peerClosed(slot)
    }

    mutating func pollOutput(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        if channel.pointee.flags.contains(.pollsOutput) { return }
        channel.pointee.flags.insert(.pollsOutput)
        reserveEntries(1)
        clinux_ring_poll(ring, channel.pointee.descriptor, EPOLLOUT.rawValue, tag(.pollOutput, index, channel))
    }
}
