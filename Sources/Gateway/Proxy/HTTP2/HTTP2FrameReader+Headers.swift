import HTTP

/// Handles HEADERS and CONTINUATION frames (RFC 9113 section 4.3). Every header block is decoded, even for a closed or
/// refused stream, because later blocks depend on the HPACK dynamic table.
extension HTTP2FrameReader {
    static func handleHeaders(
        _ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer,
        _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        connection.pointee.pingsSinceActivity = 0
        guard header.streamID != 0, let block = header.content(of: payload) else { throw .protocolError }
        connection.pointee.incomingHead =
            connection.pointee.isFrontend
            ? try startRequestBlock(header, connection) : try startResponseBlock(header, connection)
        connection.pointee.incomingHead.streamID = header.streamID
        connection.pointee.incomingHead.endsStream = header.flags.contains(.endStream)
        connection.pointee.incomingHead.isMalformed = header.dependsOnItself(payload)
        connection.pointee.decoder.startBlock()
        try decode(block, isLast: header.flags.contains(.endHeaders), connection)
    }

    static func handleContinuation(
        _ header: HTTP2FrameHeader, _ payload: UnsafeRawBufferPointer,
        _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        connection.pointee.incomingHead.continuations += 1
        let maxBytes = connection.pointee.isFrontend ? connection.pointee.maxHeadBytes : HeadLimits.maximumBytes
        if connection.pointee.incomingHead.continuations > maxBytes / HTTP2FrameHeader.maxPayloadSize + 8 {
            connection.pointee.floodKind = .continuations
            throw .enhanceYourCalm
        }
        try decode(payload, isLast: header.flags.contains(.endHeaders), connection)
    }

    private static func startRequestBlock(
        _ header: HTTP2FrameHeader, _ connection: UnsafeMutablePointer<HTTP2Connection>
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

    private static func startResponseBlock(
        _ header: HTTP2FrameHeader, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) -> HTTP2Connection.IncomingHeaderBlock {
        guard let stream = connection.pointee.store.pointee.findStream(header.streamID, on: connection) else {
            if isIdle(header.streamID, connection) { throw .protocolError }
            return HTTP2Connection.IncomingHeaderBlock()
        }
        if stream.pointee.flags.contains(.inputEnded) { throw .streamClosed }
        return HTTP2Connection.IncomingHeaderBlock(
            stream: stream,
            validator: HTTP2HeadValidator(stream.pointee.responseTranslator.hasFinalHead ? .trailer : .response))
    }

    private static func decode(
        _ block: UnsafeRawBufferPointer, isLast: Bool, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) {
        let store = connection.pointee.store
        if connection.pointee.partialField.isEmpty {
            let count = try decodeFields(block, connection)
            if count < block.count {
                let rest = UnsafeRawBufferPointer(rebasing: block[count...])
                connection.pointee.partialField = store.pointee.pool.acquire(copying: rest)
            }
        } else {
            store.pointee.pool.append(block, to: &connection.pointee.partialField)
            let count = try decodeFields(connection.pointee.partialField.bytes, connection)
            store.pointee.pool.removeFirst(count, of: &connection.pointee.partialField)
        }
        guard isLast else { return }
        guard connection.pointee.partialField.isEmpty else { throw .compressionError }
        let head = connection.pointee.incomingHead
        connection.pointee.incomingHead = HTTP2Connection.IncomingHeaderBlock()
        endHeaderBlock(head, connection)
    }

    /// Decodes the complete HPACK fields in `block`, validates them and adds them to the message that their stream is
    /// receiving.
    ///
    /// - Returns: The number of bytes consumed.
    private static func decodeFields(
        _ block: UnsafeRawBufferPointer, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) throws(HTTP2ErrorCode) -> Int {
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

    private static func endHeaderBlock(
        _ head: HTTP2Connection.IncomingHeaderBlock, _ connection: UnsafeMutablePointer<HTTP2Connection>
    ) {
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
}
