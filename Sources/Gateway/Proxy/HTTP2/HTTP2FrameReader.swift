import HTTP
import Posix

/// Parses the incoming frames of an HTTP/2 connection (RFC 9113 section 4) and records their effects on its streams.
/// `HTTP2Layer` then reports those effects to the worker. Connection errors are thrown.
package enum HTTP2FrameReader {
    private typealias Bytes = UnsafeRawBufferPointer

    package static func read(_ bytes: UnsafeRawBufferPointer, _ connection: UnsafeMutablePointer<HTTP2Connection>)
        throws(HTTP2ErrorCode)
    {
        var input = bytes
        if connection.pointee.prefaceBytesRemaining > 0 { try readPreface(&input, connection) }
        while !input.isEmpty {
            if connection.pointee.incomingData.remaining + connection.pointee.incomingData.padding > 0 {
                try readDataPayload(&input, connection)
            } else if connection.pointee.partialFrame.isEmpty {
                let requiredCount = try requiredBytes(input)
                if input.count < requiredCount {
                    connection.pointee.partialFrame = connection.pointee.store.pointee.pool.acquire(copying: input)
                    return
                }
                try handleFrame(Bytes(rebasing: input[..<requiredCount]), connection)
                input = Bytes(rebasing: input[requiredCount...])
            } else {
                try completeFrame(&input, connection)
            }
            if let error = connection.pointee.pendingError { throw error }
        }
    }

    private static func readPreface(
        _ input: inout UnsafeRawBufferPointer, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        let preface = ConnectionPreface.text
        let remaining = connection.pointee.prefaceBytesRemaining
        let count = min(remaining, input.count)
        let expected = Bytes(start: preface.utf8Start + preface.utf8CodeUnitCount - remaining, count: count)
        guard Bytes(rebasing: input[..<count]).equalsExactly(expected) else { throw .protocolError }
        connection.pointee.prefaceBytesRemaining -= count
        input = Bytes(rebasing: input[count...])
    }

    /// Returns how many bytes of a frame must have arrived before it can be handled. That is the whole frame, except
    /// for DATA, whose payload is streamed.
    @inline(__always)
    private static func requiredBytes(_ bytes: UnsafeRawBufferPointer) throws(HTTP2ErrorCode) -> Int {
        guard bytes.count >= HTTP2FrameHeader.byteCount else { return HTTP2FrameHeader.byteCount }
        let header = HTTP2FrameHeader(bytes)
        guard header.length <= HTTP2FrameHeader.maxPayloadSize else { throw .frameSizeError }
        guard header.type == HTTP2FrameType.data.rawValue else { return HTTP2FrameHeader.byteCount + header.length }
        return HTTP2FrameHeader.byteCount + (header.flags.contains(.padded) ? min(1, header.length) : 0)
    }

    private static func completeFrame(
        _ input: inout UnsafeRawBufferPointer, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        let store = connection.pointee.store
        let missing =
            try requiredBytes(connection.pointee.partialFrame.bytes) - Int(connection.pointee.partialFrame.count)
        let count = min(missing, input.count)
        store.pointee.pool.append(Bytes(rebasing: input[..<count]), to: &connection.pointee.partialFrame)
        input = Bytes(rebasing: input[count...])
        guard try requiredBytes(connection.pointee.partialFrame.bytes) == Int(connection.pointee.partialFrame.count)
        else { return }
        var frame = connection.pointee.partialFrame
        connection.pointee.partialFrame = .none
        defer { store.pointee.pool.release(&frame) }
        try handleFrame(frame.bytes, connection)
    }

    private static func handleFrame(
        _ frame: UnsafeRawBufferPointer, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        let header = HTTP2FrameHeader(frame)
        let payload = Bytes(rebasing: frame[HTTP2FrameHeader.byteCount...])
        let type = HTTP2FrameType(rawValue: header.type)
        if !connection.pointee.hasPeerSettings {
            guard type == .settings, !header.flags.contains(.ack) else { throw .protocolError }
            connection.pointee.hasPeerSettings = true
        }
        // No other frame may be interleaved with a header block, and CONTINUATION is valid only inside one.
        let isInHeaderBlock = connection.pointee.incomingHead.streamID != 0
        guard isInHeaderBlock == (type == .continuation),
            !isInHeaderBlock || header.streamID == connection.pointee.incomingHead.streamID
        else { throw .protocolError }
        connection.pointee.hasReceivedFrame = true
        switch type {
        case .data: try handleData(header, payload, connection)
        case .headers: try handleHeaders(header, payload, connection)
        case .continuation: try handleContinuation(header, payload, connection)
        case .settings: try handleSettings(header, payload, connection)
        case .ping: try handlePing(header, payload, connection)
        case .windowUpdate: try handleWindowUpdate(header, payload, connection)
        case .rstStream: try handleRSTStream(header, payload, connection)
        case .goAway: try handleGoAway(header, payload, connection)
        case .priority: try handlePriority(header, payload, connection)
        case .priorityUpdate: try handlePriorityUpdate(header, payload, connection)
        case .pushPromise: throw .protocolError
        case nil: break
        }
    }

    /// Returns whether the stream is idle, meaning that it has never been opened. Frames for a closed stream, in
    /// contrast, may still be in flight.
    static func isIdle(_ streamID: Int32, _ connection: UnsafeMutablePointer<HTTP2Connection>) -> Bool {
        let isLocallyInitiated = (streamID & 1 == 1) != connection.pointee.isFrontend
        return isLocallyInitiated
            ? streamID >= connection.pointee.nextStreamID : streamID > connection.pointee.highestPeerStreamID
    }

    /// Returns whether the peer itself has ended a stream that is no longer open, so that further frames are an error
    /// (RFC 9113 section 5.1). Frames may still be in flight if the gateway has reset it, or ignored it after GOAWAY.
    private static func isKnownToBeClosed(_ streamID: Int32, _ connection: UnsafeMutablePointer<HTTP2Connection>)
        -> Bool
    {
        streamID > connection.pointee.highestResetStreamID && !connection.pointee.isGoingAway
    }

    // MARK: DATA frames

    private static func handleData(
        _ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer,
        _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        connection.pointee.pingsSinceActivity = 0
        connection.pointee.receivedDataBytes &+= header.length
        let padding = header.flags.contains(.padded) ? payload.first.map { Int($0) + 1 } : 0
        guard let padding, padding <= header.length, header.streamID != 0, !isIdle(header.streamID, connection) else {
            throw .protocolError
        }
        let endsStream = header.flags.contains(.endStream)
        if header.length == 0, !endsStream, !HTTP2StreamTermination.checkFlood(.emptyFrames, connection) { return }
        guard connection.pointee.receiveWindow.receive(header.length) else { throw .flowControlError }
        // Check whether a WINDOW_UPDATE is due, because this frame may have used up the connection window for a stream
        // that is stalled.
        HTTP2StreamTermination.creditConnectionWindow(0, connection)
        if let stream = connection.pointee.store.pointee.findStream(header.streamID, on: connection) {
            if stream.pointee.flags.contains(.inputEnded) { throw .streamClosed }
            if !stream.pointee.receiveWindow.receive(header.length) {
                HTTP2StreamTermination.resetForViolation(stream, .flowControlError)
            }
            if padding > 0 { HTTP2StreamTermination.creditWindows(padding, of: stream) }
        } else {
            if padding > 0 { HTTP2StreamTermination.creditConnectionWindow(padding, connection) }
            if isKnownToBeClosed(header.streamID, connection) {
                HTTP2FrameWriter.sendReset(header.streamID, .streamClosed, to: connection)
            }
        }
        connection.pointee.incomingData = HTTP2Connection.IncomingDataFrame(
            streamID: header.streamID, remaining: header.length - padding, padding: max(0, padding - 1),
            endsStream: endsStream)
        if header.length - padding == 0 { endData(connection) }
    }

    private static func readDataPayload(
        _ input: inout UnsafeRawBufferPointer, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        let remaining = connection.pointee.incomingData.remaining
        guard remaining > 0 else {
            let count = min(connection.pointee.incomingData.padding, input.count)
            connection.pointee.incomingData.padding -= count
            input = Bytes(rebasing: input[count...])
            return
        }
        let count = min(remaining, input.count)
        bufferData(Bytes(rebasing: input[..<count]), connection)
        input = Bytes(rebasing: input[count...])
        connection.pointee.incomingData.remaining -= count
        if count == remaining { endData(connection) }
    }

    private static func bufferData(_ data: UnsafeRawBufferPointer, _ connection: UnsafeMutablePointer<HTTP2Connection>)
    {
        let store = connection.pointee.store
        guard let stream = store.pointee.findStream(connection.pointee.incomingData.streamID, on: connection) else {
            // The stream is closed, so discard its data and credit the connection window, which the other streams need.
            return HTTP2StreamTermination.creditConnectionWindow(data.count, connection)
        }
        if stream.pointee.flags.contains(.closing) {
            return HTTP2StreamTermination.creditWindows(data.count, of: stream)
        }
        if !connection.pointee.isFrontend, !stream.pointee.responseTranslator.hasFinalHead {
            return resetForInvalidData(data, stream)
        }
        if let remaining = stream.pointee.remainingBodyLength {
            guard data.count <= remaining else { return resetForInvalidData(data, stream) }
            stream.pointee.remainingBodyLength = remaining - UInt64(data.count)
        }
        store.pointee.pool.append(data, to: &stream.pointee.inputData)
        if stream.pointee.canReceive { store.pointee.markReady(stream) }
    }

    private static func resetForInvalidData(_ data: UnsafeRawBufferPointer, _ stream: UnsafeMutablePointer<HTTP2Stream>)
    {
        HTTP2StreamTermination.creditConnectionWindow(data.count, stream.pointee.connection)
        HTTP2StreamTermination.resetForViolation(stream)
    }

    private static func endData(_ connection: UnsafeMutablePointer<HTTP2Connection>) {
        guard connection.pointee.incomingData.endsStream,
            let stream = connection.pointee.store.pointee.findStream(
                connection.pointee.incomingData.streamID, on: connection)
        else { return }
        HTTP2StreamTermination.didReceiveEndStream(of: stream)
    }
}
