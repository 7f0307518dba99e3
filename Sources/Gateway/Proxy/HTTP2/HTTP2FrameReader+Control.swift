import Glibc
import HTTP
import Posix

/// Handles the control frames: SETTINGS, PING, WINDOW_UPDATE, RST_STREAM, GOAWAY and PRIORITY_UPDATE (RFC 9113 section
/// 6).
extension HTTP2FrameReader {
    static func handleSettings(
        _ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer,
        _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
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
                UInt16(payload[start]) << 8 | UInt16(payload[start + 1]), payload.bigEndianUInt32(at: start + 2),
                connection)
        }
        HTTP2FrameWriter.sendFrame(.settings, .ack, to: connection)
        connection.pointee.pendingAcks += 1
        guard connection.pointee.phase == .awaitingSettings else { return }
        connection.pointee.phase = .settingsReceived
        connection.pointee.store.pointee.didReceiveFirstSettings(of: connection)
    }

    private static func applySetting(
        _ setting: UInt16, _ value: UInt32, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        switch setting {
        // The settings are HEADER_TABLE_SIZE (1), ENABLE_PUSH (2), MAX_CONCURRENT_STREAMS (3), INITIAL_WINDOW_SIZE (4),
        // MAX_FRAME_SIZE (5), MAX_HEADER_LIST_SIZE (6) and ENABLE_CONNECT_PROTOCOL (8).
        case 1: connection.pointee.encoder.setMaxTableSize(Int(value))
        case 2: guard value <= (connection.pointee.isFrontend ? 1 : 0) else { throw .protocolError }
        case 3: connection.pointee.peerMaxStreams = value
        case 4: try setInitialWindowSize(value, connection)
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
    private static func setInitialWindowSize(
        _ value: UInt32, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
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

    static func handlePing(
        _ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer,
        _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        guard header.streamID == 0 else { throw .protocolError }
        guard payload.count == 8 else { throw .frameSizeError }
        guard HTTP2StreamTermination.checkFlood(.pings, connection) else { return }
        if header.flags.contains(.ack) { return sendFinalGoAway(connection) }
        let opaqueData = UInt64(payload.bigEndianUInt32(at: 0)) << 32 | UInt64(payload.bigEndianUInt32(at: 4))
        HTTP2FrameWriter.sendFrame(.ping, .ack, opaqueData, bytes: 8, to: connection)
        connection.pointee.pendingAcks += 1
    }

    /// Sends the second GOAWAY of a graceful shutdown, if one is in progress. Call this on a PING acknowledgement,
    /// which proves that the client has seen the first GOAWAY and opens no more streams.
    private static func sendFinalGoAway(_ connection: UnsafeMutablePointer<HTTP2Connection>) {
        guard connection.pointee.phase == .shutdownAnnounced else { return }
        connection.pointee.phase = .draining
        connection.pointee.isGoingAway = true
        HTTP2FrameWriter.sendGoAway(connection.pointee.lastAcceptedStreamID, .noError, to: connection)
    }

    static func handleWindowUpdate(
        _ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer,
        _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        guard payload.count == 4 else { throw .frameSizeError }
        let increment = Int32(payload.bigEndianUInt32(at: 0) & 0x7fff_ffff)
        guard increment > 0, header.streamID == 0 || !isIdle(header.streamID, connection) else { throw .protocolError }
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

    static func handleRSTStream(
        _ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer,
        _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        guard header.streamID != 0, !isIdle(header.streamID, connection) else { throw .protocolError }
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

    static func handleGoAway(
        _ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer,
        _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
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
    static func handlePriority(
        _ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer,
        _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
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
    static func handlePriorityUpdate(
        _ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer,
        _ connection: UnsafeMutablePointer<HTTP2Connection>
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
