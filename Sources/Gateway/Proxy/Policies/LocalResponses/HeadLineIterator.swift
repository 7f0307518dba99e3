import HTTP

/// Iterates over the lines of a valid HTTP head, up to the empty line. It serves rare lookups whose results the parser
/// does not record.
struct HeadLineIterator: Sequence, IteratorProtocol {
    private let head: UnsafeRawBufferPointer
    private var start = 0

    init(_ head: UnsafeRawBufferPointer) { self.head = head }

    /// Returns the next line without its CRLF.
    mutating func next() -> HeadByteRange? {
        guard start < head.count, let end = head[start...].firstIndex(of: .lineFeed), end > start + 1 else {
            return nil
        }
        defer { start = end + 1 }
        return HeadByteRange(from: start, to: end - 1)
    }

    /// Calls `body` with each value of a field, trimmed of whitespace. `name` must not include the colon.
    static func forEachValue(
        of name: UnsafeRawBufferPointer, in head: UnsafeRawBufferPointer, _ body: (HeadByteRange) -> Void
    ) {
        for line in HeadLineIterator(head) where Int(line.count) > name.count {
            let colon = line.start + name.count
            guard head[colon] == UInt8.colon, head.equalsIgnoringCase(line.start..<colon, name) else { continue }
            let start = ByteScanner.skipWhitespace(head.bytes, from: colon + 1, to: line.end)
            body(HeadByteRange(from: start, to: ByteScanner.trimWhitespace(head.bytes, from: start, to: line.end)))
        }
    }

    /// Returns the values of a field without leading whitespace. `name` must include the colon.
    static func values(of name: UnsafeRawBufferPointer, in head: UnsafeRawBufferPointer) -> some Sequence<HeadByteRange>
    {
        HeadLineIterator(head).lazy.compactMap { line in
            guard line.count > name.count, head.equalsIgnoringCase(line.start..<line.start + name.count, name) else {
                return nil
            }
            let start = ByteScanner.skipWhitespace(head.bytes, from: line.start + name.count, to: line.end)
            return HeadByteRange(from: start, to: line.end)
        }
    }
}
