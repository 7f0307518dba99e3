import Glibc

/// What a worker says on a stream: an answer as HTTP/1.1 has it, which becomes frames. Those of all streams of a connection leave
/// together at the end of a turn, or as soon as there is much.
extension StreamEngine where Base: ~Copyable {
    /// Data that does not wait for the end of the turn.
    private static var longestWait: Int { 16 << 10 }

    mutating func send(_ bytes: UnsafeRawBufferPointer, on channel: UnsafeMutablePointer<StreamChannel>) -> SendOutcome
    {
        guard !channel.pointee.flags.contains(.gone), channel.pointee.carrier.pointee.isSpeaking else {
            // Whoever has gone is told as lost soon.
            return channel.pointee.flags.contains(.outputEnded) ? .done : .failed(code: EPIPE)
        }
        if channel.pointee.output.isEmpty { channel.pointee.sentInTurn = store.pointee.turn }
        guard take(bytes, channel) else { return .failed(code: EPROTO) }
        speak(on: channel)
        if !isHeldBack(channel) { return .done }
        channel.pointee.flags.insert(.awaitsSent)
        return .pending
    }

    /// Data of this turn is as good as sent; what is left of an earlier one, or of much, waits for the peer.
    func isHeldBack(_ channel: UnsafeMutablePointer<StreamChannel>) -> Bool {
        guard channel.pointee.outputCount > 0 else { return false }
        return channel.pointee.sentInTurn != store.pointee.turn || channel.pointee.outputCount > Self.longestWait
    }

    /// Takes the answer apart. The last piece of a body stays where it is until `keepRest`.
    private mutating func take(
        _ bytes: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<StreamChannel>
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
                guard let chunk = OwnChunk(rest) else { return false }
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

    private mutating func add(_ bytes: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<StreamChannel>) {
        keepRest(channel)
        channel.pointee.direct = bytes
    }

    /// Copies what was not sent from where the worker has it.
    private mutating func keepRest(_ channel: UnsafeMutablePointer<StreamChannel>) {
        if channel.pointee.direct.isEmpty { return }
        store.pointee.pool.append(channel.pointee.direct, to: &channel.pointee.output)
        channel.pointee.direct = .empty
    }

    private func endOutput(_ channel: UnsafeMutablePointer<StreamChannel>) {
        channel.pointee.reply = .complete
        channel.pointee.flags.insert(.outputEnded)
    }

    /// - Returns: how many bytes the head had; nil if it can not be sent.
    private mutating func submitHead(
        _ bytes: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<StreamChannel>
    ) -> Int? {
        if !channel.pointee.carrier.pointee.isServing { return submitRequest(bytes, channel) }
        let (form, key) = (channel.pointee.form, channel.pointee.key)
        guard let head = ReplyHead(bytes, to: form, key: key, into: &store.pointee.fields) else { return nil }
        if head.isInterim {
            FrameWriter.writeHead(on: channel, isEnd: false)
        } else {
            channel.pointee.reply = head.body
            writeHead(on: channel)
        }
        return head.byteCount
    }

    /// Writes the fields of the thread as a final head, which ends the stream where no body follows.
    func writeHead(on channel: UnsafeMutablePointer<StreamChannel>) {
        if case .complete = channel.pointee.reply {
            channel.pointee.flags.insert(.outputEnded)
            FrameWriter.writeHead(on: channel, isEnd: true)
        } else {
            FrameWriter.writeHead(on: channel, isEnd: false)
        }
    }

    /// Sends what a stream has to say, unless others wait already; the rest waits with them.
    private mutating func speak(on channel: UnsafeMutablePointer<StreamChannel>) {
        let carrier = channel.pointee.carrier
        while channel.pointee.hasOutput, carrier.pointee.firstWaiting == nil,
            base.unsentBytes(carrier.pointee.slot) == 0
        {
            FrameWriter.writeData(of: channel)
            guard carrier.pointee.output.count > Self.longestWait else { break }
            pump(carrier)
        }
        keepRest(channel)
        if channel.pointee.hasOutput { store.pointee.wait(channel) }
        store.pointee.markDirty(carrier)
    }

    // Connections.

    /// Sends what the connections with news have to say. False when there were none.
    mutating func flush() -> Bool {
        var hasSent = false
        while let carrier = store.pointee.popDirty() {
            hasSent = true
            pump(carrier)
        }
        return hasSent
    }

    /// Sends as many frames as the connection takes now; `sent` says when it takes more.
    mutating func pump(_ carrier: UnsafeMutablePointer<Carrier>) {
        let slot = carrier.pointee.slot
        while carrier.pointee.isSpeaking, base.unsentBytes(slot) == 0 {
            FrameWriter.writeWaiting(carrier)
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
            base.receive(slot, limit: Scratch.capacity)
        }
        if carrier.pointee.isEnding, carrier.pointee.openStreams == 0 { store.pointee.finish(carrier) }
    }

    /// Has the client begin nothing new on the connection, and lose nothing that it has begun (RFC 9113 section 6.8): it hears
    /// first that an end comes, and which request was the last one when it has heard that.
    mutating func windDown(_ slot: Slot) {
        guard let carrier = carrier(slot), carrier.pointee.isSpeaking, carrier.pointee.phase == .open else { return }
        carrier.pointee.phase = .warned
        FrameWriter.sayFarewell(.max, .none, to: carrier)
        FrameWriter.write(.ping, bytes: 8, to: carrier)
    }

    // Ends of streams.

    mutating func finishSending(on channel: UnsafeMutablePointer<StreamChannel>) {
        if channel.pointee.flags.contains(.gone) { return }
        if case .unbegun = channel.pointee.reply { return }
        endOutput(channel)
        speak(on: channel)
    }

    /// The worker is done with a stream, whose last bytes may still have to be sent.
    mutating func closeWhenSent(_ channel: UnsafeMutablePointer<StreamChannel>) {
        if case .tunnel = channel.pointee.reply { finishSending(on: channel) }
        channel.pointee.flags.insert(.closing)
        if case .unbegun = channel.pointee.reply { return close(channel) }
        if channel.pointee.flags.contains(.gone) { return close(channel) }
        if channel.pointee.flags.contains(.endSent) {
            // Nobody listens to the other side any more.
            reset(channel, .none)
            return close(channel)
        }
        // An answer that was cut short ends when its bytes are sent, in a way that shows it.
        if !channel.pointee.hasOutput { StreamEnds.sentAll(of: channel) }
    }

    mutating func close(_ channel: UnsafeMutablePointer<StreamChannel>) {
        reset(channel, channel.pointee.carrier.pointee.isServing ? .internalError : .cancel)
        channel.pointee.flags.insert([.closing, .closed])
        store.pointee.enqueue(channel)
    }
}
