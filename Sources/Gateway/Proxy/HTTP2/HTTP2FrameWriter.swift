/// Serializes the outgoing frames of an HTTP/2 connection (RFC 9113 section 6). They are buffered in the connection's
/// output until the end of the turn.
enum HTTP2FrameWriter {
    /// DATA frames may fill the connection's output up to this size, and further data waits on its stream. HEADERS and
    /// control frames may exceed it.
    private static let dataCapacity = 256 << 10
    /// The hard limit for a connection's unsent output. Exceeding it is a connection error.
    private static let outputCapacity = BufferPool.hugeCapacity
    /// A DATA frame that flow control limits to fewer bytes than this counts as tiny for flood detection.
    private static let smallestPiece = 256

    /// Reserves space at the end of the connection's output. Returns nil if the connection is no longer active or its
    /// output limit would be exceeded.
    @inline(__always)
    private static func reserve(_ count: Int, _ carrier: UnsafeMutablePointer<HTTP2Connection>) -> UnsafeMutableRawPointer? {
        guard carrier.pointee.isSpeaking else { return nil }
        guard Int(carrier.pointee.output.count) + count <= outputCapacity else {
            carrier.pointee.fault = .enhanceYourCalm
            return nil
        }
        return carrier.pointee.store.pointee.pool.reserve(count, behind: &carrier.pointee.output)
    }

    /// Queues a frame with a payload of at most eight bytes, which are the low-order `bytes` bytes of `content`.
    static func write(
        _ kind: HTTP2FrameType, _ flags: HTTP2FrameFlags = [], on stream: Int32 = 0, _ content: UInt64 = 0, bytes: Int = 0,
        to carrier: UnsafeMutablePointer<HTTP2Connection>
    ) {
        guard let target = reserve(HTTP2FrameHeader.byteCount + 8, carrier) else { return }
        let payload = HTTP2FrameHeader(kind, flags, stream: stream, length: bytes).write(to: target)
        payload.storeBytes(of: (content << UInt64(64 - 8 * max(bytes, 1))).bigEndian, as: UInt64.self)
        carrier.pointee.output.grow(by: HTTP2FrameHeader.byteCount + bytes)
        carrier.pointee.store.pointee.markDirty(carrier)
    }

    static func write(_ settings: KeyValuePairs<UInt16, Int>, to carrier: UnsafeMutablePointer<HTTP2Connection>) {
        let count = 6 * settings.count
        guard var target = reserve(HTTP2FrameHeader.byteCount + count, carrier) else { return }
        target = HTTP2FrameHeader(.settings, length: count).write(to: target)
        for (setting, value) in settings {
            target.storeBytes(of: setting.bigEndian, as: UInt16.self)
            target.storeBytes(of: UInt32(value).bigEndian, toByteOffset: 2, as: UInt32.self)
            target += 6
        }
        carrier.pointee.output.grow(by: HTTP2FrameHeader.byteCount + count)
    }

    /// Queues a WINDOW_UPDATE for a stream, or for the connection if the stream ID is 0. It does nothing if the
    /// increment is zero.
    static func open(by count: Int32, _ stream: Int32, _ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        if count > 0 { write(.windowUpdate, on: stream, UInt64(count), bytes: 4, to: carrier) }
    }

    static func sayFarewell(_ last: Int32, _ reason: HTTP2ErrorCode, to carrier: UnsafeMutablePointer<HTTP2Connection>) {
        write(.goAway, [], UInt64(last) << 32 | UInt64(reason.rawValue), bytes: 8, to: carrier)
    }

    // MARK: HEADERS frames

    /// Encodes the store's `fields` and queues them as a HEADERS frame, with CONTINUATION frames if necessary. Header
    /// blocks are never deferred, because they must be sent in the order in which they update the HPACK dynamic table.
    static func writeHead(on channel: UnsafeMutablePointer<HTTP2Stream>, isEnd: Bool) {
        let carrier = channel.pointee.carrier
        let store = carrier.pointee.store
        let room = store.pointee.fields.roomForHead
        let most = room / HTTP2FrameHeader.longestPayload + 1
        guard let start = reserve(room + most * HTTP2FrameHeader.byteCount, carrier) else { return }
        let payload = start + HTTP2FrameHeader.byteCount
        let length = carrier.pointee.encoder.encode(store.pointee.fields, to: payload) - payload
        var flags: HTTP2FrameFlags = isEnd ? .endStream : []
        if length <= HTTP2FrameHeader.longestPayload {
            flags.insert(.endHeaders)
            HTTP2FrameHeader(.headers, flags, stream: channel.pointee.id, length: length).write(to: start)
            carrier.pointee.output.grow(by: HTTP2FrameHeader.byteCount + length)
        } else {
            let pieces = split(payload, length, channel.pointee.id)
            HTTP2FrameHeader(.headers, flags, stream: channel.pointee.id, length: HTTP2FrameHeader.longestPayload).write(to: start)
            carrier.pointee.output.grow(by: pieces * HTTP2FrameHeader.byteCount + length)
        }
        store.pointee.markDirty(carrier)
        if isEnd { HTTP2StreamLifecycle.sentEnd(of: channel) }
    }

    /// Splits a large header block in place by inserting CONTINUATION frame headers, and returns the total number of
    /// frames.
    private static func split(_ payload: UnsafeMutableRawPointer, _ length: Int, _ stream: Int32) -> Int {
        let longest = HTTP2FrameHeader.longestPayload
        let last = (length - 1) / longest
        for piece in stride(from: last, to: 0, by: -1) {
            let (start, count) = (piece * longest, min(longest, length - piece * longest))
            let target = payload + start + piece * HTTP2FrameHeader.byteCount
            target.copyMemory(from: payload + start, byteCount: count)
            HTTP2FrameHeader(.continuation, piece == last ? .endHeaders : [], stream: stream, length: count)
                .write(to: target - HTTP2FrameHeader.byteCount)
        }
        return last + 1
    }

    // MARK: DATA frames

    /// Queues DATA frames for the streams in the send queue, as far as flow control and the output limit allow.
    static func writeWaiting(_ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        let store = carrier.pointee.store
        while hasRoom(carrier), let channel = firstInTurn(carrier) {
            _ = writePiece(of: channel, carrier)
            if !channel.pointee.hasOutput {
                store.pointee.stopWaiting(channel)
            } else if channel.pointee.priority.isIncremental {
                store.pointee.stopWaiting(channel)
                store.pointee.wait(channel)
            }
        }
    }

    @inline(__always)
    private static func hasRoom(_ carrier: UnsafeMutablePointer<HTTP2Connection>) -> Bool {
        let needed = HTTP2FrameHeader.longestPayload + HTTP2FrameHeader.byteCount
        return Int(carrier.pointee.output.count) + needed <= dataCapacity && carrier.pointee.fault == nil
    }

    /// Returns the most urgent stream that is not blocked by flow control. Among equally urgent streams, the one that
    /// has waited longest wins.
    private static func firstInTurn(_ carrier: UnsafeMutablePointer<HTTP2Connection>) -> UnsafeMutablePointer<HTTP2Stream>? {
        var first: UnsafeMutablePointer<HTTP2Stream>?
        var next = carrier.pointee.firstWaiting
        while let channel = next {
            next = channel.pointee.nextWaiting
            let isOpen =
                channel.pointee.outputCount == 0 || min(carrier.pointee.sendWindow, channel.pointee.sendWindow) > 0
            guard isOpen, first.map({ channel.pointee.priority.urgency < $0.pointee.priority.urgency }) ?? true else {
                continue
            }
            first = channel
        }
        return first
    }

    /// Queues as much of one stream's data as flow control and the output limit allow.
    static func writeData(of channel: UnsafeMutablePointer<HTTP2Stream>) {
        let carrier = channel.pointee.carrier
        while channel.pointee.hasOutput, hasRoom(carrier), writePiece(of: channel, carrier) {}
    }

    /// Queues the stream's next DATA frame, and ends the stream after the last one. Returns false if nothing can be
    /// sent, for example because a flow-control window is exhausted.
    private static func writePiece(
        of channel: UnsafeMutablePointer<HTTP2Stream>, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) -> Bool {
        let there = channel.pointee.outputCount
        let window = Int(max(0, min(carrier.pointee.sendWindow, channel.pointee.sendWindow)))
        let count = min(there, window, HTTP2FrameHeader.longestPayload)
        guard count > 0 || there == 0, admit(count, of: there, carrier) else { return false }
        let isLast = count == there && channel.pointee.flags.contains(.outputEnded)
        let hasTrailer = isLast && !channel.pointee.outputTrailer.isEmpty
        if count > 0 || !hasTrailer {
            // Reserve space for the following frames too, so that the buffer grows only once.
            let ahead = max(count, min(there, dataCapacity - Int(carrier.pointee.output.count)))
            let frames = ahead / HTTP2FrameHeader.longestPayload + 1
            guard let target = reserve(ahead + frames * HTTP2FrameHeader.byteCount, carrier) else { return false }
            let flags: HTTP2FrameFlags = isLast && !hasTrailer ? .endStream : []
            let payload = HTTP2FrameHeader(.data, flags, stream: channel.pointee.id, length: count).write(to: target)
            take(count, of: channel, to: payload)
            carrier.pointee.output.grow(by: HTTP2FrameHeader.byteCount + count)
            carrier.pointee.sendWindow -= Int32(count)
            channel.pointee.sendWindow -= Int32(count)
        }
        if hasTrailer {
            writeTrailer(channel, carrier)
        } else if isLast {
            HTTP2StreamLifecycle.sentEnd(of: channel)
        } else if count == there {
            HTTP2StreamLifecycle.sentAll(of: channel)
        }
        return true
    }

    /// Returns false, and fails the connection, if the peer keeps opening its windows by only a few bytes. A single
    /// tiny frame is not counted, because it may just be the remainder of a window.
    private static func admit(_ count: Int, of there: Int, _ carrier: UnsafeMutablePointer<HTTP2Connection>) -> Bool {
        let (isCut, wasCut) = (count < there && count < smallestPiece, carrier.pointee.wasCut)
        carrier.pointee.wasCut = isCut
        if !isCut || !wasCut || HTTP2StreamLifecycle.note(.windows, carrier) { return true }
        carrier.pointee.fault = .enhanceYourCalm
        return false
    }

    /// Moves the next `count` bytes of the stream's pending output to `target`.
    private static func take(
        _ count: Int, of channel: UnsafeMutablePointer<HTTP2Stream>, to target: UnsafeMutableRawPointer
    ) {
        let store = channel.pointee.carrier.pointee.store
        let held = min(count, Int(channel.pointee.output.count))
        if held > 0, let source = channel.pointee.output.bytes.baseAddress {
            target.copyMemory(from: source, byteCount: held)
            store.pointee.pool.removeFirst(held, of: &channel.pointee.output)
        }
        if count > held, let source = channel.pointee.direct.baseAddress {
            (target + held).copyMemory(from: source, byteCount: count - held)
            channel.pointee.direct = UnsafeRawBufferPointer(rebasing: channel.pointee.direct[(count - held)...])
        }
        if channel.pointee.outputCount == 0, channel.pointee.flags.contains(.awaitsSent) {
            channel.pointee.flags.remove(.awaitsSent)
            channel.pointee.flags.insert(.sent)
            store.pointee.enqueue(channel)
        }
    }

    private static func writeTrailer(
        _ channel: UnsafeMutablePointer<HTTP2Stream>, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) {
        let store = carrier.pointee.store
        store.pointee.fields.clear()
        var lines = FieldLineIterator(channel.pointee.outputTrailer.bytes, from: 0)
        while let (name, value) = lines.next() { store.pointee.fields.add(name, value) }
        writeHead(on: channel, isEnd: true)
        store.pointee.pool.giveBack(&channel.pointee.outputTrailer)
    }
}
