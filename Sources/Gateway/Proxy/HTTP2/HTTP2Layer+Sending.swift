import Glibc

/// Translates the HTTP/1.1 messages that a worker writes to a stream into frames. The frames of all streams on a
/// connection are flushed together at the end of a turn, or earlier if they exceed `flushThreshold`.
extension HTTP2Layer where Base: ~Copyable {
    /// Output beyond this size is flushed at once instead of at the end of the turn.
    private static var longestWait: Int { 16 << 10 }

    mutating func send(_ bytes: UnsafeRawBufferPointer, on channel: UnsafeMutablePointer<HTTP2Stream>) -> SendOutcome
    {
        guard !channel.pointee.flags.contains(.gone), channel.pointee.carrier.pointee.isSpeaking else {
            // The stream is closed. If that cut its message short, the loss is also reported through a completion soon.
            return channel.pointee.flags.contains(.outputEnded) ? .done : .failed(code: EPIPE)
        }
        if channel.pointee.output.isEmpty { channel.pointee.sentInTurn = store.pointee.turn }
        guard take(bytes, channel) else { return .failed(code: EPROTO) }
        speak(on: channel)
        if !isHeldBack(channel) { return .done }
        channel.pointee.flags.insert(.awaitsSent)
        return .pending
    }

    /// Returns whether the worker must wait before it sends more. A small amount of output from the current turn counts
    /// as sent, but a large amount or a leftover from an earlier turn does not.
    func isHeldBack(_ channel: UnsafeMutablePointer<HTTP2Stream>) -> Bool {
        guard channel.pointee.outputCount > 0 else { return false }
        return channel.pointee.sentInTurn != store.pointee.turn || channel.pointee.outputCount > Self.longestWait
    }

    /// Parses the worker's HTTP/1.1 output into head, body data and trailers, and returns false if it is malformed. The
    /// last run of body data stays in the worker's buffer until `copyBorrowedOutput` is called.
    private mutating func take(
        _ bytes: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<HTTP2Stream>
    ) -> Bool {
        var position = 0
        while position < bytes.count {
            let rest = UnsafeRawBufferPointer(rebasing: bytes[position...])
            switch channel.pointee.reply {
            case .unbegun:
                guard let count = submitHead(rest, channel) else { return false }
                position += count
            case .counted(let remaining):
                let count = Int(min(remaining, UInt64(rest.count)))
                add(UnsafeRawBufferPointer(rebasing: rest[..<count]), channel)
                channel.pointee.reply = .counted(remaining - UInt64(count))
                if remaining == UInt64(count) { endOutput(channel) }
                position += count
            case .chunked:
                guard let chunk = GeneratedChunk(rest) else { return false }
                if chunk.isLast {
                    let trailer = UnsafeRawBufferPointer(rebasing: rest[chunk.content])
                    if !trailer.isEmpty { channel.pointee.outputTrailer = store.pointee.pool.hold(copyOf: trailer) }
                    endOutput(channel)
                } else {
                    add(UnsafeRawBufferPointer(rebasing: rest[chunk.content]), channel)
                }
                position += chunk.byteCount
            case .tunnel:
                add(rest, channel)
                position = bytes.count
            case .complete: position = bytes.count
            }
        }
        return true
    }

    private mutating func add(_ bytes: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<HTTP2Stream>) {
        keepRest(channel)
        channel.pointee.direct = bytes
    }

    private mutating func keepRest(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        if channel.pointee.direct.isEmpty { return }
        store.pointee.pool.append(channel.pointee.direct, to: &channel.pointee.output)
        channel.pointee.direct = .empty
    }

    private func endOutput(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        channel.pointee.reply = .complete
        channel.pointee.flags.insert(.outputEnded)
    }

    /// Translates the HTTP/1.1 head in `bytes` and sends it as a HEADERS frame.
    ///
    /// - Returns: The length of the HTTP/1.1 head, or nil if it cannot be translated.
    private mutating func submitHead(
        _ bytes: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<HTTP2Stream>
    ) -> Int? {
        if !channel.pointee.carrier.pointee.isServing { return submitRequest(bytes, channel) }
        let (form, key) = (channel.pointee.form, channel.pointee.key)
        guard let head = HTTP1ToHTTP2Response(bytes, to: form, key: key, into: &store.pointee.fields) else { return nil }
        if head.isInterim {
            HTTP2FrameWriter.writeHead(on: channel, isEnd: false)
        } else {
            channel.pointee.reply = head.body
            writeHead(on: channel)
        }
        return head.byteCount
    }

    /// Sends the store's `fields` as a request head or final response head, with END_STREAM if no body follows.
    func writeHead(on channel: UnsafeMutablePointer<HTTP2Stream>) {
        if case .complete = channel.pointee.reply {
            channel.pointee.flags.insert(.outputEnded)
            HTTP2FrameWriter.writeHead(on: channel, isEnd: true)
        } else {
            HTTP2FrameWriter.writeHead(on: channel, isEnd: false)
        }
    }

    /// Sends a stream's pending data at once unless other streams are already queued. Anything left over joins the
    /// connection's send queue.
    private mutating func speak(on channel: UnsafeMutablePointer<HTTP2Stream>) {
        let carrier = channel.pointee.carrier
        while channel.pointee.hasOutput, carrier.pointee.firstWaiting == nil,
            base.unsentBytes(carrier.pointee.slot) == 0
        {
            HTTP2FrameWriter.writeData(of: channel)
            guard carrier.pointee.output.count > Self.longestWait else { break }
            pump(carrier)
        }
        keepRest(channel)
        if channel.pointee.hasOutput { store.pointee.wait(channel) }
        store.pointee.markDirty(carrier)
    }

    // MARK: Connections

    /// Flushes all connections that are marked dirty. Returns false if there were none.
    mutating func flush() -> Bool {
        var hasSent = false
        while let carrier = store.pointee.popDirty() {
            hasSent = true
            pump(carrier)
        }
        return hasSent
    }

    /// Sends as many frames as the socket accepts now. The next `sent` completion resumes sending.
    mutating func pump(_ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        let slot = carrier.pointee.slot
        while carrier.pointee.isSpeaking, base.unsentBytes(slot) == 0 {
            HTTP2FrameWriter.writeWaiting(carrier)
            if carrier.pointee.output.isEmpty { break }
            let outcome = base.send(slot, carrier.pointee.output.bytes)
            carrier.pointee.passedBytes += UInt64(carrier.pointee.output.count)
            carrier.pointee.repliesHeld = 0
            store.pointee.pool.giveBack(&carrier.pointee.output)
            if case .failed = outcome {
                lose(carrier)
                return store.pointee.finish(carrier)
            }
        }
        guard carrier.pointee.isSpeaking else { return }
        if let fault = carrier.pointee.fault { return fail(carrier, fault) }
        guard carrier.pointee.output.isEmpty else { return }
        if carrier.pointee.isHeldUp {
            carrier.pointee.isHeldUp = false
            base.receive(slot, limit: ScratchBuffer.capacity)
        }
        if carrier.pointee.isEnding, carrier.pointee.openStreams == 0 { store.pointee.finish(carrier) }
    }

    /// Starts a graceful shutdown that loses no request in flight (RFC 9113 section 6.8). It sends a GOAWAY with the
    /// highest possible stream ID and a PING. Once the PING is acknowledged, a second GOAWAY names the last accepted
    /// stream.
    mutating func windDown(_ slot: ConnectionSlot) {
        guard let carrier = carrier(slot), carrier.pointee.isSpeaking, carrier.pointee.phase == .open else { return }
        carrier.pointee.phase = .warned
        HTTP2FrameWriter.sayFarewell(.max, .none, to: carrier)
        HTTP2FrameWriter.write(.ping, bytes: 8, to: carrier)
    }

    // MARK: Closing streams

    mutating func finishSending(on channel: UnsafeMutablePointer<HTTP2Stream>) {
        if channel.pointee.flags.contains(.gone) { return }
        if case .unbegun = channel.pointee.reply { return }
        endOutput(channel)
        speak(on: channel)
    }

    /// Closes a stream that the worker has finished with, once its remaining output has been sent.
    mutating func closeWhenSent(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        if case .tunnel = channel.pointee.reply { finishSending(on: channel) }
        channel.pointee.flags.insert(.closing)
        if case .unbegun = channel.pointee.reply { return close(channel) }
        if channel.pointee.flags.contains(.gone) { return close(channel) }
        if channel.pointee.flags.contains(.endSent) {
            // The worker no longer reads from the stream, so tell the peer to stop sending.
            reset(channel, .none)
            return close(channel)
        }
        // A truncated response ends with RST_STREAM once its data has been sent, so that the client sees that it is
        // incomplete.
        if !channel.pointee.hasOutput { HTTP2StreamLifecycle.sentAll(of: channel) }
    }

    mutating func close(_ channel: UnsafeMutablePointer<HTTP2Stream>) {
        reset(channel, channel.pointee.carrier.pointee.isServing ? .internalError : .cancel)
        channel.pointee.flags.insert([.closing, .closed])
        store.pointee.enqueue(channel)
    }
}
