import Posix

/// What is particular about a connection to a backend: its streams bring answers.
enum DiallingSession {
    /// How much of an answer can wait for a slow client.
    static let streamWindow: Int32 = 128 << 10
    /// On one connection, however many the backend takes.
    static let maximumStreams = 256
    /// Clients that read slowly never hold up the others.
    private static let connectionWindow = streamWindow * Int32(maximumStreams)
    /// So much that the backend does not take is enough for one connection.
    private static let longestBacklog = 256 << 10

    /// Greets the backend, and says what the gateway takes.
    static func begin(_ carrier: UnsafeMutablePointer<Carrier>) {
        carrier.pointee.isSpeaking = true
        let preface = ConnectionPreface.text
        let bytes = UnsafeRawBufferPointer(start: preface.utf8Start, count: preface.utf8CodeUnitCount)
        carrier.pointee.store.pointee.pool.append(bytes, to: &carrier.pointee.output)
        // No pushes, a stream's window, and the longest head.
        FrameWriter.write([2: 0, 4: Int(streamWindow), 6: carrier.pointee.headBytes], to: carrier)
        FrameWriter.open(by: carrier.pointee.window.grow(to: connectionWindow), 0, carrier)
    }

    /// How many streams the connection may have at once; 0 when it is to get no more.
    static func streamLimit(_ carrier: UnsafeMutablePointer<Carrier>) -> Int {
        guard carrier.pointee.phase == .open, carrier.pointee.isSpeaking, carrier.pointee.nextStream < Int32.max - 1024,
            carrier.pointee.output.count < longestBacklog
        else { return 0 }
        return Int(min(carrier.pointee.streamLimit, UInt32(maximumStreams)))
    }

    @inline(__always)
    static func take(
        _ field: StreamField, _ channel: UnsafeMutablePointer<StreamChannel>, _ carrier: UnsafeMutablePointer<Carrier>
    ) {
        let store = carrier.pointee.store
        if channel.pointee.answer.isBegun {
            // One that is too long is refused where it is read.
            let room = TrailerSection.maximumBytes + 1 - Int(channel.pointee.inputTrailer.count)
            guard room > 0 else { return }
            var part = field
            part.name = UnsafeRawBufferPointer(rebasing: field.name.prefix(room))
            part.value = UnsafeRawBufferPointer(rebasing: field.value.prefix(room - part.name.count))
            return store.pointee.pool.append(part, to: &channel.pointee.inputTrailer)
        }
        if channel.pointee.answer.take(field.name, field.value) {
            // The same with a head: it has no end then.
            if hasRoomForHead(channel) { store.pointee.pool.append(field, to: &channel.pointee.text) }
        } else if field.role == .status {
            // Interim heads need no window, and would pile up while the client does not read.
            guard channel.pointee.text.count <= carrier.pointee.headBytes else {
                carrier.pointee.openHead.isMalformed = true
                return
            }
            store.pointee.pool.append("HTTP/1.1 ", to: &channel.pointee.text)
            store.pointee.pool.append(field.value, to: &channel.pointee.text)
            store.pointee.pool.append(" \r\n", to: &channel.pointee.text)
        }
    }

    /// Interim heads that the worker has not taken yet can be as long as one head.
    @inline(__always)
    private static func hasRoomForHead(_ channel: UnsafeMutablePointer<StreamChannel>) -> Bool {
        channel.pointee.text.count <= 2 * channel.pointee.carrier.pointee.headBytes
    }

    static func endHead(
        _ head: Carrier.OpenHead, _ channel: UnsafeMutablePointer<StreamChannel>,
        _ carrier: UnsafeMutablePointer<Carrier>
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
                var output = HeadOutput(buffer)
                HopFields.writeFraming(framing, to: &output)
                output.write("\r\n")
                store.pointee.pool.append(
                    UnsafeRawBufferPointer(rebasing: buffer[..<output.end]), to: &channel.pointee.text)
            }
        }
        if channel.pointee.canReceive { store.pointee.enqueue(channel) }
    }

    /// The stream is closed by both sides, or by one for both.
    static func ended(_ channel: UnsafeMutablePointer<StreamChannel>, _ reason: StreamError) {
        if channel.pointee.flags.contains(.closing) {
            channel.pointee.flags.insert(.closed)
        } else if !channel.pointee.flags.contains(.inputEnded) {
            channel.pointee.flags.insert(.lost)
            // Nothing of it was done, and the next one would fare no better.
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

    /// Notes which requests never left, before the connection is given up.
    static func noteUnsent(_ carrier: UnsafeMutablePointer<Carrier>) {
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
    /// Writes a line of a head behind what is held.
    @inline(__always)
    fileprivate mutating func append(_ field: StreamField, to held: inout HeldBytes) {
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
    fileprivate mutating func append(_ text: StaticString, to held: inout HeldBytes) {
        append(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount), to: &held)
    }
}
