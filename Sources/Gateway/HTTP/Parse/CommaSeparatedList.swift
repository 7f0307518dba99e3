/// Splits a comma-separated list of tokens in a field value (RFC 9110 section 5.6.1).
public enum CommaSeparatedList {
    /// Returns the next list element and advances `position` past its comma, or returns nil at `end`. An empty element
    /// yields an empty slice.
    public static func next(_ bytes: RawSpan, at position: inout Int, to end: Int) -> HeadByteRange? {
        guard position < end else { return nil }
        let start = ByteScanner.skipWhitespace(bytes, from: position, to: end)
        var stop = start
        while stop < end, ByteScanner.byte(bytes, stop) != .comma { stop &+= 1 }
        position = stop &+ 1
        return HeadByteRange(from: start, to: ByteScanner.trimWhitespace(bytes, from: start, to: stop))
    }

    static func isToken(_ bytes: RawSpan, _ slice: HeadByteRange) -> Bool {
        !slice.isEmpty && ByteScanner.tokenEnd(bytes, from: slice.start) >= slice.end
    }
}
