/// Tracks how much of an incomplete head has been scanned, so that a head that trickles in is not parsed again for
/// every byte.
///
/// A line is validated only once its LF has arrived. So a head is parsed at most once per line, and the result does not
/// depend on how the bytes were split across reads.
public struct HeadParseProgress: Sendable {
    private var scannedBytes = 0
    private var hasStartLine = false

    public init() {}

    /// Scans the newly arrived bytes of an incomplete head. Returns true if parsing it again could give a different
    /// result, because a new line is complete or a size limit is reached.
    mutating func scanForReparse(_ bytes: RawSpan, _ limits: HeadLimits) -> Bool {
        guard scannedBytes > 0, bytes.byteCount < limits.bytes else { return true }
        guard hasStartLine || bytes.byteCount < limits.requestLineBytes else { return true }
        if ByteScanner.firstLineFeed(bytes, from: min(scannedBytes, bytes.byteCount), to: bytes.byteCount) != nil {
            return true
        }
        scannedBytes = bytes.byteCount
        return false
    }

    /// Records that the first `byteCount` bytes of an incomplete head have been scanned, so that the head is not parsed
    /// again until another line is complete.
    mutating func recordStop(atLine lineStart: Int, of byteCount: Int, hasStartLine: Bool) {
        scannedBytes = byteCount
        self.hasStartLine = hasStartLine
    }
}

public enum HeadParseResult<Head: Sendable>: Sendable {
    /// The head is not complete yet. Parse again when more bytes have been appended.
    case incomplete
    case complete(Head)
    case invalid(HTTPError)
}
