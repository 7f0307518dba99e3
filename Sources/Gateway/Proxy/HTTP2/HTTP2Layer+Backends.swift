import Glibc
import Posix
import TLS

/// HTTP/2 connections to backends. Each connection has a slot, and so does each of its streams, which accepts one
/// HTTP/1.1 request and delivers the response.
extension HTTP2Layer where Base: ~Copyable {
    /// Sets up HTTP/2 on a backend connection whose connect has just started. `connected` is reported once the
    /// backend's SETTINGS have arrived.
    ///
    /// - Parameters:
    ///   - allowsHTTP1: True if the backend may select HTTP/1.1 through ALPN, which leaves an ordinary connection.
    ///   - maxHeadBytes: The size limit for response heads.
    mutating func carry(dialled slot: ConnectionSlot, isChoice: Bool, headBytes: Int) {
        let carrier = UnsafeMutablePointer<HTTP2Connection>.allocate(capacity: 1)
        carrier.initialize(to: HTTP2Connection(slot, isServing: false, headBytes: headBytes, store: store))
        carrier.pointee.phase = .greeting
        carrier.pointee.isChoice = isChoice
        insert(carrier)
    }

    /// Sends the connection preface once TCP and any TLS handshake are complete. If ALPN selected HTTP/1.1, it returns
    /// `connected` instead.
    mutating func greet(_ carrier: UnsafeMutablePointer<HTTP2Connection>) -> EngineCompletion? {
        let slot = carrier.pointee.slot
        if carrier.pointee.isChoice, base.applicationProtocol(slot) != .http2 {
            drop(carrier)
            return .connected(slot)
        }
        HTTP2BackendSession.begin(carrier)
        base.receive(slot, limit: ScratchBuffer.headCapacity)
        pump(carrier)
        return nil
    }

    func isCarrier(_ slot: ConnectionSlot) -> Bool { carrier(slot) != nil }

    /// Returns how many concurrent streams a backend connection may have, or 0 if it must not get new streams.
    func streamLimit(_ slot: ConnectionSlot) -> Int { carrier(slot).map(HTTP2BackendSession.streamLimit) ?? 0 }

    /// Creates a stream for one request on a backend connection.
    ///
    /// - Parameter reportsConnected: True if a `connected` completion should follow for the stream's slot.
    mutating func openStream(_ slot: ConnectionSlot, on connection: ConnectionSlot, isTold: Bool) {
        guard let carrier = carrier(connection) else { preconditionFailure("a stream needs an HTTP/2 connection") }
        let channel = store.pointee.insert(0, on: carrier)
        channel.pointee.slot = slot
        store.pointee.channels[Int(slot.index)] = channel
        guard isTold else { return }
        channel.pointee.flags.insert(.opened)
        store.pointee.enqueue(channel)
    }

    /// Finishes a backend stream whose response the worker has received completely. Returns false if the stream is
    /// still open, in which case `closed` follows later. The stream is not reset, because servers count resets against
    /// a client.
    mutating func endStream(_ slot: ConnectionSlot) -> Bool {
        guard let channel = stream(slot), !channel.pointee.flags.contains(.gone) else { return true }
        channel.pointee.flags.insert(.closing)
        return false
    }

    /// Sends a keepalive PING to the backend. Returns false, and sends nothing, if no HEADERS or DATA have arrived
    /// since the last PING, because gRPC servers close connections that ping more often.
    mutating func ping(_ slot: ConnectionSlot) -> Bool {
        guard let carrier = carrier(slot), carrier.pointee.isSpeaking, carrier.pointee.hasSpoken else { return false }
        carrier.pointee.hasSpoken = false
        HTTP2FrameWriter.write(.ping, bytes: 8, to: carrier)
        return true
    }

    func wasHeard(_ slot: ConnectionSlot) -> Bool {
        guard let carrier = carrier(slot) else { return false }
        defer { carrier.pointee.wasHeard = false }
        return carrier.pointee.wasHeard
    }

    /// Returns the next completion for a backend stream, or nil if there is none yet. Data that arrived before a
    /// failure is delivered first.
    mutating func tell(dialled channel: UnsafeMutablePointer<HTTP2Stream>) -> EngineCompletion? {
        let slot = channel.pointee.slot
        if channel.pointee.flags.contains(.closed) {
            release(channel)
            return .closed(slot)
        }
        if channel.pointee.flags.contains(.opened) {
            channel.pointee.flags.remove(.opened)
            return .connected(slot)
        }
        if channel.pointee.flags.contains(.sent) {
            channel.pointee.flags.remove(.sent)
            if channel.pointee.flags.contains(.wantsReceive) { store.pointee.enqueue(channel) }
            return .sent(slot)
        }
        if channel.pointee.canReceive { return deliver(channel) }
        guard channel.pointee.flags.contains(.wantsReceive) else { return nil }
        if channel.pointee.flags.contains(.lost), !channel.pointee.flags.contains(.unseen) {
            channel.pointee.flags.remove(.wantsReceive)
            return .receiveFailed(slot, code: ECONNRESET)
        }
        guard !channel.pointee.flags.isDisjoint(with: [.lost, .inputEnded]) else { return nil }
        channel.pointee.flags.remove(.wantsReceive)
        return .receivedEnd(slot)
    }

    /// Translates the HTTP/1.1 request head in `bytes` and sends it on a new stream ID.
    ///
    /// - Returns: The length of the HTTP/1.1 head, or nil if it cannot be translated.
    mutating func submitRequest(
        _ bytes: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<HTTP2Stream>
    ) -> Int? {
        let carrier = channel.pointee.carrier
        let isSecure = base.secured(carrier.pointee.slot) != nil
        guard let head = HTTP1ToHTTP2Request(bytes, isSecure: isSecure, into: &store.pointee.fields) else { return nil }
        channel.pointee.form.isHead = head.isHead
        channel.pointee.reply = head.body
        channel.pointee.requestStart = carrier.pointee.passedBytes + UInt64(carrier.pointee.output.count)
        store.pointee.open(channel, as: carrier.pointee.nextStream)
        carrier.pointee.nextStream += 2
        writeHead(on: channel)
        return head.byteCount
    }

    // MARK: Delivery tracking

    /// Returns how many sent bytes the backend has acknowledged. For a stream this is 0 if the request is known to be
    /// unprocessed, and otherwise `.max`, because TCP acknowledgements cannot be attributed to streams.
    func acknowledgedBytes(_ slot: ConnectionSlot) -> UInt64 {
        guard let channel = stream(slot) else { return base.acknowledgedBytes(slot) }
        return channel.pointee.flags.contains(.unseen) ? 0 : .max
    }

    @inline(__always)
    func wireBytes(_ slot: ConnectionSlot, of plain: UInt64) -> UInt64 {
        stream(slot) == nil ? base.wireBytes(slot, of: plain) : 0
    }
}
