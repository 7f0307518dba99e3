/// Parses the elements of a Forwarded field (RFC 7239 section 4).
struct ForwardedFieldParser {
    enum Element {
        /// An element of a Forwarded field, with the unquoted value of its `for` parameter, or nil if it has no such
        /// parameter.
        case hop(HeadByteRange?)
        /// An element of a Forwarded field whose `for` value still contains backslash escapes.
        case escapedHop(HeadByteRange)
        /// An empty list element between two commas (RFC 9110 section 5.6.1.2).
        case empty
        case malformed
    }

    private(set) var position: Int
    let end: Int
    /// True if the most recently parsed element of the Forwarded field has `proto=https`.
    private(set) var isHTTPS = false

    init(position: Int, end: Int) {
        self.position = position
        self.end = end
    }

    /// Parses one element of a Forwarded field and the comma after it. Empty parameters between semicolons are allowed.
    mutating func nextElement(_ bytes: RawSpan) -> Element {
        var element = Element.empty
        isHTTPS = false
        while true {
            position = ByteScanner.skipWhitespace(bytes, from: position, to: end)
            if position < end, !isSeparator(ByteScanner.byte(bytes, position)) {
                guard let parameter = parseParameter(bytes) else { return .malformed }
                switch (parameter, element) {
                case (.hop(nil), .empty): element = parameter
                case (.hop(nil), _): break
                case (_, .empty), (_, .hop(nil)): element = parameter
                case (_, _): return .malformed
                }
                position = ByteScanner.skipWhitespace(bytes, from: position, to: end)
            }
            if position == end { return element }
            let separator = ByteScanner.byte(bytes, position)
            guard isSeparator(separator) else { return .malformed }
            position += 1
            if separator == .comma { return element }
        }
    }

    private func isSeparator(_ byte: UInt8) -> Bool { byte == .comma || byte == .semicolon }

    /// Parses one `name=value` parameter of a Forwarded element and returns the hop that it names, if any. Returns nil
    /// if the parameter is malformed.
    private mutating func parseParameter(_ bytes: RawSpan) -> Element? {
        let nameEnd = min(ByteScanner.tokenEnd(bytes, from: position), end)
        let name = HeadByteRange(from: position, to: nameEnd)
        guard !name.isEmpty, nameEnd < end, ByteScanner.byte(bytes, nameEnd) == UInt8(ascii: "=") else { return nil }
        position = nameEnd + 1
        var isEscaped = false
        guard let value = parseValue(bytes, &isEscaped) else { return nil }
        if ByteScanner.matches(bytes, name, "proto") { isHTTPS = ByteScanner.matches(bytes, value, "https") }
        guard ByteScanner.matches(bytes, name, "for") else { return .hop(nil) }
        return isEscaped ? .escapedHop(value) : .hop(value)
    }

    /// Parses a token or a quoted string (RFC 9110 section 5.6.4).
    private mutating func parseValue(_ bytes: RawSpan, _ isEscaped: inout Bool) -> HeadByteRange? {
        guard position < end, ByteScanner.byte(bytes, position) == .doubleQuote else {
            let start = position
            position = min(ByteScanner.tokenEnd(bytes, from: position), end)
            return position > start ? HeadByteRange(from: start, to: position) : nil
        }
        let start = position + 1
        var index = start
        while index < end, ByteScanner.byte(bytes, index) != .doubleQuote {
            if ByteScanner.byte(bytes, index) == .backslash {
                isEscaped = true
                index += 1
            }
            index += 1
        }
        guard index < end else { return nil }
        position = index + 1
        return HeadByteRange(from: start, to: index)
    }
}
