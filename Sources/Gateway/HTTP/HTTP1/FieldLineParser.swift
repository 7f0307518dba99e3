/// Parses the field lines of a head or a trailer section (RFC 9112 section 5).
public enum FieldLineParser {
    /// Parses the field line at `position` and advances past it. Returns false after consuming the empty line that ends
    /// the section.
    @inline(__always)
    public static func next(
        _ bytes: RawSpan, at position: inout Int, into field: inout HeaderField
    ) throws(HeadParseError) -> Bool {
        let start = position
        let plainEnd = ByteScanner.plainTokenEnd(bytes, from: start)
        let nameEnd = ByteScanner.tokenEnd(bytes, after: plainEnd)
        guard nameEnd < bytes.byteCount else { throw .incomplete }
        guard ByteScanner.byte(bytes, nameEnd) == .colon, nameEnd > start else {
            return try endSectionOrThrow(bytes, at: &position, nameEnd: nameEnd)
        }
        let valueStart = ByteScanner.skipWhitespace(bytes, from: nameEnd &+ 1, to: bytes.byteCount)
        let lineEnd = ByteScanner.valueEnd(bytes, from: valueStart)
        let next = try endOfLine(bytes, at: lineEnd)
        let valueEnd = ByteScanner.trimWhitespace(bytes, from: valueStart, to: lineEnd)
        let name = HeadByteRange(from: start, to: nameEnd)
        field = HeaderField(
            name: name, value: HeadByteRange(from: valueStart, to: valueEnd),
            known: plainEnd == nameEnd ? .classifyPlain(bytes, name) : .classifyLookalike(bytes, name))
        position = next
        return true
    }

    /// Requires a CRLF at `index` and returns the index after it.
    @inline(__always)
    static func endOfLine(_ bytes: RawSpan, at index: Int) throws(HeadParseError) -> Int {
        guard try ByteScanner.requireByte(bytes, index) == .carriageReturn else {
            throw .invalid(controlCharacterError(ByteScanner.byte(bytes, index)))
        }
        guard try ByteScanner.requireByte(bytes, index &+ 1) == .lineFeed else { throw .invalid(.bareCarriageReturn) }
        return index &+ 2
    }

    /// Handles a line that does not start with a name and a colon. Returns false if it is the empty line that ends the
    /// section, and throws otherwise.
    private static func endSectionOrThrow(
        _ bytes: RawSpan, at position: inout Int, nameEnd: Int
    ) throws(HeadParseError) -> Bool {
        let byte = ByteScanner.byte(bytes, nameEnd)
        guard nameEnd > position else {
            switch byte {
            case .carriageReturn:
                position = try endOfLine(bytes, at: position)
                return false
            case .lineFeed: throw .invalid(.bareLineFeed)
            case .colon: throw .invalid(.emptyFieldName)
            case .space, .horizontalTab: throw .invalid(.foldedField)
            case 0: throw .invalid(.nulByte)
            default: throw .invalid(.invalidFieldName)
            }
        }
        switch byte {
        case .carriageReturn, .lineFeed: throw .invalid(.missingColon)
        case .space, .horizontalTab: throw .invalid(.whitespaceBeforeColon)
        case 0: throw .invalid(.nulByte)
        default: throw .invalid(.invalidFieldName)
        }
    }

    private static func controlCharacterError(_ byte: UInt8) -> HTTPError {
        switch byte {
        case .lineFeed: .bareLineFeed
        case 0: .nulByte
        default: .invalidFieldValue
        }
    }
}
