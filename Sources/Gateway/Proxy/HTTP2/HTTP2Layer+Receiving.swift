import Glibc

/// Delivers a stream's input to the worker as an HTTP/1.1 message: the head, the body received so far, and the end of
/// the body.
extension HTTP2Layer where Base: ~Copyable {
    /// Returns the next completion for a stream in the ready queue, or nil if it has none.
    mutating func tell(_ channel: UnsafeMutablePointer<HTTP2Stream>) -> EngineCompletion? {
        if !channel.pointee.carrier.pointee.isServing { return tell(dialled: channel) }
        let slot = channel.pointee.slot
        if slot == .none {
            if channel.pointee.flags.contains(.lost) {
                release(channel)
                return nil
            }
            store.pointee.opening = channel
            return .opened(on: channel.pointee.carrier.pointee.slot)
        }
        if channel.pointee.flags.contains(.closed) {
            release(channel)
            return .closed(slot)
        }
        if channel.pointee.flags.contains(.lost) {
            if channel.pointee.flags.contains(.lossTold) { return nil }
            channel.pointee.flags.insert(.lossTold)
            return .reset(slot)
        }
        if channel.pointee.flags.contains(.sent) {
            channel.pointee.flags.remove(.sent)
            if channel.pointee.canReceive { store.pointee.enqueue(channel) }
            return .sent(slot)
        }
        return channel.pointee.canReceive ? deliver(channel) : nil
    }

    /// Assigns a slot to the stream that was just reported as `streamOpened`.
    mutating func adoptStream(as slot: ConnectionSlot) {
        guard let channel = store.pointee.opening else { return }
        store.pointee.opening = nil
        channel.pointee.slot = slot
        store.pointee.channels[Int(slot.index)] = channel
    }

    /// Resets the stream that was just reported as `streamOpened` with REFUSED_STREAM, because the worker has no
    /// capacity for it. The client may retry the request.
    mutating func refuseStream() {
        guard let channel = store.pointee.opening else { return }
        store.pointee.opening = nil
        reset(channel, .refusedStream)
        release(channel)
    }

    /// Frees a stream and returns its share of the connection window to the other streams.
    mutating func release(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        let carrier = channel.pointee.carrier
        let held = channel.pointee.taken + Int(channel.pointee.data.count)
        if held > 0 { HTTP2StreamLifecycle.useConnection(held, carrier) }
        store.pointee.remove(channel)
    }

    /// Sends RST_STREAM and stops all traffic on the stream, unless the stream is already closed.
    mutating func reset(_ channel: UnsafeMutablePointer<HTTP2Stream>, _ reason: HTTP2ErrorCode) {
        if channel.pointee.flags.contains(.gone) { return }
        store.pointee.leave(channel)
        // A backend stream gets its ID only with the request head, so the backend does not know this stream yet.
        if channel.pointee.id == 0 { return }
        HTTP2FrameWriter.write(
            .reset, on: channel.pointee.id, UInt64(reason.rawValue), bytes: 4, to: channel.pointee.carrier)
    }

    mutating func wantReceive(_ channel: UnsafeMutablePointer<HTTP2Stream>, limit: Int, more: Bool) {
        channel.pointee.flags.insert(.wantsReceive)
        if more { channel.pointee.flags.insert(.wantsMore) } else { channel.pointee.flags.remove(.wantsMore) }
        channel.pointee.receiveLimit = more ? Int(channel.pointee.unread.count) + limit : limit
        openWindow(channel)
        // Always queue a backend stream, because it may have an end of input or a failure to report even if it has no
        // data.
        if channel.pointee.canReceive || !channel.pointee.carrier.pointee.isServing { store.pointee.enqueue(channel) }
    }

    /// Credits the flow-control windows for the data delivered so far. The worker's request for more input shows that
    /// it has consumed that data.
    private mutating func openWindow(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        let count = channel.pointee.taken
        guard count > 0, channel.pointee.carrier.pointee.isSpeaking else { return }
        channel.pointee.taken = 0
        growWindow(channel, count)
        HTTP2StreamLifecycle.use(count, of: channel)
    }

    /// Doubles a client stream's window each time a full window has been consumed, so that round-trip time does not
    /// limit a large upload while the worker keeps up.
    private func growWindow(_ channel: UnsafeMutablePointer<HTTP2Stream>, _ count: Int) {
        let carrier = channel.pointee.carrier
        guard carrier.pointee.isServing, channel.pointee.window.size < HTTP2Stream.longestWindow,
            channel.pointee.data.isEmpty,
            channel.pointee.flags.isDisjoint(with: [.inputEnded, .gone])
        else { return }
        channel.pointee.used += Int32(truncatingIfNeeded: count)
        guard channel.pointee.used >= channel.pointee.window.size else { return }
        channel.pointee.used = 0
        let size = min(2 * channel.pointee.window.size, HTTP2Stream.longestWindow)
        HTTP2FrameWriter.open(by: channel.pointee.window.grow(to: size), channel.pointee.id, carrier)
    }

    mutating func deliver(_ channel: UnsafeMutablePointer<HTTP2Stream>) -> EngineCompletion? {
        channel.pointee.flags.remove(.wantsReceive)
        let start = store.pointee.plain + ScratchBuffer.headroom
        let limit = min(channel.pointee.receiveLimit, ScratchBuffer.capacity)
        var end = start
        if !channel.pointee.unread.isEmpty {
            let held = Int(channel.pointee.unread.count)
            move(held, of: &channel.pointee.unread, to: &end)
        }
        if !channel.pointee.text.isEmpty {
            let count = min(Int(channel.pointee.text.count), max(1, limit))
            move(count, of: &channel.pointee.text, to: &end)
        }
        if channel.pointee.text.isEmpty {
            moveData(channel, min(Int(channel.pointee.data.count), max(0, limit - (end - start))), to: &end)
            if channel.pointee.data.isEmpty { moveEnd(channel, to: &end) }
            HTTP2StreamLifecycle.openConnection(channel)
        }
        if end == start { return .receivedEnd(channel.pointee.slot) }
        return .received(channel.pointee.slot, UnsafeMutableRawBufferPointer(start: start, count: end - start))
    }

    private mutating func move(_ count: Int, of held: inout PooledBuffer, to end: inout UnsafeMutableRawPointer) {
        end.copyMemory(from: held.bytes.baseAddress!, byteCount: count)
        end += count
        store.pointee.pool.removeFirst(count, of: &held)
    }

    private mutating func moveData(
        _ channel: UnsafeMutablePointer<HTTP2Stream>, _ count: Int, to end: inout UnsafeMutableRawPointer
    ) {
        if count == 0 { return }
        channel.pointee.taken += count
        guard channel.pointee.form.isChunked else { return move(count, of: &channel.pointee.data, to: &end) }
        let room = UnsafeMutableRawBufferPointer(start: end, count: ChunkFraming.maximumSizeBytes)
        let start = ChunkFraming.writeSize(count, endingAt: room.count, of: room)
        memmove(end, end + start, room.count - start)
        end += room.count - start
        move(count, of: &channel.pointee.data, to: &end)
        append(ChunkFraming.dataEnd, to: &end)
    }

    private mutating func moveEnd(
        _ channel: UnsafeMutablePointer<HTTP2Stream>, to end: inout UnsafeMutableRawPointer
    ) {
        guard channel.pointee.flags.contains(.inputEnded), !channel.pointee.flags.contains(.endTold),
            channel.pointee.form.isChunked
                || channel.pointee.form.isTunnel && end == store.pointee.plain + ScratchBuffer.headroom
        else { return }
        channel.pointee.flags.insert(.endTold)
        guard channel.pointee.form.isChunked else { return }
        append(ChunkFraming.lastChunk, to: &end)
        let trailer = Int(channel.pointee.inputTrailer.count)
        if trailer > 0 { move(trailer, of: &channel.pointee.inputTrailer, to: &end) }
        append(ChunkFraming.dataEnd, to: &end)
    }

    private func append(_ text: StaticString, to end: inout UnsafeMutableRawPointer) {
        end.copyMemory(from: text.utf8Start, byteCount: text.utf8CodeUnitCount)
        end += text.utf8CodeUnitCount
    }
}
