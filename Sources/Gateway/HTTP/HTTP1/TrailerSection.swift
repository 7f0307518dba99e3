/// The trailer fields after the last chunk of a body (RFC 9112 section 7.1.2).
///
/// Trailer fields are forwarded, except for those that belong in the head. A recipient that merges trailers into the
/// head would otherwise see a different length, host or identity than the gateway did (RFC 9110 section 6.5.1).
public struct TrailerSection {
    public static let maximumBytes = 8 * 1024

    /// The offset just after the empty line that ends the trailer section.
    package private(set) var end: Int
    /// The location of the complete trailer lines that are forwarded.
    private(set) var forwardedLines: Range<Int>
    /// True if a malformed part of the trailer section was dropped.
    private(set) var isRepaired = false

    /// Parses the trailer section at `start` and moves the lines to forward to its front. Returns nil while the section
    /// is incomplete.
    package static func parse(
        _ bytes: UnsafeMutableRawBufferPointer, from start: Int, of sender: BodyOrigin
    ) throws(HTTPError) -> TrailerSection? {
        let part = UnsafeMutableRawBufferPointer(rebasing: bytes[start...].prefix(maximumBytes))
        var section = TrailerSection(end: 0, forwardedLines: 0..<0)
        var line = 0
        var field = HeaderField(name: .empty, value: .empty, known: .unknown)
        do throws(HeadParseError) {
            while try FieldLineParser.next(UnsafeRawBufferPointer(part).bytes, at: &line, into: &field) {}
            section.end = line
        } catch {
            if case .invalid(let httpError) = error {
                guard sender == .backend else { throw Self.trailerError(httpError) }
                section.isRepaired = true
                section.end = emptyLineEnd(UnsafeRawBufferPointer(part).bytes, from: line) ?? 0
            }
            if section.end == 0 {
                guard part.count < maximumBytes else { throw .trailerTooLarge }
                return nil
            }
        }
        section.compactLines(before: line, in: part)
        section.end += start
        section.forwardedLines = section.forwardedLines.lowerBound + start..<section.forwardedLines.upperBound + start
        return section
    }

    /// Removes the fields that belong in the head from the well-formed trailer lines at `lines`, and returns the
    /// location of the others.
    public static func dropHeadFields(from lines: Range<Int>, of bytes: UnsafeMutableRawBufferPointer) -> Range<Int> {
        var section = TrailerSection(end: 0, forwardedLines: 0..<0)
        // The field parser looks at the byte after a line, so it gets the empty line that follows them too.
        section.compactLines(
            before: lines.count, in: UnsafeMutableRawBufferPointer(rebasing: bytes[lines.lowerBound...]))
        return lines.lowerBound..<lines.lowerBound + section.forwardedLines.count
    }

    /// Moves the trailer lines to forward to the front of `bytes`. The section must be complete, because the bytes of
    /// an incomplete one are parsed again and must stay unchanged.
    private mutating func compactLines(before end: Int, in bytes: UnsafeMutableRawBufferPointer) {
        var line = 0
        var field = HeaderField(name: .empty, value: .empty, known: .unknown)
        let source = UnsafeRawBufferPointer(bytes)
        while line < end, (try? FieldLineParser.next(source.bytes, at: &line, into: &field)) == true {
            if Self.isAllowedInTrailer(field.name, of: source) { appendLine(field.name.start..<line, in: bytes) }
        }
    }

    private mutating func appendLine(_ line: Range<Int>, in bytes: UnsafeMutableRawBufferPointer) {
        let target = UnsafeMutableRawBufferPointer(rebasing: bytes[forwardedLines.upperBound...])
        target.copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes[line]))
        forwardedLines = forwardedLines.lowerBound..<forwardedLines.upperBound + line.count
    }

    private static func trailerError(_ httpError: HTTPError) -> HTTPError {
        httpError == .bareLineFeed || httpError == .bareCarriageReturn ? httpError : .invalidTrailer
    }

    private static func emptyLineEnd(_ bytes: RawSpan, from start: Int) -> Int? {
        var line = start
        while let lineFeed = ByteScanner.firstLineFeed(bytes, from: line, to: bytes.byteCount) {
            let isEmpty = lineFeed == line || lineFeed == line + 1 && ByteScanner.byte(bytes, line) == .carriageReturn
            if isEmpty { return lineFeed + 1 }
            line = lineFeed + 1
        }
        return nil
    }

    /// Returns whether a Trailer field announces only fields that would actually be forwarded in the trailer section.
    static func mayAnnounce(_ list: HeadByteRange, of source: UnsafeRawBufferPointer) -> Bool {
        var position = list.start
        while let name = CommaSeparatedList.next(source.bytes, at: &position, to: list.end) {
            if !isAllowedInTrailer(name, of: source) { return false }
        }
        return true
    }

    /// Returns whether a field may be forwarded in a trailer section. All punctuation in the name counts as a hyphen,
    /// because some recipients treat `_` and other characters that way.
    private static func isAllowedInTrailer(_ name: HeadByteRange, of source: UnsafeRawBufferPointer) -> Bool {
        let known = KnownField.classifyToken(source.bytes, name)
        guard known == .unknown || known == .date else { return false }
        return !forbiddenNames.contains {
            hasPrefix(name, with: $0, of: source) && $0.utf8CodeUnitCount == Int(name.count)
        }
            && !forbiddenPrefixes.contains { hasPrefix(name, with: $0, of: source) }
    }

    private static func hasPrefix(_ name: HeadByteRange, with text: StaticString, of source: UnsafeRawBufferPointer)
        -> Bool
    {
        guard Int(name.count) >= text.utf8CodeUnitCount else { return false }
        for index in 0..<text.utf8CodeUnitCount {
            let byte = source[name.start + index]
            let isLetter = (byte | 0x20) &- 0x61 < 26
            let normalized = isLetter ? byte | 0x20 : byte &- 0x30 < 10 ? byte : UInt8(ascii: "-")
            if normalized != text.utf8Start[index] { return false }
        }
        return true
    }

    /// Names that are dropped from trailer sections, in addition to the fields that `KnownField` covers.
    private static let forbiddenNames: [StaticString] = [
        "via", "location", "range", "cache-control", "vary", "authorization", "cookie", "set-cookie", "x-request-id",
        "www-authenticate",
    ]

    private static let forbiddenPrefixes: [StaticString] = [
        "content-encoding", "content-type", "content-range", "if-", "proxy-", "x-client-certificate-",
    ]
}
