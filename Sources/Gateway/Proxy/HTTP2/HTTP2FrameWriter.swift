import HTTP

/// Serializes the outgoing frames of an HTTP/2 connection (RFC 9113 section 6). They are buffered in the connection's
/// output, usually until the end of the event loop iteration.
package enum HTTP2FrameWriter {
    /// DATA frames may fill the connection's output up to this size, and further data waits on its stream. HEADERS and
    /// control frames may exceed it.
    private static let maxBufferedData = 256 << 10
    /// The hard limit for a connection's unsent output. Exceeding it is a connection error.
    private static let maxOutputBytes = BufferPool.hugeCapacity
    /// A DATA frame that flow control limits to fewer bytes than this counts as tiny for flood detection.
    private static let tinyFrameThreshold = 256
    /// A client whose initial stream window is smaller than this has asked for its tiny frames.
    private static let minOrdinaryWindow: Int32 = 4096

    /// Reserves space at the end of the connection's output. Returns nil if the connection is no longer active or its
    /// output limit would be exceeded.
    @inline(__always)
    private static func reserve(_ count: Int, _ connection: UnsafeMutablePointer<HTTP2Connection>)
        -> UnsafeMutableRawPointer?
    {
        guard connection.pointee.isActive else { return nil }
        guard Int(connection.pointee.output.count) + count <= maxOutputBytes else {
            connection.pointee.pendingError = .enhanceYourCalm
            return nil
        }
        return connection.pointee.store.pointee.pool.reserve(count, after: &connection.pointee.output)
    }

    /// Queues a frame with a payload of at most eight bytes, which are the low-order `bytes` bytes of `content`.
    static func sendFrame(
        _ type: HTTP2FrameType, _ flags: HTTP2FrameFlags = [], on streamID: Int32 = 0, _ content: UInt64 = 0,
        bytes: Int = 0,
        to connection: UnsafeMutablePointer<HTTP2Connection>
    ) {
        guard let target = reserve(HTTP2FrameHeader.byteCount + 8, connection) else { return }
        let payload = HTTP2FrameHeader(type, flags, streamID: streamID, length: bytes).write(to: target)
        payload.storeBytes(of: (content << UInt64(64 - 8 * max(bytes, 1))).bigEndian, as: UInt64.self)
        connection.pointee.output.grow(by: HTTP2FrameHeader.byteCount + bytes)
        connection.pointee.store.pointee.markDirty(connection)
    }

    static func sendSettings(
        _ settings: KeyValuePairs<UInt16, Int>, to connection: UnsafeMutablePointer<HTTP2Connection>
    ) {
        let count = 6 * settings.count
        guard var target = reserve(HTTP2FrameHeader.byteCount + count, connection) else { return }
        target = HTTP2FrameHeader(.settings, length: count).write(to: target)
        for (setting, value) in settings {
            target.storeBytes(of: setting.bigEndian, as: UInt16.self)
            target.storeBytes(of: UInt32(value).bigEndian, toByteOffset: 2, as: UInt32.self)
            target += 6
        }
        connection.pointee.output.grow(by: HTTP2FrameHeader.byteCount + count)
    }

    /// Queues a WINDOW_UPDATE for a stream, or for the connection if the stream ID is 0. It does nothing if the
    /// increment is zero.
    static func sendWindowUpdate(
        increment count: Int32, _ streamID: Int32, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) {
        if count > 0 { sendFrame(.windowUpdate, on: streamID, UInt64(count), bytes: 4, to: connection) }
    }

    static func sendReset(
        _ streamID: Int32, _ reason: HTTP2ErrorCode, to connection: UnsafeMutablePointer<HTTP2Connection>
    ) {
        connection.pointee.highestResetStreamID = max(connection.pointee.highestResetStreamID, streamID)
        sendFrame(.rstStream, on: streamID, UInt64(reason.rawValue), bytes: 4, to: connection)
    }

    package static func sendGoAway(
        _ lastStreamID: Int32, _ reason: HTTP2ErrorCode, to connection: UnsafeMutablePointer<HTTP2Connection>
    ) {
        sendFrame(.goAway, [], UInt64(lastStreamID) << 32 | UInt64(reason.rawValue), bytes: 8, to: connection)
    }

    // MARK: HEADERS frames

    /// HPACK-encodes the fields that were collected in `HTTP2WorkerState.fields` and queues them as a HEADERS frame,
    /// with CONTINUATION frames if necessary. Header blocks are never deferred, because they must be sent in the order
    /// in which they update the HPACK dynamic table.
    package static func sendHeaders(on stream: UnsafeMutablePointer<HTTP2Stream>, endsStream: Bool) {
        let connection = stream.pointee.connection
        let store = connection.pointee.store
        let maxLength = store.pointee.fields.maxEncodedSize
        let maxFrames = maxLength / HTTP2FrameHeader.maxPayloadSize + 1
        guard let start = reserve(maxLength + maxFrames * HTTP2FrameHeader.byteCount, connection) else { return }
        let payload = start + HTTP2FrameHeader.byteCount
        let length = connection.pointee.encoder.encode(store.pointee.fields, to: payload) - payload
        var flags: HTTP2FrameFlags = endsStream ? .endStream : []
        if length <= HTTP2FrameHeader.maxPayloadSize {
            flags.insert(.endHeaders)
            HTTP2FrameHeader(.headers, flags, streamID: stream.pointee.id, length: length).write(to: start)
            connection.pointee.output.grow(by: HTTP2FrameHeader.byteCount + length)
        } else {
            let frameCount = splitIntoContinuations(payload, length, stream.pointee.id)
            HTTP2FrameHeader(.headers, flags, streamID: stream.pointee.id, length: HTTP2FrameHeader.maxPayloadSize)
                .write(to: start)
            connection.pointee.output.grow(by: frameCount * HTTP2FrameHeader.byteCount + length)
        }
        store.pointee.markDirty(connection)
        if endsStream { HTTP2StreamTermination.didSendEndStream(of: stream) }
    }

    /// Splits a large header block in place by inserting CONTINUATION frame headers, and returns the total number of
    /// frames.
    private static func splitIntoContinuations(_ payload: UnsafeMutableRawPointer, _ length: Int, _ streamID: Int32)
        -> Int
    {
        let maxPayload = HTTP2FrameHeader.maxPayloadSize
        let last = (length - 1) / maxPayload
        for frameIndex in stride(from: last, to: 0, by: -1) {
            let (start, count) = (frameIndex * maxPayload, min(maxPayload, length - frameIndex * maxPayload))
            let target = payload + start + frameIndex * HTTP2FrameHeader.byteCount
            target.copyMemory(from: payload + start, byteCount: count)
            HTTP2FrameHeader(.continuation, frameIndex == last ? .endHeaders : [], streamID: streamID, length: count)
                .write(to: target - HTTP2FrameHeader.byteCount)
        }
        return last + 1
    }

    // MARK: DATA frames

    /// Queues DATA frames for the streams in the send queue, as far as flow control and the output limit allow.
    package static func sendQueuedData(_ connection: UnsafeMutablePointer<HTTP2Connection>) {
        let store = connection.pointee.store
        while canBufferData(connection), let stream = nextStreamToSend(connection) {
            _ = sendDataFrame(of: stream, connection)
            if !stream.pointee.hasOutput {
                store.pointee.removeFromSendQueue(stream)
                let hasMore = stream.pointee.flags.intersection([.sentPending, .outputEnded]) == .sentPending
                if hasMore, !stream.pointee.priority.isIncremental, connection.pointee.sendQueueHead != nil {
                    store.pointee.reserveSending(for: stream)
                }
            } else if stream.pointee.priority.isIncremental {
                store.pointee.removeFromSendQueue(stream)
                store.pointee.addToSendQueue(stream)
            }
        }
    }

    @inline(__always)
    private static func canBufferData(_ connection: UnsafeMutablePointer<HTTP2Connection>) -> Bool {
        let needed = HTTP2FrameHeader.maxPayloadSize + HTTP2FrameHeader.byteCount
        return Int(connection.pointee.output.count) + needed <= maxBufferedData
            && connection.pointee.pendingError == nil
    }

    /// Returns the most urgent stream that is not blocked by flow control. Among equally urgent streams, the one that
    /// has waited longest wins, except that non-incremental ones go in the order of their IDs.
    private static func nextStreamToSend(_ connection: UnsafeMutablePointer<HTTP2Connection>) -> UnsafeMutablePointer<
        HTTP2Stream
    >? {
        var first: UnsafeMutablePointer<HTTP2Stream>?
        var next = connection.pointee.sendQueueHead
        while let stream = next {
            next = stream.pointee.nextInSendQueue
            let canSend = stream.pointee.outputCount == 0 || sendableBytes(of: stream, connection) > 0
            guard canSend, connection.pointee.reservation?.defers(stream) != true else { continue }
            if first.map({ stream.pointee.precedes($0.pointee) }) ?? true { first = stream }
        }
        return first
    }

    /// The number of the stream's pending bytes that flow control allows now.
    @inline(__always)
    private static func sendableBytes(
        of stream: UnsafeMutablePointer<HTTP2Stream>, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) -> Int {
        let window = min(connection.pointee.sendWindow, stream.pointee.sendWindow)
        if stream.pointee.outputCount <= Int(window) { return stream.pointee.outputCount }
        return window < connection.pointee.minUsableWindow ? 0 : Int(window)
    }

    /// Queues as much of one stream's data as flow control and the output limit allow.
    static func sendData(of stream: UnsafeMutablePointer<HTTP2Stream>) {
        let connection = stream.pointee.connection
        while stream.pointee.hasOutput, canBufferData(connection), sendDataFrame(of: stream, connection) {}
    }

    /// Queues the stream's next DATA frame, and ends the stream after the last one. Returns false if nothing can be
    /// sent, for example because a flow-control window is exhausted.
    private static func sendDataFrame(
        of stream: UnsafeMutablePointer<HTTP2Stream>, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) -> Bool {
        let pending = stream.pointee.outputCount
        let count = min(sendableBytes(of: stream, connection), HTTP2FrameHeader.maxPayloadSize)
        guard count > 0 || pending == 0, recordFrameSize(count, of: pending, connection) else { return false }
        let isLast = count == pending && stream.pointee.flags.contains(.outputEnded)
        let hasTrailer = isLast && !stream.pointee.outputTrailer.isEmpty
        if count > 0 || !hasTrailer {
            // Reserve space for the following frames too, so that the buffer grows only once.
            let upcoming = max(count, min(pending, maxBufferedData - Int(connection.pointee.output.count)))
            let frames = upcoming / HTTP2FrameHeader.maxPayloadSize + 1
            guard let target = reserve(upcoming + frames * HTTP2FrameHeader.byteCount, connection) else { return false }
            let flags: HTTP2FrameFlags = isLast && !hasTrailer ? .endStream : []
            let payload = HTTP2FrameHeader(.data, flags, streamID: stream.pointee.id, length: count).write(to: target)
            copyOutput(count, of: stream, to: payload)
            connection.pointee.output.grow(by: HTTP2FrameHeader.byteCount + count)
            connection.pointee.sendWindow -= Int32(count)
            stream.pointee.sendWindow -= Int32(count)
        }
        if hasTrailer {
            sendTrailer(stream, connection)
        } else if isLast {
            HTTP2StreamTermination.didSendEndStream(of: stream)
        } else if count == pending {
            HTTP2StreamTermination.didDrainOutput(of: stream)
        }
        return true
    }

    /// Records, for flood detection, that flow control allows a DATA frame of `count` of the `pending` bytes. Returns
    /// false, and fails the connection, if a client keeps opening small windows by only a few bytes. A single tiny
    /// frame is not counted, because it may just be the remainder of a window.
    private static func recordFrameSize(
        _ count: Int, of pending: Int, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) -> Bool {
        let (isTiny, wasTiny) = (count < pending && count < tinyFrameThreshold, connection.pointee.wasLastFrameTiny)
        connection.pointee.wasLastFrameTiny = isTiny
        guard isTiny, wasTiny, connection.pointee.isFrontend else { return true }
        guard connection.pointee.initialStreamWindow >= minOrdinaryWindow else {
            return HTTP2StreamTermination.checkFlood(.windows, connection)
        }
        // A client that credits each frame fragments even a large window: the silly window syndrome of RFC 9293 section
        // 3.8.6.2. Waiting for more credit is the last resort, because other clients credit only an exhausted window.
        if !connection.pointee.floodGuard.record(.windows, at: connection.pointee.store.pointee.now) {
            connection.pointee.minUsableWindow = Int32(tinyFrameThreshold)
        }
        return true
    }

    /// Moves the next `count` bytes of the stream's pending output to `target`.
    private static func copyOutput(
        _ count: Int, of stream: UnsafeMutablePointer<HTTP2Stream>, to target: UnsafeMutableRawPointer
    ) {
        let store = stream.pointee.connection.pointee.store
        let buffered = min(count, Int(stream.pointee.output.count))
        if buffered > 0, let source = stream.pointee.output.bytes.baseAddress {
            target.copyMemory(from: source, byteCount: buffered)
            store.pointee.pool.removeFirst(buffered, of: &stream.pointee.output)
        }
        if count > buffered, let source = stream.pointee.borrowedOutput.baseAddress {
            (target + buffered).copyMemory(from: source, byteCount: count - buffered)
            stream.pointee.borrowedOutput = UnsafeRawBufferPointer(
                rebasing: stream.pointee.borrowedOutput[(count - buffered)...])
        }
        if stream.pointee.outputCount == 0, stream.pointee.flags.contains(.awaitsSent) {
            stream.pointee.flags.remove(.awaitsSent)
            stream.pointee.flags.insert(.sentPending)
            store.pointee.markReady(stream)
        }
    }

    private static func sendTrailer(
        _ stream: UnsafeMutablePointer<HTTP2Stream>, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) {
        let store = connection.pointee.store
        store.pointee.fields.clear()
        var lines = FieldLineIterator(stream.pointee.outputTrailer.bytes, from: 0)
        while let (name, value) = lines.next() { store.pointee.fields.add(name, value) }
        sendHeaders(on: stream, endsStream: true)
        store.pointee.pool.release(&stream.pointee.outputTrailer)
    }
}
