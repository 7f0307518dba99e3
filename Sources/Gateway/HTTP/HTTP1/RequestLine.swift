/// A parsed request line (RFC 9112 section 3). Exactly one space must separate its three parts.
struct RequestLine {
    var method: HTTPMethod
    var methodName: HeadByteRange
    var target: RequestTarget
    var version: HTTPVersion

    /// Parses the request line at `position` and advances past it.
    @inline(__always)
    static func parse(_ bytes: RawSpan, at position: inout Int) throws(HeadParseError) -> RequestLine {
        let methodEnd = ByteScanner.tokenEnd(bytes, from: position)
        guard try ByteScanner.requireByte(bytes, methodEnd) == .space, methodEnd > position else {
            throw .invalid(methodError(bytes, from: position, to: methodEnd))
        }
        let methodName = HeadByteRange(from: position, to: methodEnd)
        let method = classify(bytes, methodName)
        guard method == .other || isUppercase(bytes, methodName) else { throw .invalid(.methodCase) }
        guard method != .connect, method != .trace else { throw .invalid(.unsupportedMethod) }
        var index = methodEnd &+ 1
        let target = try RequestTarget.parse(bytes, at: &index)
        guard !target.isAsterisk || method == .options else { throw .invalid(.asteriskNotOptions) }
        let version = try HTTPVersionParser.parse(bytes, at: index &+ 1)
        index &+= 1 &+ HTTPVersionParser.byteCount
        let end = try ByteScanner.requireByte(bytes, index)
        guard end == .carriageReturn || end == .lineFeed else { throw .invalid(.invalidRequestLine) }
        position = try FieldLineParser.endOfLine(bytes, at: index)
        return RequestLine(method: method, methodName: methodName, target: target, version: version)
    }

    private static func methodError(_ bytes: RawSpan, from start: Int, to end: Int) -> HTTPError {
        switch ByteScanner.byte(bytes, end) {
        case 0: .nulByte
        case .carriageReturn, .lineFeed: .invalidRequestLine
        default: .invalidMethod
        }
    }

    /// Identifies a standard method, ignoring case.
    @inline(__always)
    private static func classify(_ bytes: RawSpan, _ name: HeadByteRange) -> HTTPMethod {
        switch name.count {
        case 3:
            if ByteScanner.matches(bytes, name, "get") { return .get }
            return ByteScanner.matches(bytes, name, "put") ? .put : .other
        case 4:
            if ByteScanner.matches(bytes, name, "post") { return .post }
            return ByteScanner.matches(bytes, name, "head") ? .head : .other
        case 5:
            if ByteScanner.matches(bytes, name, "patch") { return .patch }
            return ByteScanner.matches(bytes, name, "trace") ? .trace : .other
        case 6:
            return ByteScanner.matches(bytes, name, "delete") ? .delete : .other
        case 7:
            if ByteScanner.matches(bytes, name, "options") { return .options }
            return ByteScanner.matches(bytes, name, "connect") ? .connect : .other
        default:
            return .other
        }
    }

    /// Returns whether a method name is all uppercase. Methods are case-sensitive (RFC 9110 section 9.1), but some
    /// backends treat `delete` as DELETE, so standard methods must be uppercase.
    @inline(__always)
    private static func isUppercase(_ bytes: RawSpan, _ letters: HeadByteRange) -> Bool {
        for index in letters.range where ByteScanner.byte(bytes, index) & 0x20 != 0 { return false }
        return true
    }
}

/// Parses the `HTTP/1.x` version in a start line (RFC 9112 section 2.3).
enum HTTPVersionParser {
    static let byteCount = 8

    /// Parses the HTTP version at `index`, which is always `byteCount` bytes long.
    @inline(__always)
    static func parse(_ bytes: RawSpan, at index: Int) throws(HeadParseError) -> HTTPVersion {
        guard index &+ byteCount <= bytes.byteCount else {
            let hasEnd = ByteScanner.firstLineFeed(bytes, from: index, to: bytes.byteCount) != nil
            throw hasEnd ? .invalid(.invalidVersion) : .incomplete
        }
        let word = ByteScanner.word(bytes, index)
        if word == 0x312e_312f_5054_5448 { return .http11 }
        if word == 0x302e_312f_5054_5448 { return .http10 }
        return try parseUncommon(word)
    }

    private static func parseUncommon(_ word: UInt64) throws(HeadParseError) -> HTTPVersion {
        let major = UInt8(truncatingIfNeeded: word >> 40)
        let minor = UInt8(truncatingIfNeeded: word >> 56)
        guard word & 0x00ff_00ff_ffff_ffff == 0x002e_002f_5054_5448, major &- 0x30 < 10, minor &- 0x30 < 10 else {
            throw .invalid(.invalidVersion)
        }
        guard major == 0x31 else { throw .invalid(.unsupportedVersion) }
        return .http11
    }
}
