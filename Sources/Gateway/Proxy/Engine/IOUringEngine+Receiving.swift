import CLinux
import Glibc

extension IOUringEngine {
    /// The amount of unrequested input, typically pipelined requests, that is buffered before the multishot receive is
    /// canceled.
    private static var unwantedBytes: Int { 16 << 10 }
    /// A socket that delivers this many bytes at once switches from provided buffers to large direct reads.
    private static var bulk: Int { ScratchBuffer.unreadCapacity }

    @inline(__always)
    package mutating func receive(_ slot: ConnectionSlot, limit: Int) { wantReceive(slot, limit, []) }

    package mutating func receiveMore(_ slot: ConnectionSlot) {
        wantReceive(slot, channels[Int(slot.index)].roomForMore, .wantsMore)
    }

    private mutating func wantReceive(_ slot: ConnectionSlot, _ limit: Int, _ more: SocketChannel.Flags) {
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
    package mutating func watch(_ slot: ConnectionSlot) {
        let channel = channels + Int(slot.index)
        let flags = channel.pointee.flags
        guard flags.contains(.open), flags.isDisjoint(with: [.wantsReceive, .endReported]), !flags.isLeaving else {
            return
        }
        channel.pointee.flags.insert(.watched)
        if flags.contains(.ended) {
            enqueue(slot.index, channel)
        } else if !flags.contains(.armed) {
            pollEnd(slot.index, channel)
        }
    }

    /// Starts a multishot receive, or polls for readability if the socket is to be read directly.
    private mutating func arm(_ index: UInt32, _ channel: UnsafeMutablePointer<SocketChannel>) {
        let flags = channel.pointee.flags
        if !flags.isDisjoint(with: [.armed, .disarming, .pollsInput]) { return }
        let isMessage = channel.pointee.receiveLimit <= IOUringEngine.bulk
        if flags.contains(.bulky) || !isMessage || buffers.pool.isShort { return pollInput(index, channel) }
        channel.pointee.flags.insert(.armed)
        reserve(1)
        clinux_ring_receive(ring, channel.pointee.descriptor, tag(.receive, index, channel))
    }

    /// Cancels the multishot receive and switches the socket to direct reads.
    mutating func disarm(_ index: UInt32, _ channel: UnsafeMutablePointer<SocketChannel>) {
        channel.pointee.flags.insert(.bulky)
        if channel.pointee.flags.contains(.disarming) { return }
        channel.pointee.flags.insert(.disarming)
        reserve(1)
        cancel(.receive, index, channel)
    }

    /// Handles a completion of the multishot receive: the kernel has filled a provided buffer, or has ended the
    /// operation.
    @inline(__always)
    mutating func received(
        _ entry: clinux_completion, _ tag: IOUringTag, _ channel: UnsafeMutablePointer<SocketChannel>
    ) -> EngineCompletion? {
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
        guard entry.result > 0, hasBuffer else { return receiveEnded(-entry.result, tag.index, channel) }
        let slot = ConnectionSlot(tag.index)
        if channel.pointee.flags.contains(.resumed) {
            channel.pointee.mute()
            enqueue(tag.index, channel)
        }
        guard channel.pointee.takesNewBytes else {
            hold(entry, channel)
            if !channel.pointee.flags.contains(.armed) {
                watchOn(tag.index, channel)
            } else if channel.pointee.unread.count > IOUringEngine.unwantedBytes {
                disarm(tag.index, channel)
            }
            return nil
        }
        let held = Int(channel.pointee.unread.count)
        precondition(held <= ScratchBuffer.unreadCapacity, "unread bytes are delivered before new ones are taken")
        let start = buffers.data - held
        _ = buffers.takeUnread(channel, to: start)
        var total = held + empty(entry, into: start + held)
        let limit = min(Int(channel.pointee.receiveLimit), ScratchBuffer.capacity - Int(ring.pointee.buffer_size))
        while total - held < limit, let following = takeFollowing(tag, channel) {
            total += empty(following, into: start + total)
        }
        if total - held >= IOUringEngine.bulk, channel.pointee.flags.contains(.armed) { disarm(tag.index, channel) }
        channel.pointee.flags.remove(.wantsReceive)
        return .received(slot, UnsafeMutableRawBufferPointer(start: start, count: total))
    }

    @inline(__always)
    private func empty(_ entry: clinux_completion, into target: UnsafeMutableRawPointer) -> Int {
        var entry = entry
        target.copyMemory(from: clinux_ring_received(ring, &entry), byteCount: Int(entry.result))
        clinux_ring_release(ring, &entry)
        return Int(entry.result)
    }

    private mutating func hold(_ entry: clinux_completion, _ channel: UnsafeMutablePointer<SocketChannel>) {
        var entry = entry
        let bytes = UnsafeRawBufferPointer(start: clinux_ring_received(ring, &entry), count: Int(entry.result))
        buffers.pool.append(bytes, to: &channel.pointee.unread)
        clinux_ring_release(ring, &entry)
    }

    /// Handles a receive that yielded no data because of EOF (`code` 0), an error, or merely the end of the multishot
    /// operation.
    private mutating func receiveEnded(
        _ code: Int32, _ index: UInt32, _ channel: UnsafeMutablePointer<SocketChannel>
    ) -> EngineCompletion? {
        let slot = ConnectionSlot(index)
        if code == 0, channel.pointee.flags.contains(.resumed) {
            channel.pointee.mute()
            enqueue(index, channel)
            return nil
        }
        let isWanted = channel.pointee.flags.contains(.wantsReceive)
        switch code {
        case 0:
            // The EOF is not lost: the next receive on the socket reports it again.
            guard channel.pointee.takesNewBytes else { return ended(slot, channel) }
            channel.pointee.flags.remove(.wantsReceive)
            channel.pointee.flags.insert(.endReported)
            return .receivedEnd(slot)
        case ENOBUFS, ECANCELED, EINTR, EAGAIN:
            // ENOBUFS means that the socket has data but the provided buffers ran out, so read it directly.
            if code == ENOBUFS { channel.pointee.flags.insert(.readable) }
            if isWanted { enqueue(index, channel) } else { watchOn(index, channel) }
            return nil
        default:
            channel.pointee.receiveError = code
            if isWanted {
                enqueue(index, channel)
                return nil
            }
            if channel.pointee.flags.contains(.errorReported) { return nil }
            channel.pointee.flags.insert(.errorReported)
            return .reset(slot)
        }
    }

    /// Starts polling for the peer's FIN if the slot is watched, because the multishot receive that would have reported
    /// it has ended.
    private mutating func watchOn(_ index: UInt32, _ channel: UnsafeMutablePointer<SocketChannel>) {
        if channel.pointee.flags.contains(.watched), !channel.pointee.flags.isLeaving { pollEnd(index, channel) }
    }

    /// Completes a pending receive from the unread bytes or the socket. If neither has input, asks the kernel for a
    /// notification.
    mutating func fill(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<SocketChannel>) -> EngineCompletion? {
        if channel.pointee.flags.contains(.resumed) {
            let isNews = channel.pointee.flags.contains(.readable) || channel.pointee.receiveError != 0
            if isNews || !channel.pointee.unread.isEmpty { return spokeFirst(slot, channel) }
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
        return receiveNow(slot, channel)
    }

    /// Handles a reused connection that appears readable before its first send. Reports `reuseFailed` if there really
    /// is input, since the readiness event may be stale.
    private mutating func spokeFirst(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<SocketChannel>) -> EngineCompletion? {
        guard channel.pointee.receiveError != 0 || channel.pointee.hasInput() else {
            channel.pointee.flags.remove(.readable)
            arm(slot.index, channel)
            return nil
        }
        channel.pointee.mute()
        channel.pointee.flags.remove(.muteUntold)
        return .notResumed(slot)
    }

    /// Delivers as many unread bytes as fit into the scratch buffer. The next receive delivers the remainder.
    private mutating func deliverUnread(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<SocketChannel>) -> EngineCompletion {
        let bytes = UnsafeRawBufferPointer(rebasing: channel.pointee.unread.bytes.prefix(ScratchBuffer.capacity))
        buffers.data.copyMemory(from: bytes.baseAddress!, byteCount: bytes.count)
        if bytes.count == channel.pointee.unread.count {
            buffers.pool.giveBack(&channel.pointee.unread)
        } else {
            channel.pointee.unread.removeFirst(bytes.count)
        }
        channel.pointee.flags.remove(.wantsReceive)
        return .received(slot, UnsafeMutableRawBufferPointer(start: buffers.data, count: bytes.count))
    }

    private mutating func receiveNow(_ slot: ConnectionSlot, _ channel: UnsafeMutablePointer<SocketChannel>) -> EngineCompletion? {
        var limit = Int(channel.pointee.receiveLimit)
        if buffers.pool.isShort { limit = min(limit, ScratchBuffer.headCapacity) }
        let count = clinux_receive(channel.pointee.descriptor, buffers.data, limit)
        if count > 0 {
            budget.take(bytes: count)
            if count < limit {
                channel.pointee.flags.remove(.readable)
                if limit <= IOUringEngine.bulk { channel.pointee.flags.remove(.bulky) }
            }
            let held = Int(channel.pointee.unread.count)
            let start = buffers.data - held
            _ = buffers.takeUnread(channel, to: start)
            channel.pointee.flags.remove(.wantsReceive)
            return .received(slot, UnsafeMutableRawBufferPointer(start: start, count: held + count))
        }
        channel.pointee.flags.remove(.readable)
        return receiveEnded(count == 0 ? 0 : errno, slot.index, channel)
    }

    package mutating func unread(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) {
        let channel = channels + Int(slot.index)
        if bytes.isEmpty { return }
        guard channel.pointee.unread.isEmpty else { return unreadInFront(bytes, channel) }
        channel.pointee.unread = buffers.pool.hold(copyOf: bytes)
    }

    /// Puts `bytes` back in front of other unread input. This only happens after a burst that exceeded the scratch
    /// buffer.
    private mutating func unreadInFront(_ bytes: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<SocketChannel>) {
        var all = buffers.pool.hold(copyOf: bytes)
        buffers.pool.append(channel.pointee.unread.bytes, to: &all)
        buffers.pool.giveBack(&channel.pointee.unread)
        channel.pointee.unread = all
    }

    @inline(__always)
    package func mayHaveInput(_ slot: ConnectionSlot) -> Bool {
        channels[Int(slot.index)].flags.contains(.readable) || !channels[Int(slot.index)].unread.isEmpty
    }

    @inline(__always)
    package mutating func resume(_ slot: ConnectionSlot) {
        let channel = channels + Int(slot.index)
        channel.pointee.flags.insert(.resumed)
    }

    package func isMute(_ slot: ConnectionSlot) -> Bool { channels[Int(slot.index)].flags.contains(.mute) }
}
