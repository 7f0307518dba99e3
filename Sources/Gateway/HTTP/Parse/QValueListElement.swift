/// An element with its quality value in a list field such as Accept (RFC 9110 section 12.4.2).
public struct QValueListElement {
    /// The list element without its parameters.
    public let name: HeadByteRange
    /// The quality value in thousandths. It is 1000 if the element has no `q` parameter.
    public let quality: Int

    /// Returns the next list element and advances `position` past its comma, or returns nil at `end`.
    public static func next(_ bytes: RawSpan, at position: inout Int, to end: Int) -> QValueListElement? {
        guard let element = CommaSeparatedList.next(bytes, at: &position, to: end) else { return nil }
        var nameEnd = element.start
        while nameEnd < element.end, ByteScanner.byte(bytes, nameEnd) != .semicolon { nameEnd += 1 }
        return QValueListElement(
            name: HeadByteRange(
                from: element.start, to: ByteScanner.trimWhitespace(bytes, from: element.start, to: nameEnd)),
            quality: parseQuality(bytes, from: nameEnd, to: element.end))
    }

    private static func parseQuality(_ bytes: RawSpan, from start: Int, to end: Int) -> Int {
        var index = start
        while index + 2 < end {
            if ByteScanner.byte(bytes, index) | 0x20 == UInt8(ascii: "q"),
                ByteScanner.byte(bytes, index + 1) == UInt8(ascii: "=")
            {
                break
            }
            index += 1
        }
        guard index + 2 < end else { return 1000 }
        var value = 0
        var digits = 0
        for position in index + 2..<end where digits < 4 {
            let digit = ByteScanner.byte(bytes, position) &- 0x30
            if digit < 10 {
                value = value * 10 + Int(digit)
                digits += 1
            }
        }
        for _ in digits..<4 { value *= 10 }
        return value
    }
}
