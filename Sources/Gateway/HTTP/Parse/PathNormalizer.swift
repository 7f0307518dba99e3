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
/// rely on. A `.` or `..` next to one, or before a semicolon, is rejected: a backend that decodes first or strips path
/// parameters would escape from the path that was checked. An encoded NUL is rejected too.
enum PathNormalizer {
    /// The factor by which percent-encoding can make the normalized path longer than the original.
    static let growth = 3

    /// Removes the dot segments from `buffer[slice]`, which must start with a slash, and writes the normalized path to
    /// the start of `normalized`. Returns the shortened path and the length of the normalized path.
    static func normalize(
        _ buffer: UnsafeMutableRawBufferPointer, _ slice: ByteSlice, into normal: UnsafeMutableRawBufferPointer
    ) throws(HeadParseError) -> (path: ByteSlice, normalBytes: Int) {
        var output = NormalizedPathWriter(path: buffer, start: slice.start, normal: normal)
        var read = slice.start + 1
        while read < slice.end {
            let byte = buffer[read]
            read += 1
            switch byte {
            case .slash:
                try output.endPiece(encodedSeparator: false)
                output.endSegment(withSlash: true)
            case .percent:
                guard read + 2 <= slice.end, let high = buffer[read].hexadecimalValue,
                    let low = buffer[read + 1].hexadecimalValue
                else { throw .fault(.invalidPath) }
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
        try output.endPiece(encodedSeparator: false)
        output.endSegment(withSlash: false)
        return (ByteSlice(from: slice.start, to: output.end), output.normalEnd)
    }

    /// Normalizes a configured path, so that it can be compared with normalized request paths.
    static func normalForm(of path: String) -> [UInt8] {
        var bytes = Array(path.utf8)
        var normal = [UInt8](repeating: 0, count: growth * bytes.count)
        let count = bytes.withUnsafeMutableBytes { bytes in
            normal.withUnsafeMutableBytes { normal in
                try? normalize(bytes, ByteSlice(offset: 0, count: bytes.count), into: normal).normalBytes
            }
        }
        return count.map { Array(normal[..<$0]) } ?? bytes
    }

    /// Builds the forwarded path and the normalized path side by side, one segment at a time. Encoded slashes and
    /// backslashes divide a segment into subsegments.
    private struct NormalizedPathWriter {
        let path: UnsafeMutableRawBufferPointer
        let start: Int
        let normal: UnsafeMutableRawBufferPointer
        /// The end of the forwarded path so far. The leading slash at `start` is already in place.
        private(set) var end: Int
        private(set) var normalEnd = 1
        private var segmentStart: Int
        private var normalSegmentStart = 1
        private var pieceStart = 1
        private var pieceFollowsEncoded = false

        init(path: UnsafeMutableRawBufferPointer, start: Int, normal: UnsafeMutableRawBufferPointer) {
            self.path = path
            self.start = start
            self.normal = normal
            end = start + 1
            segmentStart = end
            normal[0] = .slash
        }

        /// Appends a byte to the path that backends receive.
        mutating func copy(_ byte: UInt8) {
            path[end] = byte
            end += 1
        }

        /// Appends a byte to the normalized path, percent-encoding it if necessary.
        mutating func append(_ byte: UInt8) throws(HeadParseError) {
            guard ByteSet.normalPath.contains(byte) else {
                appendNormal(.percent)
                appendNormal((byte >> 4).hexadecimalDigit)
                return appendNormal((byte & 15).hexadecimalDigit)
            }
            if byte == .semicolon, dots(from: pieceStart) != .none { throw .fault(.invalidPath) }
            appendNormal(byte)
        }

        mutating func append(encoded byte: UInt8) throws(HeadParseError) {
            guard byte != 0 else { throw .fault(.invalidPath) }
            let isSeparator = byte == .slash || byte == .backslash
            if isSeparator { try endPiece(encodedSeparator: true) }
            try append(byte)
            if isSeparator { pieceStart = normalEnd }
        }

        private mutating func appendNormal(_ byte: UInt8) {
            normal[normalEnd] = byte
            normalEnd += 1
        }

        mutating func endPiece(encodedSeparator: Bool) throws(HeadParseError) {
            if encodedSeparator || pieceFollowsEncoded, dots(from: pieceStart) != .none {
                throw .fault(.invalidPath)
            }
            pieceFollowsEncoded = encodedSeparator
        }

        mutating func endSegment(withSlash: Bool) {
            switch dots(from: normalSegmentStart) {
            case .one: dropSegment()
            case .two:
                dropSegment()
                if end > start + 1 { dropPrevious() }
            case .none:
                if withSlash {
                    copy(.slash)
                    if normalEnd > normalSegmentStart { appendNormal(.slash) }
                }
            }
            segmentStart = end
            normalSegmentStart = normalEnd
            pieceStart = normalEnd
        }

        private mutating func dropSegment() {
            end = segmentStart
            normalEnd = normalSegmentStart
        }

        /// Removes the segment before a `..`. An empty segment exists only in the forwarded path, so the normalized
        /// path is then unchanged.
        private mutating func dropPrevious() {
            end -= 1
            guard path[end - 1] != .slash else { return }
            while path[end - 1] != .slash { end -= 1 }
            normalEnd -= 1
            while normal[normalEnd - 1] != .slash { normalEnd -= 1 }
        }

        private enum DotSegmentKind { case none, one, two }

        private func dots(from start: Int) -> DotSegmentKind {
            switch normalEnd - start {
            case 1: normal[start] == .period ? .one : .none
            case 2: normal[start] == .period && normal[start + 1] == .period ? .two : .none
            default: .none
            }
        }
    }
}
