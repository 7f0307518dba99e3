import CLinux
import Glibc
import Model

extension IOUringEngine {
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
    mutating func disarm(_ index: UInt32, _ channel: UnsafeMutablePointer<EngineSocketState>) {
        channel.pointee.flags.insert(.bulkMode)
        if channel.pointee.flags.contains(.disarming) { return }
        channel.pointee.flags.insert(.disarming)
        reserveEntries(1)
        cancel(.receive, index, channel)
    }

    /// Handles a completion of the multishot receive: the kernel has filled a provided buffer, or has ended the
    /// operation.
    @inline(__always)
    mutating func handleReceiveCompletion(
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
    mutating func performReceive(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<EngineSocketState>)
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
        let channel = channels + Int(slot.index)
        if bytes.isEmpty { return }
        guard channel.pointee.unread.isEmpty else { return prependToUnread(bytes, channel) }
        channel.pointee.unread = buffers.pool.acquire(copying: bytes)
    }

    /// Puts `bytes` back in front of other unread input. This only happens after a burst that exceeded the scratch
    /// buffer.
    private mutating func prependToUnread(
        _ bytes: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<EngineSocketState>
    ) {
        var combined = buffers.pool.acquire(copying: bytes)
        buffers.pool.append(channel.pointee.unread.bytes, to: &combined)
        buffers.pool.release(&channel.pointee.unread)
        channel.pointee.unread = combined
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
}
