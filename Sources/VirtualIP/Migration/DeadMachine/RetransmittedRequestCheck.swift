import CLinux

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

    /// Returns a socket filter that drops the first segment of a POST or PATCH. Such a request is never safe, and
    /// without an acknowledgement its connection can still continue on a node that was only paused.
    static func filter(startingAt sequence: UInt32) -> [sock_filter] {
        let (isEqual, post, patch): (Int32, UInt32, UInt32) = (BPF_JMP | BPF_JEQ, 0x504f_5354, 0x5041_5443)
        return [
            sock_filter(BPF_LD | BPF_W | BPF_ABS, 4), sock_filter(isEqual, sequence, no: 7),
            // The payload starts at the TCP header's data offset.
            sock_filter(BPF_LD | BPF_B | BPF_ABS, 12), sock_filter(BPF_ALU | BPF_RSH, 2),
            sock_filter(BPF_ALU | BPF_AND, 0x3c), sock_filter(BPF_MISC | BPF_TAX, 0),
            sock_filter(BPF_LD | BPF_W | BPF_IND, 0), sock_filter(isEqual, post, yes: 2),
            sock_filter(isEqual, patch, yes: 1), sock_filter(BPF_RET, .max), sock_filter(BPF_RET, 0),
        ]
    }
}
