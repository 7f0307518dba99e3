/// Parses request heads (RFC 9112 sections 2 to 6) with the strictness that a gateway needs: anything that two
/// recipients could interpret differently is rejected.
public enum RequestParser {
    /// Parses the head at the start of `message`. The bytes may be modified, because dot segments are removed in place.
    ///
    /// On `complete`, the first `fieldCount` entries of `fields` and all slices of the head refer to `message`, and the
    /// bytes after `byteCount` are the body or the next request. Use a fresh `progress` value for each head.
    public static func parse(
        _ message: UnsafeMutableRawBufferPointer, fields: borrowing HeaderFieldTable, progress: inout HeadParseProgress,
        limits: HeadLimits = .standard
    ) -> HeadParseResult<RequestHead> {
        let window = UnsafeMutableRawBufferPointer(rebasing: message.prefix(limits.bytes))
        let bytes = UnsafeRawBufferPointer(window).bytes
        guard bytes.byteCount > 0, progress.scanForReparse(bytes, limits) else { return .incomplete }
        let first = ByteScanner.byte(bytes, 0)
        guard ASCIICharacterSet.token.contains(first) || first == .carriageReturn else {
            return .invalid(first == .lineFeed ? .bareLineFeed : .invalidMethod)
        }
        var state = RequestParserState()
        do throws(HeadParseError) {
            try state.parseStartLine(bytes, limits)
            try state.parseFields(bytes, into: fields, limits)
            return .complete(try state.finish(window, fields))
        } catch {
            return state.handleStop(by: error, bytes, &progress, limits)
        }
    }
}

private struct RequestParserState {
    private var lineStart = 0
    private var hasStartLine = false
    private var head = RequestHead()
    private var target = RequestTarget()
    private var framing = BodyFramingFields()
    private var connection = ConnectionHeaderOptions()
    private var host: URIAuthority?
    private var expectsContinue = false
    private var upgradeFieldCount = 0
    private var upgradesToHTTP2 = false

    @inline(__always)
    mutating func parseStartLine(_ bytes: RawSpan, _ limits: HeadLimits) throws(HeadParseError) {
        // Skip empty lines, which some clients send after a request body (RFC 9112 section 2.2).
        while try ByteScanner.requireByte(bytes, lineStart) == .carriageReturn {
            lineStart = try FieldLineParser.endOfLine(bytes, at: lineStart)
        }
        var position = lineStart
        let line = try RequestLine.parse(bytes, at: &position)
        guard position &- lineStart <= limits.requestLineBytes else { throw .invalid(.targetTooLong) }
        lineStart = position
        hasStartLine = true
        target = line.target
        head.methodName = line.methodName
        head.traits.method = line.method
        head.traits.version = line.version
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
            if field.known != .unknown {
                try handle(bytes, field)
            } else if ConnectionAuth.mayBeInField(withNameLength: Int(field.name.count)) {
                noteCredentials(bytes, field)
            }
        }
        head.fieldCount = count
        head.byteCount = lineStart
    }

    private mutating func handle(_ bytes: RawSpan, _ field: HeaderField) throws(HeadParseError) {
        switch field.known {
        case .host:
            guard host == nil else { throw .invalid(.repeatedHost) }
            host = try URIAuthority.parse(bytes, field.value)
        case .connection:
            try connection.add(bytes, field.value)
        case .contentLength:
            try framing.addContentLength(bytes, field.value)
        case .transferEncoding:
            try framing.addTransferEncoding(bytes, field.value)
        case .upgrade:
            upgradeFieldCount += 1
            upgradesToHTTP2 = upgradesToHTTP2 || listsHTTP2(bytes, field.value)
        case .expect:
            guard head.traits.version == .http11 else { break }
            guard CommaSeparatedList.isToken(bytes, field.value),
                ByteScanner.matches(bytes, field.value, "100-continue")
            else {
                throw .invalid(.unsupportedExpectation)
            }
            expectsContinue = true
        case .te:
            head.acceptsTrailers = head.acceptsTrailers || listsTrailers(bytes, field.value)
        case .forwarded:
            head.hasForwardedField = true
        case .traceparent, .tracestate:
            head.hasTraceFields = true
        case .maxForwards:
            if head.traits.method == .options { try parseMaxForwards(bytes, field.value) }
        case .unknown, .trailer, .http2Settings, .keepAlive, .proxyConnection, .date, .forwardedFor,
            .forwardedProto, .forwardedHost, .clientCertificateSubject, .realIP, .proxyAsserted, .lookalike, .dropped:
            break
        }
    }

    @inline(never)
    private mutating func noteCredentials(_ bytes: RawSpan, _ field: HeaderField) {
        bytes.withUnsafeBytes { source in
            head.traits.connectionAuth.add(
                name: UnsafeRawBufferPointer(rebasing: source[field.name.range]),
                value: UnsafeRawBufferPointer(rebasing: source[field.value.range]))
        }
    }

    /// Parses the Max-Forwards value. A number that is too large saturates at the maximum.
    private mutating func parseMaxForwards(_ bytes: RawSpan, _ value: HeadByteRange) throws(HeadParseError) {
        guard head.maxForwards == nil, !value.isEmpty else { throw .invalid(.invalidMaxForwards) }
        var number: UInt32 = 0
        for index in value.range {
            let digit = ByteScanner.byte(bytes, index) &- 0x30
            guard digit < 10 else { throw .invalid(.invalidMaxForwards) }
            number = number > (UInt32.max - 9) / 10 ? .max : number * 10 + UInt32(digit)
        }
        head.maxForwards = number
    }

    private func listsTrailers(_ bytes: RawSpan, _ value: HeadByteRange) -> Bool {
        var position = value.start
        while let element = CommaSeparatedList.next(bytes, at: &position, to: value.end) {
            if CommaSeparatedList.isToken(bytes, element), ByteScanner.matches(bytes, element, "trailers") {
                return head.traits.version == .http11
            }
        }
        return false
    }

    /// Returns whether an Upgrade value asks for HTTP/2. Such upgrades are not forwarded, because an h2c tunnel would
    /// carry requests past all rules of the gateway.
    private func listsHTTP2(_ bytes: RawSpan, _ value: HeadByteRange) -> Bool {
        var position = value.start
        while let element = CommaSeparatedList.next(bytes, at: &position, to: value.end) {
            let name = HeadByteRange(
                from: element.start, to: min(ByteScanner.tokenEnd(bytes, from: element.start), element.end))
            if ByteScanner.matches(bytes, name, "h2c") || ByteScanner.matches(bytes, name, "h2") { return true }
        }
        return false
    }

    /// Runs the checks that need the complete head and assembles the result.
    @inline(__always)
    mutating func finish(
        _ window: UnsafeMutableRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) throws(HeadParseError) -> RequestHead {
        guard host != nil || head.traits.version == .http10 else { throw .invalid(.missingHost) }
        if target.isAbsolute {
            host = try URIAuthority.parse(UnsafeRawBufferPointer(window).bytes, target.authority)
            head.replacesHost = true
        }
        if let host { try handle(host, window) }
        if try framing.isChunked(version: head.traits.version) {
            head.traits.framing = .chunked
        } else if let length = framing.contentLength {
            head.traits.framing = .length(length)
        }
        head.traits.isPersistent = connection.isPersistent(version: head.traits.version)
        head.traits.expectsContinue = expectsContinue
        head.traits.wantsUpgrade =
            upgradeFieldCount == 1 && connection.upgrade && !upgradesToHTTP2 && head.traits.version == .http11
        head.connectionNamesFields = connection.namesFields
        head.query = target.query
        head.hasQuery = target.hasQuery
        try resolvePath(window, fields)
        head.isAsterisk = target.isAsterisk || isAbsoluteAsterisk
        return head
    }

    private var isAbsoluteAsterisk: Bool {
        target.isAbsolute && head.traits.method == .options && !target.hasQuery
            && target.path.end == target.authority.start
    }

    private mutating func handle(_ host: URIAuthority, _ window: UnsafeMutableRawBufferPointer) throws(HeadParseError) {
        let normalized = host.isNormalized ? host : try host.normalized(in: window)
        head.replacesHost = head.replacesHost || !host.isNormalized
        head.authority = normalized.text
        head.host = normalized.host
    }

    /// Sets the head's path and normalizes it if necessary. `OPTIONS *` gets the path `/`, as a slice that points at
    /// the slash in `HTTP/1.1`.
    private mutating func resolvePath(
        _ window: UnsafeMutableRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) throws(HeadParseError) {
        if target.isAsterisk {
            head.path = HeadByteRange(offset: head.methodName.end + "* HTTP/".utf8.count, count: 1)
        } else if target.needsNormalizing {
            // Invalid UTF-8, such as an overlong encoding, could hide a slash or a dot that only lenient decoders see.
            guard !target.hasNonASCIIBytes || ByteScanner.isUTF8(window, target.path) else {
                throw .invalid(.invalidTarget)
            }
            (head.path, head.normalizedPathLength, head.hasEncodedDotSegment) = try PathNormalizer.normalize(
                window, target.path, into: fields.normalizedPath)
        } else {
            head.path = target.path
        }
    }

    /// Turns a parser error into a result. An error counts only once its line is complete or a size limit is exceeded;
    /// until then the head is incomplete.
    mutating func handleStop(
        by stop: HeadParseError, _ bytes: RawSpan, _ progress: inout HeadParseProgress, _ limits: HeadLimits
    ) -> HeadParseResult<RequestHead> {
        let lineFeed = ByteScanner.firstLineFeed(bytes, from: lineStart, to: bytes.byteCount)
        if !hasStartLine, (lineFeed ?? bytes.byteCount) - lineStart >= limits.requestLineBytes {
            return .invalid(.targetTooLong)
        }
        let hasCompleteHead = hasStartLine && lineStart == head.byteCount
        if case .invalid(let httpError) = stop, hasCompleteHead || lineFeed != nil { return .invalid(httpError) }
        guard bytes.byteCount < limits.bytes else { return .invalid(.headTooLarge) }
        progress.recordStop(atLine: lineStart, of: bytes.byteCount, hasStartLine: hasStartLine)
        return .incomplete
    }
}
