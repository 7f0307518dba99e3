/// Checks the bytes that a client retransmits on a rebuilt connection because the dead machine never acknowledged them.
///
/// The dead machine may still have executed the request, because ACKs are delayed and can be lost with the machine. So
/// the request is treated as if it had already been sent to a backend once.
package enum RetransmittedRequestCheck {
    /// A dead machine's connection with more unacknowledged request bytes than this is reset instead of rebuilt.
    package static let maxBytes = 64 << 10

    private static let headEnd = Array("\r\n\r\n".utf8)
    private static let idempotentMethods = ["GET", "HEAD", "PUT", "DELETE", "OPTIONS", "TRACE"].map {
        Array("\($0) ".utf8)
    }

    /// Returns whether bytes that a client retransmitted after its server died can be processed without executing an
    /// unsafe request twice. That holds for exactly one idempotent request head (RFC 9110, section 9.2.2), or for an
    /// incomplete head, on which no node can have acted.
    package static func isSafeToProcess(_ bytes: [UInt8]) -> Bool {
        guard let end = firstHeadEnd(bytes) else { return true }
        return end == bytes.count && idempotentMethods.contains { bytes.starts(with: $0) }
    }

    private static func firstHeadEnd(_ bytes: [UInt8]) -> Int? {
        guard bytes.count >= headEnd.count else { return nil }
        let start = (0...bytes.count - headEnd.count).first { offset in
            bytes[offset] == headEnd[0] && bytes[offset..<offset + headEnd.count].elementsEqual(headEnd)
        }
        return start.map { $0 + headEnd.count }
    }
}
