/// Tracks how much of an incomplete head has been scanned, so that a head that trickles in is not parsed again for
/// every byte.
///
/// A line is validated only once its LF has arrived. So a head is parsed at most once per line, and the result does not
/// depend on how the bytes were split across reads.
public struct ParseProgress: Sendable {
    private var scannedBytes = 0
    private var hasStartLine = false

    public init() {}

    /// Returns whether parsing again could give a different result, because a new line is complete or a limit is
    /// reached.
    mutating func shouldReparse(_ bytes: RawSpan, _ limits: HeadLimits) -> Bool {
        guard scannedBytes > 0, bytes.byteCount < limits.bytes else { return true }
        guard hasStartLine || bytes.byteCount < limits.requestLineBytes else { return true }
        if ByteScanner.firstLineFeed(bytes, from: min(scannedBytes, bytes.byteCount), to: bytes.byteCount) != nil {
            return true
        }
        scannedBytes = bytes.byteCount
        return false
    }

    /// Records that the lines before `lineStart` are valid and that the line starting there is incomplete.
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
