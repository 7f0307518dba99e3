/// Handles HEADERS and CONTINUATION frames (RFC 9113 section 4.3). Every header block is decoded, even for a closed or
/// refused stream, because later blocks depend on the HPACK dynamic table.
extension HTTP2FrameReader {
    static func readHead(
        _ head: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        carrier.pointee.hasSpoken = true
        guard head.stream != 0, let block = head.content(of: payload) else { throw .protocolError }
        carrier.pointee.openHead =
            carrier.pointee.isServing ? try beginRequest(head, carrier) : try beginAnswer(head, carrier)
        carrier.pointee.openHead.stream = head.stream
        carrier.pointee.openHead.endsStream = head.flags.contains(.endStream)
        carrier.pointee.decoder.begin()
        try decode(block, isLast: head.flags.contains(.endHeaders), carrier)
    }

    static func continueHead(
        _ head: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        carrier.pointee.openHead.continuations += 1
        if carrier.pointee.openHead.continuations > carrier.pointee.headBytes / HTTP2FrameHeader.longestPayload + 8 {
            carrier.pointee.excess = .continuations
            throw .enhanceYourCalm
        }
        try decode(payload, isLast: head.flags.contains(.endHeaders), carrier)
    }

    private static func beginRequest(
        _ head: HTTP2FrameHeader, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) -> HTTP2Connection.IncomingHeaderBlock {
        let store = carrier.pointee.store
        if let channel = store.pointee.stream(head.stream, on: carrier) {
            if channel.pointee.flags.contains(.inputEnded) { throw .streamClosed }
            HTTP2FrontendSession.beginHead(carrier)
            return HTTP2Connection.IncomingHeaderBlock(channel: channel, rules: HTTP2HeadValidator(.trailer))
        }
        guard head.stream & 1 == 1 else { throw .protocolError }
        // The stream is already closed or was refused, which the client may not have known yet. Decode the block and
        // discard it.
        guard head.stream > carrier.pointee.lastStream else { return HTTP2Connection.IncomingHeaderBlock(rules: HTTP2HeadValidator(.trailer)) }
        carrier.pointee.lastStream = head.stream
        if carrier.pointee.isEnding { return HTTP2Connection.IncomingHeaderBlock() }
        guard carrier.pointee.openStreams < carrier.pointee.allowedStreams else {
            let reason = UInt64(HTTP2ErrorCode.refusedStream.rawValue)
            HTTP2FrameWriter.write(.reset, on: head.stream, reason, bytes: 4, to: carrier)
            return HTTP2Connection.IncomingHeaderBlock()
        }
        carrier.pointee.lastTaken = head.stream
        HTTP2FrontendSession.beginHead(carrier)
        return HTTP2Connection.IncomingHeaderBlock(channel: store.pointee.insert(head.stream, on: carrier), rules: HTTP2HeadValidator(.request))
    }

    private static func beginAnswer(
        _ head: HTTP2FrameHeader, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) -> HTTP2Connection.IncomingHeaderBlock {
        guard let channel = carrier.pointee.store.pointee.stream(head.stream, on: carrier) else {
            if isIdle(head.stream, carrier) { throw .protocolError }
            return HTTP2Connection.IncomingHeaderBlock()
        }
        if channel.pointee.flags.contains(.inputEnded) { throw .streamClosed }
        return HTTP2Connection.IncomingHeaderBlock(
            channel: channel, rules: HTTP2HeadValidator(channel.pointee.answer.isBegun ? .trailer : .response))
    }

    private static func decode(
        _ block: UnsafeRawBufferPointer, isLast: Bool, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        let store = carrier.pointee.store
        if carrier.pointee.partField.isEmpty {
            let count = try takeFields(block, carrier)
            if count < block.count {
                let rest = UnsafeRawBufferPointer(rebasing: block[count...])
                carrier.pointee.partField = store.pointee.pool.hold(copyOf: rest)
            }
        } else {
            store.pointee.pool.append(block, to: &carrier.pointee.partField)
            let count = try takeFields(carrier.pointee.partField.bytes, carrier)
            store.pointee.pool.removeFirst(count, of: &carrier.pointee.partField)
        }
        guard isLast else { return }
        guard carrier.pointee.partField.isEmpty else { throw .compressionError }
        let head = carrier.pointee.openHead
        carrier.pointee.openHead = HTTP2Connection.IncomingHeaderBlock()
        end(head, carrier)
    }

    /// Decodes and dispatches the complete fields in `block`.
    ///
    /// - Returns: The number of bytes consumed.
    private static func takeFields(
        _ block: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) -> Int {
        let texts = carrier.pointee.store.pointee.texts
        var position = 0
        while var field = try carrier.pointee.decoder.next(block, at: &position, texts) {
            guard let channel = carrier.pointee.openHead.channel else {
                // A new request that reuses an old stream ID would never get a response, so it is a connection error
                // (RFC 9113 section 5.1.1).
                if carrier.pointee.openHead.rules.section == .trailer, field.name.first == .colon {
                    throw .protocolError
                }
                continue
            }
            if carrier.pointee.openHead.isMalformed { continue }
            if !field.isSound, !carrier.pointee.isServing { field.trim() }
            switch carrier.pointee.openHead.rules.judge(field) {
            case .isIdle: break
            case .isMalformed: carrier.pointee.openHead.isMalformed = true
            case .goesOn:
                if carrier.pointee.isServing {
                    HTTP2FrontendSession.take(field, carrier)
                } else {
                    HTTP2BackendSession.take(field, channel, carrier)
                }
            }
        }
        return position
    }

    private static func end(_ head: HTTP2Connection.IncomingHeaderBlock, _ carrier: UnsafeMutablePointer<HTTP2Connection>) {
        let request = carrier.pointee.head
        carrier.pointee.head = nil
        defer { if let request { carrier.pointee.store.pointee.giveBack(request) } }
        guard let channel = head.channel else { return }
        guard !head.isMalformed, head.rules.isWhole(isEnd: head.endsStream) else { return HTTP2StreamLifecycle.refuse(channel) }
        if let request {
            HTTP2FrontendSession.endHead(head, request, channel, carrier)
        } else {
            HTTP2BackendSession.endHead(head, channel, carrier)
        }
        if head.endsStream, !channel.pointee.flags.contains(.gone) { HTTP2StreamLifecycle.heardEnd(of: channel) }
    }
}
