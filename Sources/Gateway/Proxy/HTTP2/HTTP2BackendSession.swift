import Posix

/// The HTTP/2 logic that is specific to backend connections, where the gateway is the client and streams deliver
/// responses.
enum HTTP2BackendSession {
    /// The receive window of each backend stream. It bounds how much of a response is buffered for a slow client.
    static let streamWindow: Int32 = 128 << 10
    /// The limit for concurrent streams on one backend connection, even if the backend allows more.
    static let maximumStreams = 256
    /// The connection window covers the windows of all streams, so that slow clients never block the others.
    private static let connectionWindow = streamWindow * Int32(maximumStreams)
    /// A backend connection with this much unsent output gets no new streams.
    private static let longestBacklog = 256 << 10

    /// Sends the client connection preface, the gateway's SETTINGS and the initial WINDOW_UPDATE.
    static func begin(_ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        carrier.pointee.isSpeaking = true
        let preface = ConnectionPreface.text
        let bytes = UnsafeRawBufferPointer(start: preface.utf8Start, count: preface.utf8CodeUnitCount)
        carrier.pointee.store.pointee.pool.append(bytes, to: &carrier.pointee.output)
        // The settings are ENABLE_PUSH (2), INITIAL_WINDOW_SIZE (4) and MAX_HEADER_LIST_SIZE (6).
        HTTP2FrameWriter.write([2: 0, 4: Int(streamWindow), 6: carrier.pointee.headBytes], to: carrier)
        HTTP2FrameWriter.open(by: carrier.pointee.window.grow(to: connectionWindow), 0, carrier)
    }

    /// Returns how many concurrent streams the connection may have, or 0 if it must not get new streams.
    static func streamLimit(_ carrier: UnsafeMutablePointer<HTTP2Connection>) -> Int {
        guard carrier.pointee.phase == .open, carrier.pointee.isSpeaking, carrier.pointee.nextStream < Int32.max - 1024,
            carrier.pointee.output.count < longestBacklog
        else { return 0 }
        return Int(min(carrier.pointee.streamLimit, UInt32(maximumStreams)))
    }

    @inline(__always)
    static func take(
        _ field: HTTP2Field, _ channel: UnsafeMutablePointer<HTTP2Stream>, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) {
        let store = carrier.pointee.store
        if channel.pointee.answer.isBegun {
            // Buffer just over the limit of an oversized trailer section, so that the HTTP/1.1 parser rejects it.
            let room = TrailerSection.maximumBytes + 1 - Int(channel.pointee.inputTrailer.count)
            guard room > 0 else { return }
            var part = field
            part.name = UnsafeRawBufferPointer(rebasing: field.name.prefix(room))
            part.value = UnsafeRawBufferPointer(rebasing: field.value.prefix(room - part.name.count))
            return store.pointee.pool.append(part, to: &channel.pointee.inputTrailer)
        }
        if channel.pointee.answer.take(field.name, field.value) {
            // An oversized head is left unterminated, so that the HTTP/1.1 parser rejects it.
            if hasRoomForHead(channel) { store.pointee.pool.append(field, to: &channel.pointee.text) }
        } else if field.role == .status {
            // Interim responses are not flow-controlled, so without a limit they would pile up while the client does
            // not read.
            guard channel.pointee.text.count <= carrier.pointee.headBytes else {
                carrier.pointee.openHead.isMalformed = true
                return
            }
            store.pointee.pool.append("HTTP/1.1 ", to: &channel.pointee.text)
            store.pointee.pool.append(field.value, to: &channel.pointee.text)
            store.pointee.pool.append(" \r\n", to: &channel.pointee.text)
        }
    }

    /// Returns whether more of a response head may be buffered. The limit allows one full head, plus as much again for
    /// interim responses that the worker has not read yet.
    @inline(__always)
    private static func hasRoomForHead(_ channel: UnsafeMutablePointer<HTTP2Stream>) -> Bool {
        channel.pointee.text.count <= 2 * channel.pointee.carrier.pointee.headBytes
    }

    static func endHead(
        _ head: HTTP2Connection.IncomingHeaderBlock, _ channel: UnsafeMutablePointer<HTTP2Stream>,
        _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) {
        guard head.rules.section == .response else { return }
        let store = carrier.pointee.store
        let framing = channel.pointee.answer.endHead(isEnd: head.endsStream, toHead: channel.pointee.form.isHead)
        if channel.pointee.answer.isBegun {
            channel.pointee.restLength = head.rules.bodyLength(toHead: channel.pointee.form.isHead)
        }
        channel.pointee.form.isChunked = framing == .chunked
        if hasRoomForHead(channel) {
            withUnsafeTemporaryAllocation(byteCount: 64, alignment: 1) { buffer in
                var output = HeadWriter(buffer)
                HopFieldWriter.writeFraming(framing, to: &output)
                output.write("\r\n")
                store.pointee.pool.append(
                    UnsafeRawBufferPointer(rebasing: buffer[..<output.end]), to: &channel.pointee.text)
            }
        }
        if channel.pointee.canReceive { store.pointee.enqueue(channel) }
    }

    /// Handles a backend stream that both sides have ended or that was reset, and queues the completion for the worker.
    static func ended(_ channel: UnsafeMutablePointer<HTTP2Stream>, _ reason: HTTP2ErrorCode) {
        if channel.pointee.flags.contains(.closing) {
            channel.pointee.flags.insert(.closed)
        } else if !channel.pointee.flags.contains(.inputEnded) {
            channel.pointee.flags.insert(.lost)
            // REFUSED_STREAM guarantees that the request was not processed. Stop using the connection, because the next
            // stream would be refused too.
            if reason == .refusedStream {
                channel.pointee.flags.insert(.unseen)
                let carrier = channel.pointee.carrier
                if carrier.pointee.phase == .open { carrier.pointee.phase = .leaving }
            }
        } else {
            return
        }
        channel.pointee.carrier.pointee.store.pointee.enqueue(channel)
    }

    /// Marks the requests that were never flushed to the socket as unprocessed, so that they can be retried. Call this
    /// before the connection is abandoned.
    static func noteUnsent(_ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        guard carrier.pointee.isSpeaking else { return }
        var next = carrier.pointee.firstStream
        while let channel = next {
            next = channel.pointee.next
            let hasLeft = channel.pointee.id != 0 && channel.pointee.requestStart < carrier.pointee.passedBytes
            if !hasLeft, !channel.pointee.flags.contains(.gone) { channel.pointee.flags.insert(.unseen) }
        }
    }
}

extension BufferPool {
    /// Appends the field to `buffer` as an HTTP/1.1 field line.
    @inline(__always)
    fileprivate mutating func append(_ field: HTTP2Field, to held: inout PooledBuffer) {
        let count = field.name.count + field.value.count + 4
        var target = reserve(count, behind: &held)
        if let name = field.name.baseAddress { target.copyMemory(from: name, byteCount: field.name.count) }
        target += field.name.count
        target.storeBytes(of: 0x203a, as: UInt16.self)
        target += 2
        if let value = field.value.baseAddress { target.copyMemory(from: value, byteCount: field.value.count) }
        target += field.value.count
        target.storeBytes(of: 0x0a0d, as: UInt16.self)
        held.grow(by: count)
    }

    @inline(__always)
    fileprivate mutating func append(_ text: StaticString, to held: inout PooledBuffer) {
        append(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount), to: &held)
    }
}
