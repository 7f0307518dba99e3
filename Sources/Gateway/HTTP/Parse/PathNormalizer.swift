/// Resolves the dot segments of a path where it lies, and derives from the result the form by which is decided.
///
/// Backends get the bytes that came but for dot segments (RFC 3986 section 5.2.4), encoded ones included: signatures and keys
/// of objects have to survive. As none are left, a backend that merges slashes or decodes first comes to the same path.
/// In the normal form
/// - percent-encoded is only what can not stand in a path otherwise, with upper-case digits (RFC 3986 section 6.2.2),
/// - repeated slashes are one.
///
/// An encoded slash or backslash stays encoded in it, since it is data (RFC 3986 section 2.2; registries and forges use it).
/// Refused are `.` and `..` next to one, or in front of a semicolon: a backend that decodes first, or takes parameters off
/// segments, would climb out of the path that was decided upon. So is an encoded NUL.
enum PathNormalizer {
    /// How many times as long as a path its normal form can be.
    static let growth = 3

    /// Changes `buffer[slice]`, which starts with a slash, and writes the normal form to the start of `normal`. Returns what is
    /// left of the path, and the length of the normal form.
    static func normalize(
        _ buffer: UnsafeMutableRawBufferPointer, _ slice: ByteSlice, into normal: UnsafeMutableRawBufferPointer
    ) throws(ParseStop) -> (path: ByteSlice, normalBytes: Int) {
        var output = Output(path: buffer, start: slice.start, normal: normal)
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

    /// The normal form of a path in a configuration, to compare those of requests with.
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

    /// Both forms as far as they are written: whole segments, then the segment that is being written. A segment consists of
    /// pieces, divided by encoded slashes.
    private struct Output {
        let path: UnsafeMutableRawBufferPointer
        let start: Int
        let normal: UnsafeMutableRawBufferPointer
        /// The slash at `start` is already in its place.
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

        /// To what backends get.
        mutating func copy(_ byte: UInt8) {
            path[end] = byte
            end += 1
        }

        /// To the normal form, encoded if it has to be.
        mutating func append(_ byte: UInt8) throws(ParseStop) {
            guard ByteSet.normalPath.contains(byte) else {
                appendNormal(.percent)
                appendNormal((byte >> 4).hexadecimalDigit)
                return appendNormal((byte & 15).hexadecimalDigit)
            }
            if byte == .semicolon, dots(from: pieceStart) != .none { throw .fault(.invalidPath) }
            appendNormal(byte)
        }

        mutating func append(encoded byte: UInt8) throws(ParseStop) {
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

        mutating func endPiece(encodedSeparator: Bool) throws(ParseStop) {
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

        /// An empty segment has no trace in the normal form.
        private mutating func dropPrevious() {
            end -= 1
            guard path[end - 1] != .slash else { return }
            while path[end - 1] != .slash { end -= 1 }
            normalEnd -= 1
            while normal[normalEnd - 1] != .slash { normalEnd -= 1 }
        }

        private enum Dots { case none, one, two }

        private func dots(from start: Int) -> Dots {
            switch normalEnd - start {
            case 1: normal[start] == .period ? .one : .none
            case 2: normal[start] == .period && normal[start + 1] == .period ? .two : .none
            default: .none
            }
        }
    }
}
