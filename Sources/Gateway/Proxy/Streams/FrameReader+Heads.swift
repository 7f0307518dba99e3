/// Handles HEADERS and CONTINUATION frames (RFC 9113 section 4.3). Every header block is decoded, even for a closed or
/// refused stream, because later blocks depend on the HPACK dynamic table.
extension FrameReader {
    static func readHead(
        _ head: FrameHead, _ payload: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<Carrier>
    ) throws(StreamError) {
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
        _ head: FrameHead, _ payload: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<Carrier>
    ) throws(StreamError) {
        carrier.pointee.openHead.continuations += 1
        if carrier.pointee.openHead.continuations > carrier.pointee.headBytes / FrameHead.longestPayload + 8 {
            carrier.pointee.excess = .continuations
            throw .enhanceYourCalm
        }
        try decode(payload, isLast: head.flags.contains(.endHeaders), carrier)
    }

    private static func beginRequest(
        _ head: FrameHead, _ carrier: UnsafeMutablePointer<Carrier>
    ) throws(StreamError) -> Carrier.OpenHead {
        let store = carrier.pointee.store
        if let channel = store.pointee.stream(head.stream, on: carrier) {
            if channel.pointee.flags.contains(.inputEnded) { throw .streamClosed }
            ServingSession.beginHead(carrier)
            return Carrier.OpenHead(channel: channel, rules: HeadRules(.trailer))
        }
        guard head.stream & 1 == 1 else { throw .protocolError }
        // The stream is already closed or was refused, which the client may not have known yet. Decode the block and
        // discard it.
        guard head.stream > carrier.pointee.lastStream else { return Carrier.OpenHead(rules: HeadRules(.trailer)) }
        carrier.pointee.lastStream = head.stream
        if carrier.pointee.isEnding { return Carrier.OpenHead() }
        guard carrier.pointee.openStreams < carrier.pointee.allowedStreams else {
            let reason = UInt64(StreamError.refusedStream.rawValue)
            FrameWriter.write(.reset, on: head.stream, reason, bytes: 4, to: carrier)
            return Carrier.OpenHead()
        }
        carrier.pointee.lastTaken = head.stream
        ServingSession.beginHead(carrier)
        return Carrier.OpenHead(channel: store.pointee.insert(head.stream, on: carrier), rules: HeadRules(.request))
    }

    private static func beginAnswer(
        _ head: FrameHead, _ carrier: UnsafeMutablePointer<Carrier>
    ) throws(StreamError) -> Carrier.OpenHead {
        guard let channel = carrier.pointee.store.pointee.stream(head.stream, on: carrier) else {
            if isIdle(head.stream, carrier) { throw .protocolError }
            return Carrier.OpenHead()
        }
        if channel.pointee.flags.contains(.inputEnded) { throw .streamClosed }
        return Carrier.OpenHead(
            channel: channel, rules: HeadRules(channel.pointee.answer.isBegun ? .trailer : .response))
    }

    private static func decode(
        _ block: UnsafeRawBufferPointer, isLast: Bool, _ carrier: UnsafeMutablePointer<Carrier>
    ) throws(StreamError) {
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
        carrier.pointee.openHead = Carrier.OpenHead()
        end(head, carrier)
    }

    /// Decodes and dispatches the complete fields in `block`.
    ///
    /// - Returns: The number of bytes consumed.
    private static func takeFields(
        _ block: UnsafeRawBufferPointer, _ carrier: UnsafeMutablePointer<Carrier>
    ) throws(StreamError) -> Int {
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
                    ServingSession.take(field, carrier)
                } else {
                    DiallingSession.take(field, channel, carrier)
                }
            }
        }
        return position
    }

    private static func end(_ head: Carrier.OpenHead, _ carrier: UnsafeMutablePointer<Carrier>) {
        let request = carrier.pointee.head
        carrier.pointee.head = nil
        defer { if let request { carrier.pointee.store.pointee.giveBack(request) } }
        guard let channel = head.channel else { return }
        guard !head.isMalformed, head.rules.isWhole(isEnd: head.endsStream) else { return StreamEnds.refuse(channel) }
        if let request {
            ServingSession.endHead(head, request, channel, carrier)
        } else {
            DiallingSession.endHead(head, channel, carrier)
        }
        if head.endsStream, !channel.pointee.flags.contains(.gone) { StreamEnds.heardEnd(of: channel) }
    }
}
