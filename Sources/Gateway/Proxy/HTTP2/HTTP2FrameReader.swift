import Posix

/// Parses the incoming frames of an HTTP/2 connection (RFC 9113 section 4) and records their effects on its streams.
/// `HTTP2Layer` then reports those effects to the worker. Connection errors are thrown.
enum HTTP2FrameReader {
    private typealias Bytes = UnsafeRawBufferPointer

    static func read(_ bytes: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>) throws(HTTP2ErrorCode) {
        var rest = bytes
        if carrier.pointee.prefaceLeft > 0 { try readPreface(&rest, carrier) }
        while !rest.isEmpty {
            if carrier.pointee.openData.count + carrier.pointee.openData.padding > 0 {
                try readData(&rest, carrier)
            } else if carrier.pointee.partFrame.isEmpty {
                let needed = try neededBytes(rest)
                if rest.count < needed {
                    carrier.pointee.partFrame = carrier.pointee.store.pointee.pool.hold(copyOf: rest)
                    return
                }
                try take(Bytes(rebasing: rest[..<needed]), carrier)
                rest = Bytes(rebasing: rest[needed...])
            } else {
                try completeFrame(&rest, carrier)
            }
            if let fault = carrier.pointee.fault { throw fault }
        }
    }

    private static func readPreface(
        _ rest: inout UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        let preface = ConnectionPreface.text
        let left = carrier.pointee.prefaceLeft
        let count = min(left, rest.count)
        let wanted = Bytes(start: preface.utf8Start + preface.utf8CodeUnitCount - left, count: count)
        guard Bytes(rebasing: rest[..<count]).isExactly(wanted) else { throw .protocolError }
        carrier.pointee.prefaceLeft -= count
        rest = Bytes(rebasing: rest[count...])
    }

    /// Returns how many bytes of a frame must have arrived before it can be handled. That is the whole frame, except
    /// for DATA, whose payload is streamed.
    @inline(__always)
    private static func neededBytes(_ bytes: UnsafeRawBufferPointer) throws(HTTP2ErrorCode) -> Int {
        guard bytes.count >= HTTP2FrameHeader.byteCount else { return HTTP2FrameHeader.byteCount }
        let head = HTTP2FrameHeader(bytes)
        guard head.length <= HTTP2FrameHeader.longestPayload else { throw .frameSizeError }
        guard head.kind == HTTP2FrameType.data.rawValue else { return HTTP2FrameHeader.byteCount + head.length }
        return HTTP2FrameHeader.byteCount + (head.flags.contains(.padded) ? min(1, head.length) : 0)
    }

    private static func completeFrame(
        _ rest: inout UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        let store = carrier.pointee.store
        let missing = try neededBytes(carrier.pointee.partFrame.bytes) - Int(carrier.pointee.partFrame.count)
        let count = min(missing, rest.count)
        store.pointee.pool.append(Bytes(rebasing: rest[..<count]), to: &carrier.pointee.partFrame)
        rest = Bytes(rebasing: rest[count...])
        guard try neededBytes(carrier.pointee.partFrame.bytes) == Int(carrier.pointee.partFrame.count) else { return }
        var frame = carrier.pointee.partFrame
        carrier.pointee.partFrame = .none
        defer { store.pointee.pool.giveBack(&frame) }
        try take(frame.bytes, carrier)
    }

    private static func take(
        _ frame: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        let head = HTTP2FrameHeader(frame)
        let payload = Bytes(rebasing: frame[HTTP2FrameHeader.byteCount...])
        let kind = HTTP2FrameType(rawValue: head.kind)
        if !carrier.pointee.hasSettings {
            guard kind == .settings, !head.flags.contains(.acknowledgement) else { throw .protocolError }
            carrier.pointee.hasSettings = true
        }
        // No other frame may be interleaved with a header block, and CONTINUATION is valid only inside one.
        let isWithinHead = carrier.pointee.openHead.stream != 0
        guard isWithinHead == (kind == .continuation), !isWithinHead || head.stream == carrier.pointee.openHead.stream
        else { throw .protocolError }
        carrier.pointee.wasHeard = true
        switch kind {
        case .data: try beginData(head, payload, carrier)
        case .headers: try readHead(head, payload, carrier)
        case .continuation: try continueHead(head, payload, carrier)
        case .settings: try readSettings(head, payload, carrier)
        case .ping: try readPing(head, payload, carrier)
        case .windowUpdate: try readWindow(head, payload, carrier)
        case .reset: try readReset(head, payload, carrier)
        case .goAway: try readFarewell(head, payload, carrier)
        case .priority:
            guard head.stream != 0 else { throw .protocolError }
            guard payload.count == 5 else { throw .frameSizeError }
        case .priorityUpdate: try readPriority(head, payload, carrier)
        case .pushPromise: throw .protocolError
        case nil: break
        }
    }

    /// Returns whether the stream is idle, meaning that it has never been opened. Frames for a closed stream, in
    /// contrast, may still be in flight.
    static func isIdle(_ stream: Int32, _ carrier: UnsafeMutablePointer<HTTP2Connection>) -> Bool {
        let isOwn = (stream & 1 == 1) != carrier.pointee.isServing
        return isOwn ? stream >= carrier.pointee.nextStream : stream > carrier.pointee.lastStream
    }

    // MARK: DATA frames

    private static func beginData(
        _ head: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        carrier.pointee.hasSpoken = true
        let padding = head.flags.contains(.padded) ? payload.first.map { Int($0) + 1 } : 0
        guard let padding, padding <= head.length, head.stream != 0, !isIdle(head.stream, carrier) else {
            throw .protocolError
        }
        let endsStream = head.flags.contains(.endStream)
        if head.length == 0, !endsStream, !HTTP2StreamLifecycle.note(.emptyFrames, carrier) { return }
        guard carrier.pointee.window.receive(head.length) else { throw .flowControlError }
        // Check whether a WINDOW_UPDATE is due, because this frame may have used up the connection window for a stream
        // that is stalled.
        HTTP2StreamLifecycle.useConnection(0, carrier)
        if let channel = carrier.pointee.store.pointee.stream(head.stream, on: carrier) {
            if channel.pointee.flags.contains(.inputEnded) { throw .streamClosed }
            if !channel.pointee.window.receive(head.length) { HTTP2StreamLifecycle.refuse(channel, .flowControlError) }
            if padding > 0 { HTTP2StreamLifecycle.use(padding, of: channel) }
        } else if padding > 0 {
            HTTP2StreamLifecycle.useConnection(padding, carrier)
        }
        carrier.pointee.openData = HTTP2Connection.IncomingDataFrame(
            stream: head.stream, count: head.length - padding, padding: max(0, padding - 1), endsStream: endsStream)
        if head.length - padding == 0 { endData(carrier) }
    }

    private static func readData(
        _ rest: inout UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        let left = carrier.pointee.openData.count
        guard left > 0 else {
            let count = min(carrier.pointee.openData.padding, rest.count)
            carrier.pointee.openData.padding -= count
            rest = Bytes(rebasing: rest[count...])
            return
        }
        let count = min(left, rest.count)
        takeData(Bytes(rebasing: rest[..<count]), carrier)
        rest = Bytes(rebasing: rest[count...])
        carrier.pointee.openData.count -= count
        if count == left { endData(carrier) }
    }

    private static func takeData(_ data: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        let store = carrier.pointee.store
        guard let channel = store.pointee.stream(carrier.pointee.openData.stream, on: carrier) else {
            // The stream is closed, so discard its data and credit the connection window, which the other streams need.
            return HTTP2StreamLifecycle.useConnection(data.count, carrier)
        }
        if !carrier.pointee.isServing {
            if channel.pointee.flags.contains(.closing) { return HTTP2StreamLifecycle.use(data.count, of: channel) }
            if !channel.pointee.answer.isBegun { return refuse(data, channel) }
        }
        if let left = channel.pointee.restLength {
            guard data.count <= left else { return refuse(data, channel) }
            channel.pointee.restLength = left - UInt64(data.count)
        }
        store.pointee.pool.append(data, to: &channel.pointee.data)
        if channel.pointee.canReceive { store.pointee.enqueue(channel) }
    }

    private static func refuse(_ data: UnsafeRawBufferPointer, _ channel: UnsafeMutablePointer<HTTP2Stream>) {
        HTTP2StreamLifecycle.useConnection(data.count, channel.pointee.carrier)
        HTTP2StreamLifecycle.refuse(channel)
    }

    private static func endData(_ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        guard carrier.pointee.openData.endsStream,
            let channel = carrier.pointee.store.pointee.stream(carrier.pointee.openData.stream, on: carrier)
        else { return }
        HTTP2StreamLifecycle.heardEnd(of: channel)
    }
}
