/// Parses response heads (RFC 9112 sections 4 to 6). A malformed head is repaired if it is unambiguous. A head that two
/// recipients could interpret differently is rejected, and its connection must be discarded.
public enum ResponseParser {
    /// Parses the head at the start of `message`, which is the response to a request with `method`.
    ///
    /// On `complete`, the first `fieldCount` entries of `fields` and all slices of the head refer to `message`. Use a
    /// fresh `progress` value for each head.
    public static func parse(
        _ message: UnsafeRawBufferPointer, to method: HTTPMethod, fields: borrowing HeaderFieldTable,
        progress: inout HeadParseProgress, limits: HeadLimits = .standard
    ) -> HeadParseResult<ResponseHead> {
        let bytes = UnsafeRawBufferPointer(rebasing: message.prefix(limits.bytes)).bytes
        guard bytes.byteCount > 0, progress.scanForReparse(bytes, limits) else { return .incomplete }
        guard ByteScanner.byte(bytes, 0) == UInt8(ascii: "H") else { return .invalid(.invalidStatusLine) }
        var state = ResponseParserState()
        do throws(HeadParseError) {
            try state.parseStatusLine(bytes)
            try state.parseFields(bytes, into: fields, limits)
            return .complete(try state.finish(method))
        } catch {
            let outcome = state.handleStop(by: error, bytes, limits, &progress)
            guard case .invalid = outcome else { return outcome }
            return LenientResponseParser.parse(bytes, to: method, fields: fields, limits, &progress)
        }
    }
}

extension ResponseHead {
    /// Determines the body framing (RFC 9112 section 6.3). The declared length is recorded even if the response has no
    /// body.
    mutating func setFraming(requestMethod method: HTTPMethod, isChunked: Bool, length: UInt64?) {
        contentLength = length
        if !traits.mayHaveBody(requestMethod: method) {
            traits.framing = .none
        } else if isChunked {
            traits.framing = .chunked
        } else if let length {
            traits.framing = .length(length)
        } else {
            traits.framing = .untilClose
        }
    }
}

extension ResponseTraits {
    @inline(__always)
    public func mayHaveBody(requestMethod method: HTTPMethod) -> Bool {
        method != .head && status >= 200 && status != 204 && status != 304
    }
}

private struct ResponseParserState {
    private var lineStart = 0
    private var head = ResponseHead()
    private var framing = BodyFramingFields()
    private var connection = ConnectionHeaderOptions()

    /// Parses `HTTP/1.x code reason`. The space before an empty reason phrase is optional, because many servers omit
    /// it.
    @inline(__always)
    mutating func parseStatusLine(_ bytes: RawSpan) throws(HeadParseError) {
        head.traits.version = try HTTPVersionParser.parse(bytes, at: 0)
        var index = HTTPVersionParser.byteCount
        guard try ByteScanner.requireByte(bytes, index) == .space else { throw .invalid(.invalidStatusLine) }
        var status: UInt16 = 0
        for _ in 0..<3 {
            index &+= 1
            let digit = try ByteScanner.requireByte(bytes, index) &- 0x30
            guard digit < 10 else { throw .invalid(.invalidStatusCode) }
            status = status &* 10 &+ UInt16(digit)
        }
        guard status >= 100 else { throw .invalid(.invalidStatusCode) }
        head.traits.status = status
        index &+= 1
        let separator = try ByteScanner.requireByte(bytes, index)
        if separator == .space { index &+= 1 }
        let reasonEnd = ByteScanner.valueEnd(bytes, from: index)
        guard separator == .space || reasonEnd == index else { throw .invalid(.invalidStatusLine) }
        head.reason = HeadByteRange(from: index, to: reasonEnd)
        lineStart = try FieldLineParser.endOfLine(bytes, at: reasonEnd)
    }

    @inline(__always)
    mutating func parseFields(
        _ bytes: RawSpan, into fields: borrowing HeaderFieldTable, _ limits: HeadLimits
    ) throws(HeadParseError) {
        var count = 0
        var field = HeaderField(name: .empty, value: .empty, known: .unknown)
        while try FieldLineParser.next(bytes, at: &lineStart, into: &field) {
            guard count < limits.fields else { throw .invalid(.tooManyFields) }
            fields[count] = field
            count &+= 1
            switch field.known {
            case .connection: try connection.add(bytes, field.value)
            case .contentLength: try framing.addContentLength(bytes, field.value)
            case .transferEncoding: try framing.addTransferEncoding(bytes, field.value)
            case .date: head.hasDate = true
            case .unknown, .host, .te, .trailer, .upgrade, .http2Settings, .expect, .keepAlive, .proxyConnection,
                .forwardedFor, .forwardedProto, .forwardedHost, .forwarded, .maxForwards, .traceparent, .tracestate,
                .clientCertificateSubject, .realIP, .proxyAsserted, .lookalike, .dropped:
                break
            }
        }
        head.fieldCount = count
        head.byteCount = lineStart
    }

    mutating func finish(_ method: HTTPMethod) throws(HeadParseError) -> ResponseHead {
        let isChunked = try framing.isChunked(version: head.traits.version)
        head.setFraming(requestMethod: method, isChunked: isChunked, length: framing.contentLength)
        head.traits.isPersistent = connection.isPersistent(version: head.traits.version)
        head.connectionNamesFields = connection.namesFields
        return head
    }

    /// Turns a parser error into a result. An error counts only once its line is complete or the size limit is
    /// exceeded; until then the head is incomplete.
    func handleStop(
        by stop: HeadParseError, _ bytes: RawSpan, _ limits: HeadLimits, _ progress: inout HeadParseProgress
    ) -> HeadParseResult<ResponseHead> {
        let hasCompleteHead = lineStart > 0 && lineStart == head.byteCount
        let hasLine = ByteScanner.firstLineFeed(bytes, from: lineStart, to: bytes.byteCount) != nil
        if case .invalid(let httpError) = stop, hasCompleteHead || hasLine { return .invalid(httpError) }
        guard bytes.byteCount < limits.bytes else { return .invalid(.headTooLarge) }
        progress.recordStop(atLine: lineStart, of: bytes.byteCount, hasStartLine: true)
        return .incomplete
    }
}
