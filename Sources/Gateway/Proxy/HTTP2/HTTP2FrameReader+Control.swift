import Glibc

/// Handles the control frames: SETTINGS, PING, WINDOW_UPDATE, RST_STREAM, GOAWAY and PRIORITY_UPDATE (RFC 9113 section
/// 6).
extension HTTP2FrameReader {
    static func readSettings(
        _ head: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        guard head.stream == 0 else { throw .protocolError }
        let isAnswer = head.flags.contains(.acknowledgement)
        guard payload.count % 6 == 0, !isAnswer || payload.isEmpty else { throw .frameSizeError }
        if !HTTP2StreamLifecycle.note(.settings, carrier) || isAnswer { return }
        for start in stride(from: 0, to: payload.count, by: 6) {
            try take(UInt16(payload[start]) << 8 | UInt16(payload[start + 1]), payload.number(at: start + 2), carrier)
        }
        HTTP2FrameWriter.write(.settings, .acknowledgement, to: carrier)
        carrier.pointee.repliesHeld += 1
        guard carrier.pointee.phase == .greeting else { return }
        carrier.pointee.phase = .greeted
        carrier.pointee.store.pointee.tell(of: carrier)
    }

    private static func take(
        _ setting: UInt16, _ value: UInt32, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        switch setting {
        // The settings are HEADER_TABLE_SIZE (1), ENABLE_PUSH (2), MAX_CONCURRENT_STREAMS (3), INITIAL_WINDOW_SIZE (4),
        // MAX_FRAME_SIZE (5) and ENABLE_CONNECT_PROTOCOL (8).
        case 1: carrier.pointee.encoder.setLimit(Int(value))
        case 2: guard value <= (carrier.pointee.isServing ? 1 : 0) else { throw .protocolError }
        case 3: carrier.pointee.streamLimit = value
        case 4: try setWindow(value, carrier)
        case 5: guard 16_384..<1 << 24 ~= value else { throw .protocolError }
        case 8: guard value <= 1 else { throw .protocolError }
        default: break
        }
    }

    /// Applies SETTINGS_INITIAL_WINDOW_SIZE, which also adjusts the send windows of existing streams (RFC 9113 section
    /// 6.9.2).
    private static func setWindow(
        _ value: UInt32, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        guard let size = Int32(exactly: value) else { throw .flowControlError }
        let change = size - carrier.pointee.streamWindow
        carrier.pointee.streamWindow = size
        var next = carrier.pointee.firstStream
        while let channel = next {
            let (window, isOverflow) = channel.pointee.sendWindow.addingReportingOverflow(change)
            if isOverflow { throw .flowControlError }
            channel.pointee.sendWindow = window
            next = channel.pointee.next
        }
        carrier.pointee.store.pointee.markDirty(carrier)
    }

    static func readPing(
        _ head: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        guard head.stream == 0 else { throw .protocolError }
        guard payload.count == 8 else { throw .frameSizeError }
        guard HTTP2StreamLifecycle.note(.pings, carrier) else { return }
        if head.flags.contains(.acknowledgement) { return sayLast(carrier) }
        let content = UInt64(payload.number(at: 0)) << 32 | UInt64(payload.number(at: 4))
        HTTP2FrameWriter.write(.ping, .acknowledgement, content, bytes: 8, to: carrier)
        carrier.pointee.repliesHeld += 1
    }

    /// Completes a graceful shutdown when the PING is acknowledged. The client has then seen the first GOAWAY, so the
    /// last accepted stream is final.
    private static func sayLast(_ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        guard carrier.pointee.phase == .warned else { return }
        carrier.pointee.phase = .leaving
        carrier.pointee.isEnding = true
        HTTP2FrameWriter.sayFarewell(carrier.pointee.lastTaken, .none, to: carrier)
    }

    static func readWindow(
        _ head: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        guard payload.count == 4 else { throw .frameSizeError }
        let count = Int32(payload.number(at: 0) & 0x7fff_ffff)
        guard count > 0, head.stream == 0 || !isIdle(head.stream, carrier) else { throw .protocolError }
        if head.stream == 0 {
            let (window, isOverflow) = carrier.pointee.sendWindow.addingReportingOverflow(count)
            if isOverflow { throw .flowControlError }
            carrier.pointee.sendWindow = window
        } else if let channel = carrier.pointee.store.pointee.stream(head.stream, on: carrier) {
            let (window, isOverflow) = channel.pointee.sendWindow.addingReportingOverflow(count)
            if isOverflow { return HTTP2StreamLifecycle.refuse(channel, .flowControlError) }
            channel.pointee.sendWindow = window
        }
        if carrier.pointee.firstWaiting != nil { carrier.pointee.store.pointee.markDirty(carrier) }
    }

    static func readReset(
        _ head: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        guard head.stream != 0, !isIdle(head.stream, carrier) else { throw .protocolError }
        guard payload.count == 4 else { throw .frameSizeError }
        guard HTTP2StreamLifecycle.note(.resets, carrier),
            let channel = carrier.pointee.store.pointee.stream(head.stream, on: carrier)
        else { return }
        HTTP2StreamLifecycle.end(channel, HTTP2ErrorCode(rawValue: payload.number(at: 0)) ?? .internalError)
    }

    static func readFarewell(
        _ head: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        guard head.stream == 0 else { throw .protocolError }
        guard payload.count >= 8 else { throw .frameSizeError }
        carrier.pointee.isEnding = true
        if carrier.pointee.isServing { return }
        if carrier.pointee.phase != .over { carrier.pointee.phase = .leaving }
        let last = Int32(payload.number(at: 0) & 0x7fff_ffff)
        var next = carrier.pointee.firstStream
        while let channel = next {
            next = channel.pointee.next
            let isRefused = channel.pointee.id > last && !channel.pointee.flags.contains(.gone)
            if isRefused { HTTP2StreamLifecycle.end(channel, .refusedStream) }
        }
    }

    /// Handles PRIORITY_UPDATE (RFC 9218 section 7.1). An update for a stream that is not open yet is ignored, because
    /// its request carries the priority too.
    static func readPriority(
        _ head: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        guard carrier.pointee.isServing else { return }
        guard head.stream == 0 else { throw .protocolError }
        guard payload.count >= 4 else { throw .frameSizeError }
        let stream = Int32(payload.number(at: 0) & 0x7fff_ffff)
        guard stream != 0 else { throw .protocolError }
        guard let channel = carrier.pointee.store.pointee.stream(stream, on: carrier) else { return }
        channel.pointee.priority = StreamPriority(UnsafeRawBufferPointer(rebasing: payload[4...]))
    }
}
