import Glibc
import HTTP
import Posix

/// Parses the incoming frames of an HTTP/2 connection (RFC 9113 section 4) and records their effects on its streams.
/// `HTTP2Layer` then reports those effects to the worker. Connection errors are thrown.
package struct HTTP2FrameReader {
    private typealias Bytes = UnsafeRawBufferPointer

    private let connection: UnsafeMutablePointer<HTTP2Connection>

    package init(_ connection: UnsafeMutablePointer<HTTP2Connection>) { self.connection = connection }

    package func read(_ bytes: UnsafeRawBufferPointer) throws(HTTP2ErrorCode) {
        var input = bytes
        if connection.pointee.prefaceBytesRemaining > 0 { try readPreface(&input) }
        while !input.isEmpty {
            if connection.pointee.incomingData.remaining + connection.pointee.incomingData.padding > 0 {
                try readDataPayload(&input)
            } else if connection.pointee.partialFrame.isEmpty {
                let requiredCount = try requiredBytes(input)
                if input.count < requiredCount {
                    connection.pointee.partialFrame = connection.pointee.store.pointee.pool.acquire(copying: input)
                    return
                }
                try handleFrame(Bytes(rebasing: input[..<requiredCount]))
                input = Bytes(rebasing: input[requiredCount...])
            } else {
                try completeFrame(&input)
            }
            if let error = connection.pointee.pendingError { throw error }
        }
    }

    private func readPreface(_ input: inout UnsafeRawBufferPointer) throws(HTTP2ErrorCode) {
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
    private func requiredBytes(_ bytes: UnsafeRawBufferPointer) throws(HTTP2ErrorCode) -> Int {
        guard bytes.count >= HTTP2FrameHeader.byteCount else { return HTTP2FrameHeader.byteCount }
        let header = HTTP2FrameHeader(bytes)
        guard header.length <= HTTP2FrameHeader.maxPayloadSize else { throw .frameSizeError }
        guard header.type == HTTP2FrameType.data.rawValue else { return HTTP2FrameHeader.byteCount + header.length }
        return HTTP2FrameHeader.byteCount + (header.flags.contains(.padded) ? min(1, header.length) : 0)
    }

    private func completeFrame(_ input: inout UnsafeRawBufferPointer) throws(HTTP2ErrorCode) {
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
        try handleFrame(frame.bytes)
    }

    private func handleFrame(_ frame: UnsafeRawBufferPointer) throws(HTTP2ErrorCode) {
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
        case .data: try handleData(header, payload)
        case .headers: try handleHeaders(header, payload)
        case .continuation: try handleContinuation(header, payload)
        case .settings: try handleSettings(header, payload)
        case .ping: try handlePing(header, payload)
        case .windowUpdate: try handleWindowUpdate(header, payload)
        case .rstStream: try handleRSTStream(header, payload)
        case .goAway: try handleGoAway(header, payload)
        case .priority: try handlePriority(header, payload)
        case .priorityUpdate: try handlePriorityUpdate(header, payload)
        case .pushPromise: throw .protocolError
        case nil: break
        }
    }

    /// Returns whether the stream is idle, meaning that it has never been opened. Frames for a closed stream, in
    /// contrast, may still be in flight.
    private func isIdle(_ streamID: Int32) -> Bool {
        let isLocallyInitiated = (streamID & 1 == 1) != connection.pointee.isFrontend
        return isLocallyInitiated
            ? streamID >= connection.pointee.nextStreamID : streamID > connection.pointee.highestPeerStreamID
    }

    /// Returns whether the peer itself has ended a stream that is no longer open, so that further frames are an error
    /// (RFC 9113 section 5.1). Frames may still be in flight if the gateway has reset it, or ignored it after GOAWAY.
    private func isKnownToBeClosed(_ streamID: Int32) -> Bool {
        streamID > connection.pointee.highestResetStreamID && !connection.pointee.isGoingAway
    }

    // MARK: DATA frames

    private func handleData(_ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer) throws(HTTP2ErrorCode) {
        connection.pointee.pingsSinceActivity = 0
        connection.pointee.receivedDataBytes &+= header.length
        let padding = header.flags.contains(.padded) ? payload.first.map { Int($0) + 1 } : 0
        guard let padding, padding <= header.length, header.streamID != 0, !isIdle(header.streamID) else {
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
            if isKnownToBeClosed(header.streamID) {
                HTTP2FrameWriter.sendReset(header.streamID, .streamClosed, to: connection)
            }
        }
        connection.pointee.incomingData = HTTP2Connection.IncomingDataFrame(
            streamID: header.streamID, remaining: header.length - padding, padding: max(0, padding - 1),
            endsStream: endsStream)
        if header.length - padding == 0 { endData() }
    }

    private func readDataPayload(_ input: inout UnsafeRawBufferPointer) throws(HTTP2ErrorCode) {
        let remaining = connection.pointee.incomingData.remaining
        guard remaining > 0 else {
            let count = min(connection.pointee.incomingData.padding, input.count)
            connection.pointee.incomingData.padding -= count
            input = Bytes(rebasing: input[count...])
            return
        }
        let count = min(remaining, input.count)
        bufferData(Bytes(rebasing: input[..<count]))
        input = Bytes(rebasing: input[count...])
        connection.pointee.incomingData.remaining -= count
        if count == remaining { endData() }
    }

    private func bufferData(_ data: UnsafeRawBufferPointer) {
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

    private func resetForInvalidData(_ data: UnsafeRawBufferPointer, _ stream: UnsafeMutablePointer<HTTP2Stream>) {
        HTTP2StreamTermination.creditConnectionWindow(data.count, stream.pointee.connection)
        HTTP2StreamTermination.resetForViolation(stream)
    }

    private func endData() {
        guard connection.pointee.incomingData.endsStream,
            let stream = connection.pointee.store.pointee.findStream(
                connection.pointee.incomingData.streamID, on: connection)
        else { return }
        HTTP2StreamTermination.didReceiveEndStream(of: stream)
    }

    // MARK: - HEADERS and CONTINUATION (RFC 9113 section 4.3)

    // Every header block is decoded, even for a closed or refused stream, because later blocks depend on the HPACK
    // dynamic table.

    private func handleHeaders(_ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer) throws(HTTP2ErrorCode) {
        connection.pointee.pingsSinceActivity = 0
        guard header.streamID != 0, let block = header.content(of: payload) else { throw .protocolError }
        connection.pointee.incomingHead =
            connection.pointee.isFrontend
            ? try startRequestBlock(header) : try startResponseBlock(header)
        connection.pointee.incomingHead.streamID = header.streamID
        connection.pointee.incomingHead.endsStream = header.flags.contains(.endStream)
        connection.pointee.incomingHead.isMalformed = header.dependsOnItself(payload)
        connection.pointee.decoder.startBlock()
        try decode(block, isLast: header.flags.contains(.endHeaders))
    }

    private func handleContinuation(
        _ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer
    ) throws(HTTP2ErrorCode) {
        connection.pointee.incomingHead.continuations += 1
        let maxBytes = connection.pointee.isFrontend ? connection.pointee.maxHeadBytes : HeadLimits.maximumBytes
        if connection.pointee.incomingHead.continuations > maxBytes / HTTP2FrameHeader.maxPayloadSize + 8 {
            connection.pointee.floodKind = .continuations
            throw .enhanceYourCalm
        }
        try decode(payload, isLast: header.flags.contains(.endHeaders))
    }

    private func startRequestBlock(
        _ header: HTTP2FrameHeader
    ) throws(HTTP2ErrorCode) -> HTTP2Connection.IncomingHeaderBlock {
        let store = connection.pointee.store
        if let stream = store.pointee.findStream(header.streamID, on: connection) {
            if stream.pointee.flags.contains(.inputEnded) { throw .streamClosed }
            HTTP2FrontendSession.startHead(connection)
            return HTTP2Connection.IncomingHeaderBlock(stream: stream, validator: HTTP2HeadValidator(.trailer))
        }
        guard header.streamID & 1 == 1 else { throw .protocolError }
        // The stream is already closed or was refused, which the client may not have known yet. Decode the block and
        // discard it.
        guard header.streamID > connection.pointee.highestPeerStreamID else {
            return HTTP2Connection.IncomingHeaderBlock(validator: HTTP2HeadValidator(.trailer))
        }
        connection.pointee.highestPeerStreamID = header.streamID
        if connection.pointee.isGoingAway { return HTTP2Connection.IncomingHeaderBlock() }
        guard connection.pointee.openStreams < connection.pointee.maxStreams else {
            HTTP2FrameWriter.sendReset(header.streamID, .refusedStream, to: connection)
            return HTTP2Connection.IncomingHeaderBlock()
        }
        connection.pointee.lastAcceptedStreamID = header.streamID
        HTTP2FrontendSession.startHead(connection)
        return HTTP2Connection.IncomingHeaderBlock(
            stream: store.pointee.insert(header.streamID, on: connection), validator: HTTP2HeadValidator(.request))
    }

    private func startResponseBlock(
        _ header: HTTP2FrameHeader
    ) throws(HTTP2ErrorCode) -> HTTP2Connection.IncomingHeaderBlock {
        guard let stream = connection.pointee.store.pointee.findStream(header.streamID, on: connection) else {
            if isIdle(header.streamID) { throw .protocolError }
            return HTTP2Connection.IncomingHeaderBlock()
        }
        if stream.pointee.flags.contains(.inputEnded) { throw .streamClosed }
        return HTTP2Connection.IncomingHeaderBlock(
            stream: stream,
            validator: HTTP2HeadValidator(stream.pointee.responseTranslator.hasFinalHead ? .trailer : .response))
    }

    private func decode(_ block: UnsafeRawBufferPointer, isLast: Bool) throws(HTTP2ErrorCode) {
        let store = connection.pointee.store
        if connection.pointee.partialField.isEmpty {
            let count = try decodeFields(block)
            if count < block.count {
                let rest = UnsafeRawBufferPointer(rebasing: block[count...])
                connection.pointee.partialField = store.pointee.pool.acquire(copying: rest)
            }
        } else {
            store.pointee.pool.append(block, to: &connection.pointee.partialField)
            let count = try decodeFields(connection.pointee.partialField.bytes)
            store.pointee.pool.removeFirst(count, of: &connection.pointee.partialField)
        }
        guard isLast else { return }
        guard connection.pointee.partialField.isEmpty else { throw .compressionError }
        let head = connection.pointee.incomingHead
        connection.pointee.incomingHead = HTTP2Connection.IncomingHeaderBlock()
        endHeaderBlock(head)
    }

    /// Decodes the complete HPACK fields in `block`, validates them and adds them to the message that their stream is
    /// receiving.
    ///
    /// - Returns: The number of bytes consumed.
    private func decodeFields(_ block: UnsafeRawBufferPointer) throws(HTTP2ErrorCode) -> Int {
        let scratch = connection.pointee.store.pointee.hpackScratch
        var position = 0
        while var field = try connection.pointee.decoder.next(block, at: &position, scratch) {
            guard let stream = connection.pointee.incomingHead.stream else {
                // A new request that reuses an old stream ID would never get a response, so it is a connection error
                // (RFC 9113 section 5.1.1).
                if connection.pointee.incomingHead.validator.section == .trailer, field.name.first == .colon {
                    throw .protocolError
                }
                continue
            }
            if connection.pointee.incomingHead.isMalformed { continue }
            if !field.isValid { field.trimValue() }
            switch connection.pointee.incomingHead.validator.check(field) {
            case .ignore: break
            case .malformed: connection.pointee.incomingHead.isMalformed = true
            case .forward:
                if connection.pointee.isFrontend {
                    HTTP2FrontendSession.handleField(field, connection)
                } else {
                    HTTP2BackendSession.handleField(field, stream, connection)
                }
            }
        }
        return position
    }

    private func endHeaderBlock(_ head: HTTP2Connection.IncomingHeaderBlock) {
        let translator = connection.pointee.requestTranslator
        connection.pointee.requestTranslator = nil
        defer { if let translator { connection.pointee.store.pointee.releaseTranslator(translator) } }
        guard let stream = head.stream else { return }
        guard !head.isMalformed, head.validator.isComplete(endsStream: head.endsStream) else {
            if let translator, head.validator.section == .request {
                HTTP2FrontendSession.keepForLog(translator, stream)
            }
            return HTTP2StreamTermination.resetForViolation(stream)
        }
        if let translator {
            HTTP2FrontendSession.endHead(head, translator, stream, connection)
        } else {
            HTTP2BackendSession.endHead(head, stream, connection)
        }
        if head.endsStream, !stream.pointee.flags.contains(.closedOnWire) {
            HTTP2StreamTermination.didReceiveEndStream(of: stream)
        }
    }

    // MARK: - Control frames (RFC 9113 section 6)

    private func handleSettings(_ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer) throws(HTTP2ErrorCode) {
        guard header.streamID == 0 else { throw .protocolError }
        let isAck = header.flags.contains(.ack)
        guard payload.count % 6 == 0, !isAck || payload.isEmpty else { throw .frameSizeError }
        guard HTTP2StreamTermination.checkFlood(.settings, connection) else { return }
        if isAck {
            guard !connection.pointee.isFrontend, connection.pointee.roundTripTime == .zero else { return }
            connection.pointee.roundTripTime = connection.pointee.store.pointee.now - connection.pointee.settingsSentAt
            return
        }
        for start in stride(from: 0, to: payload.count, by: 6) {
            try applySetting(
                UInt16(payload[start]) << 8 | UInt16(payload[start + 1]), payload.bigEndianUInt32(at: start + 2))
        }
        HTTP2FrameWriter.sendFrame(.settings, .ack, to: connection)
        connection.pointee.pendingAcks += 1
        guard connection.pointee.phase == .awaitingSettings else { return }
        connection.pointee.phase = .settingsReceived
        connection.pointee.store.pointee.didReceiveFirstSettings(of: connection)
    }

    private func applySetting(_ setting: UInt16, _ value: UInt32) throws(HTTP2ErrorCode) {
        switch setting {
        // The settings are HEADER_TABLE_SIZE (1), ENABLE_PUSH (2), MAX_CONCURRENT_STREAMS (3), INITIAL_WINDOW_SIZE (4),
        // MAX_FRAME_SIZE (5), MAX_HEADER_LIST_SIZE (6) and ENABLE_CONNECT_PROTOCOL (8).
        case 1: connection.pointee.encoder.setMaxTableSize(Int(value))
        case 2: guard value <= (connection.pointee.isFrontend ? 1 : 0) else { throw .protocolError }
        case 3: connection.pointee.peerMaxStreams = value
        case 4: try setInitialWindowSize(value)
        case 5: guard 16_384..<1 << 24 ~= value else { throw .protocolError }
        case 6: connection.pointee.peerMaxHeaderListSize = Int(value)
        case 8:
            guard value <= 1 else { throw .protocolError }
            connection.pointee.peerAllowsConnect = value == 1
        default: break
        }
    }

    /// Applies SETTINGS_INITIAL_WINDOW_SIZE, which also adjusts the send windows of existing streams (RFC 9113 section
    /// 6.9.2).
    private func setInitialWindowSize(_ value: UInt32) throws(HTTP2ErrorCode) {
        guard let size = Int32(exactly: value) else { throw .flowControlError }
        let change = size - connection.pointee.initialStreamWindow
        connection.pointee.initialStreamWindow = size
        var next = connection.pointee.firstStream
        while let stream = next {
            let (window, isOverflow) = stream.pointee.sendWindow.addingReportingOverflow(change)
            if isOverflow { throw .flowControlError }
            stream.pointee.sendWindow = window
            next = stream.pointee.next
        }
        connection.pointee.store.pointee.markDirty(connection)
    }

    private func handlePing(_ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer) throws(HTTP2ErrorCode) {
        guard header.streamID == 0 else { throw .protocolError }
        guard payload.count == 8 else { throw .frameSizeError }
        guard HTTP2StreamTermination.checkFlood(.pings, connection) else { return }
        if header.flags.contains(.ack) { return sendFinalGoAway() }
        let opaqueData = UInt64(payload.bigEndianUInt32(at: 0)) << 32 | UInt64(payload.bigEndianUInt32(at: 4))
        HTTP2FrameWriter.sendFrame(.ping, .ack, opaqueData, bytes: 8, to: connection)
        connection.pointee.pendingAcks += 1
    }

    /// Sends the second GOAWAY of a graceful shutdown, if one is in progress. Call this on a PING acknowledgement,
    /// which proves that the client has seen the first GOAWAY and opens no more streams.
    private func sendFinalGoAway() {
        guard connection.pointee.phase == .shutdownAnnounced else { return }
        connection.pointee.phase = .draining
        connection.pointee.isGoingAway = true
        HTTP2FrameWriter.sendGoAway(connection.pointee.lastAcceptedStreamID, .noError, to: connection)
    }

    private func handleWindowUpdate(
        _ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer
    ) throws(HTTP2ErrorCode) {
        guard payload.count == 4 else { throw .frameSizeError }
        let increment = Int32(payload.bigEndianUInt32(at: 0) & 0x7fff_ffff)
        guard increment > 0, header.streamID == 0 || !isIdle(header.streamID) else { throw .protocolError }
        if header.streamID == 0 {
            let (window, isOverflow) = connection.pointee.sendWindow.addingReportingOverflow(increment)
            if isOverflow { throw .flowControlError }
            connection.pointee.sendWindow = window
            connection.pointee.peakSendWindow = max(connection.pointee.peakSendWindow, window)
        } else if let stream = connection.pointee.store.pointee.findStream(header.streamID, on: connection) {
            let (window, isOverflow) = stream.pointee.sendWindow.addingReportingOverflow(increment)
            if isOverflow { return HTTP2StreamTermination.resetForViolation(stream, .flowControlError) }
            stream.pointee.sendWindow = window
        }
        if connection.pointee.sendQueueHead != nil { connection.pointee.store.pointee.markDirty(connection) }
    }

    private func handleRSTStream(_ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer) throws(HTTP2ErrorCode) {
        guard header.streamID != 0, !isIdle(header.streamID) else { throw .protocolError }
        guard payload.count == 4 else { throw .frameSizeError }
        guard let stream = connection.pointee.store.pointee.findStream(header.streamID, on: connection) else { return }
        // Some clients reset every stream after its response, which cancels no work.
        guard stream.pointee.flags.contains(.endSent) || HTTP2StreamTermination.checkFlood(.resets, connection) else {
            return
        }
        let code = HTTP2ErrorCode(rawValue: payload.bigEndianUInt32(at: 0)) ?? .internalError
        if code != .refusedStream, !stream.pointee.flags.contains(.inputEnded) { stream.pointee.failure = .reset(code) }
        HTTP2StreamTermination.close(stream, code)
    }

    private func handleGoAway(_ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer) throws(HTTP2ErrorCode) {
        guard header.streamID == 0 else { throw .protocolError }
        guard payload.count >= 8 else { throw .frameSizeError }
        connection.pointee.isGoingAway = true
        if connection.pointee.isFrontend { return }
        if connection.pointee.phase != .finished { connection.pointee.phase = .draining }
        let lastStreamID = Int32(payload.bigEndianUInt32(at: 0) & 0x7fff_ffff)
        var next = connection.pointee.firstStream
        while let stream = next {
            next = stream.pointee.next
            let isRefused = stream.pointee.id > lastStreamID && !stream.pointee.flags.contains(.closedOnWire)
            guard isRefused else { continue }
            if payload.bigEndianUInt32(at: 4) == HTTP2ErrorCode.http11Required.rawValue {
                stream.pointee.failure = .reset(.http11Required)
            }
            HTTP2StreamTermination.close(stream, .refusedStream)
        }
    }

    /// Validates a PRIORITY frame. Its content is deprecated (RFC 9113 section 5.3.2) and has no effect.
    private func handlePriority(_ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer) throws(HTTP2ErrorCode) {
        guard header.streamID != 0 else { throw .protocolError }
        guard payload.count == 5 else { throw .frameSizeError }
        guard header.dependsOnItself(payload) else { return }
        // RST_STREAM must not be sent for an idle stream, so the error then concerns the connection.
        guard let stream = connection.pointee.store.pointee.findStream(header.streamID, on: connection) else {
            throw .protocolError
        }
        HTTP2StreamTermination.resetForViolation(stream)
    }

    /// Handles PRIORITY_UPDATE (RFC 9218 section 7.1). An update for a stream that is not open yet is ignored, because
    /// its request carries the priority too.
    private func handlePriorityUpdate(
        _ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer
    ) throws(HTTP2ErrorCode) {
        guard connection.pointee.isFrontend else { return }
        guard header.streamID == 0 else { throw .protocolError }
        guard payload.count >= 4 else { throw .frameSizeError }
        let streamID = Int32(payload.bigEndianUInt32(at: 0) & 0x7fff_ffff)
        guard streamID != 0 else { throw .protocolError }
        guard let stream = connection.pointee.store.pointee.findStream(streamID, on: connection) else { return }
        stream.pointee.priority = StreamPriority(UnsafeRawBufferPointer(rebasing: payload[4...]))
    }
}
