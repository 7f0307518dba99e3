/// Removes the dot segments of a request path in place, and derives the normalized path on which routing and access
/// decisions are based.
///
/// Backends receive the client's bytes unchanged except for dot segments (RFC 3986 section 5.2.4), including encoded
/// ones, because signatures and object keys must survive. Since no dot segments remain, a backend that merges slashes
/// or decodes first arrives at the same path. In the normalized path,
/// - only characters that require it are percent-encoded, with uppercase digits (RFC 3986 section 6.2.2), and
/// - repeated slashes are merged.
///
/// An encoded slash or backslash stays encoded because it is data (RFC 3986 section 2.2), which registries and forges
/// rely on. A `..` next to one is rejected, as is a `.` that ends its segment after one, and either before a semicolon: a
/// backend that decodes first or strips path parameters would escape from the path that was checked. An encoded NUL is
/// rejected too.
public enum PathNormalizer {
    /// The factor by which percent-encoding can make the normalized path longer than the original.
    public static let maxExpansion = 3

    /// Removes the dot segments from `buffer[slice]`, which must start with a slash, and writes the normalized path to
    /// the start of `normalized`. Returns the shortened path, the length of the normalized path, and the value of
    /// `RequestHead.hasEncodedDotSegment`.
    static func normalize(
        _ buffer: UnsafeMutableRawBufferPointer, _ slice: HeadByteRange, into normalized: UnsafeMutableRawBufferPointer
    ) throws(HeadParseError) -> (path: HeadByteRange, normalizedLength: Int, hasEncodedDotSegment: Bool) {
        var output = NormalizedPathWriter(path: buffer, start: slice.start, normalized: normalized)
        var read = slice.start + 1
        while read < slice.end {
            let byte = buffer[read]
            read += 1
            switch byte {
            case .slash:
                try output.endSubsegment(encodedSeparator: false)
                output.endSegment(withSlash: true)
            case .percent:
                guard read + 2 <= slice.end, let high = buffer[read].hexadecimalValue,
                    let low = buffer[read + 1].hexadecimalValue
                else { throw .invalid(.invalidPath) }
                output.copy(byte)
                output.copy(buffer[read])
                output.copy(buffer[read + 1])
                read += 2
                try output.append(encoded: high << 4 | low)
            default:
                output.copy(byte)
                try output.append(byte)
            }
        }
        try output.endSubsegment(encodedSeparator: false)
        output.endSegment(withSlash: false)
        return (HeadByteRange(from: slice.start, to: output.end), output.normalizedEnd, output.hasEncodedDotSegment)
    }

    /// Normalizes a configured path, so that it can be compared with normalized request paths.
    public static func normalizedForm(of path: String) -> [UInt8] { validNormalizedForm(of: path) ?? Array(path.utf8) }

    /// Whether a request can have this path, once a client has percent-encoded it.
    public static func isValid(_ path: some StringProtocol) -> Bool {
        path.utf8.first == .slash && validNormalizedForm(of: String(path)) != nil
    }

    private static func validNormalizedForm(of path: String) -> [UInt8]? {
        var bytes = Array(path.utf8)
        var normalized = [UInt8](repeating: 0, count: maxExpansion * bytes.count)
        let count = bytes.withUnsafeMutableBytes { bytes in
            normalized.withUnsafeMutableBytes { normalized in
                try? normalize(bytes, HeadByteRange(offset: 0, count: bytes.count), into: normalized).normalizedLength
            }
        }
        return count.map { Array(normalized[..<$0]) }
    }

    /// Builds the forwarded path and the normalized path side by side, one segment at a time. Encoded slashes and
    /// backslashes divide a segment into subsegments.
    private struct NormalizedPathWriter {
        let path: UnsafeMutableRawBufferPointer
        let start: Int
        let normalized: UnsafeMutableRawBufferPointer
        /// The end offset of the path for the backend that has been written so far. Its leading slash at `start` is
        /// already in place.
        private(set) var end: Int
        private(set) var normalizedEnd = 1
        private(set) var hasEncodedDotSegment: Bool = false
        private var segmentStart: Int
        private var normalizedSegmentStart = 1
        private var subsegmentStart = 1
        private var followsEncodedSeparator = false

        init(path: UnsafeMutableRawBufferPointer, start: Int, normalized: UnsafeMutableRawBufferPointer) {
            self.path = path
            self.start = start
            self.normalized = normalized
            end = start + 1
            segmentStart = end
            normalized[0] = .slash
        }

        /// Appends a byte to the path that backends receive.
        mutating func copy(_ byte: UInt8) {
            path[end] = byte
            end += 1
        }

        /// Appends a byte to the normalized path, percent-encoding it if necessary.
        mutating func append(_ byte: UInt8) throws(HeadParseError) {
            guard ASCIICharacterSet.normalizedPath.contains(byte) else {
                appendNormalized(.percent)
                appendNormalized((byte >> 4).hexadecimalDigit)
                return appendNormalized((byte & 15).hexadecimalDigit)
            }
            if byte == .semicolon, dotSegment(from: subsegmentStart) != .none { throw .invalid(.invalidPath) }
            appendNormalized(byte)
        }

        mutating func append(encoded byte: UInt8) throws(HeadParseError) {
            guard byte != 0 else { throw .invalid(.invalidPath) }
            let isSeparator = byte == .slash || byte == .backslash
            if isSeparator { try endSubsegment(encodedSeparator: true) }
            try append(byte)
            if isSeparator { subsegmentStart = normalizedEnd }
        }

        private mutating func appendNormalized(_ byte: UInt8) {
            normalized[normalizedEnd] = byte
            normalizedEnd += 1
        }

        mutating func endSubsegment(encodedSeparator: Bool) throws(HeadParseError) {
            if encodedSeparator || followsEncodedSeparator {
                switch dotSegment(from: subsegmentStart) {
                case .none: break
                case .one where encodedSeparator: hasEncodedDotSegment = true
                // Backends disagree on whether `/a%2F.` is `/a/` or `/a`.
                case .one, .two: throw .invalid(.invalidPath)
                }
            }
            followsEncodedSeparator = encodedSeparator
        }

        mutating func endSegment(withSlash: Bool) {
            switch dotSegment(from: normalizedSegmentStart) {
            case .one: dropSegment()
            case .two:
                dropSegment()
                if end > start + 1 { dropPreviousSegment() }
            case .none:
                if withSlash {
                    copy(.slash)
                    if normalizedEnd > normalizedSegmentStart { appendNormalized(.slash) }
                }
            }
            segmentStart = end
            normalizedSegmentStart = normalizedEnd
            subsegmentStart = normalizedEnd
        }

        private mutating func dropSegment() {
            end = segmentStart
            normalizedEnd = normalizedSegmentStart
        }

        /// Removes the segment before a `..` from both the path for the backend and the normalized path. The normalized
        /// path has no empty segments, so it is unchanged if the removed segment is empty.
        private mutating func dropPreviousSegment() {
            end -= 1
            guard path[end - 1] != .slash else { return }
            while path[end - 1] != .slash { end -= 1 }
            normalizedEnd -= 1
            while normalized[normalizedEnd - 1] != .slash { normalizedEnd -= 1 }
        }

        private enum DotSegmentKind { case none, one, two }

        private func dotSegment(from start: Int) -> DotSegmentKind {
            switch normalizedEnd - start {
            case 1: normalized[start] == .period ? .one : .none
            case 2: normalized[start] == .period && normalized[start + 1] == .period ? .two : .none
            default: .none
            }
        }
    }
}
