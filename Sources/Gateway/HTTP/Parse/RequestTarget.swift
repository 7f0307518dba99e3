/// A parsed request target (RFC 9112 section 3.2) in origin-form, absolute-form or asterisk-form.
struct RequestTarget {
    var path = HeadByteRange.empty
    var query = HeadByteRange.empty
    var hasQuery = false
    var authority = HeadByteRange.empty
    var isAbsolute = false
    var isAsterisk = false
    /// True if the path has an empty segment, a segment that starts with a dot, or a character that the normalized path
    /// may encode differently.
    var needsNormalizing = false
    var hasNonASCIIBytes = false

    /// Parses the request target at `position` and advances to the space after it.
    @inline(__always)
    static func parse(_ bytes: RawSpan, at position: inout Int) throws(HeadParseError) -> RequestTarget {
        var target = RequestTarget()
        switch try ByteScanner.requireByte(bytes, position) {
        case .slash:
            try target.parsePath(bytes, at: &position)
        case 0x2a:
            target.isAsterisk = true
            position += 1
        case .space, .horizontalTab:
            throw .invalid(.invalidRequestLine)
        default:
            try target.parseAbsolute(bytes, at: &position)
        }
        let end = try ByteScanner.requireByte(bytes, position)
        guard end == .space else { throw .invalid(httpError(of: end)) }
        return target
    }

    @inline(__always)
    private mutating func parsePath(_ bytes: RawSpan, at position: inout Int) throws(HeadParseError) {
        let start = position
        var index = start
        while true {
            index = ByteScanner.plainTokenEnd(bytes, from: index)
            let byte = try ByteScanner.requireByte(bytes, index)
            switch byte {
            case .slash, .period:
                if index > start, ByteScanner.byte(bytes, index &- 1) == .slash { needsNormalizing = true }
            case .percent:
                needsNormalizing = true
            case .questionMark, .space:
                path = HeadByteRange(from: start, to: index)
                position = index
                return byte == .space ? () : try parseQuery(bytes, at: &position)
            default:
                if !ASCIICharacterSet.normalizedPath.contains(byte) { try handleUnusualByte(byte) }
            }
            index &+= 1
        }
    }

    private mutating func handleUnusualByte(_ byte: UInt8) throws(HeadParseError) {
        guard ASCIICharacterSet.path.contains(byte) || byte >= 0x80 else { throw .invalid(Self.httpError(of: byte)) }
        needsNormalizing = true
        hasNonASCIIBytes = hasNonASCIIBytes || byte >= 0x80
    }

    /// Parses the query. The parser does not interpret it, so non-ASCII bytes may be in any encoding.
    @inline(__always)
    private mutating func parseQuery(_ bytes: RawSpan, at position: inout Int) throws(HeadParseError) {
        let start = position &+ 1
        var index = ByteScanner.plainTokenEnd(bytes, from: start)
        while true {
            let byte = try ByteScanner.requireByte(bytes, index)
            guard ASCIICharacterSet.query.contains(byte) || byte >= 0x80 else { break }
            index = ByteScanner.plainTokenEnd(bytes, from: index &+ 1)
        }
        hasQuery = true
        query = HeadByteRange(from: start, to: index)
        position = index
    }

    /// Parses `http://authority[/path][?query]`. If the path is missing, the second slash before the authority serves
    /// as the path `/`.
    private mutating func parseAbsolute(_ bytes: RawSpan, at position: inout Int) throws(HeadParseError) {
        let schemeEnd = ByteScanner.plainTokenEnd(bytes, from: position)
        let byte = try ByteScanner.requireByte(bytes, schemeEnd)
        let scheme = HeadByteRange(from: position, to: schemeEnd)
        guard ByteScanner.matches(bytes, scheme, "http") || ByteScanner.matches(bytes, scheme, "https") else {
            throw .invalid(Self.httpError(of: byte))
        }
        guard byte == .colon else { throw .invalid(Self.httpError(of: byte)) }
        try Self.expectSlash(bytes, at: schemeEnd + 1)
        try Self.expectSlash(bytes, at: schemeEnd + 2)
        let start = schemeEnd + 3
        var end = start
        var next = try ByteScanner.requireByte(bytes, end)
        while next != .slash, next != .questionMark, next != .space {
            guard next > 0x20, next < 0x7f else { throw .invalid(Self.httpError(of: next)) }
            end += 1
            next = try ByteScanner.requireByte(bytes, end)
        }
        isAbsolute = true
        authority = HeadByteRange(from: start, to: end)
        position = end
        switch next {
        case .slash:
            return try parsePath(bytes, at: &position)
        case .questionMark:
            try parseQuery(bytes, at: &position)
        default:
            break
        }
        path = HeadByteRange(offset: start - 1, count: 1)
    }

    private static func expectSlash(_ bytes: RawSpan, at index: Int) throws(HeadParseError) {
        let byte = try ByteScanner.requireByte(bytes, index)
        guard byte == .slash else { throw .invalid(httpError(of: byte)) }
    }

    private static func httpError(of byte: UInt8) -> HTTPError {
        switch byte {
        case 0: .nulByte
        case .carriageReturn, .lineFeed, .space, .horizontalTab: .invalidRequestLine
        default: .invalidTarget
        }
    }
}
