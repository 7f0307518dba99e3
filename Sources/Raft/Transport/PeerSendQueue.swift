import CLinux
import Glibc
import Posix

/// A bounded buffer of outgoing bytes for one socket. Frames that do not fit are dropped, because Raft resends whatever
/// still matters.
struct PeerSendQueue {
    private var bytes: [UInt8] = []
    private var start = 0
    private let limit: Int

    init(limit: Int) { self.limit = limit }

    var isEmpty: Bool { start == bytes.count }

    func hasCapacity(for count: Int) -> Bool { bytes.count - start + count <= limit }

    mutating func append(_ newBytes: some Collection<UInt8>) { bytes.append(contentsOf: newBytes) }

    /// Writes as many queued bytes as the socket accepts without blocking.
    mutating func flush(into descriptor: Int32) throws(SystemError) {
        while start < bytes.count {
            let count = bytes.withUnsafeBytes { buffer in
                retryingOnInterrupt {
                    Glibc.send(descriptor, buffer.baseAddress! + start, buffer.count - start, Int32(MSG_NOSIGNAL))
                }
            }
            if count < 0 {
                if errno == EAGAIN { break }
                throw SystemError("send")
            }
            start += count
        }
        if start == bytes.count {
            bytes.removeAll(keepingCapacity: bytes.capacity <= Self.maxRetainedCapacity)
            start = 0
        } else if start > bytes.count / 2 {
            bytes.removeFirst(start)
            start = 0
        }
    }

    private static let maxRetainedCapacity = 1 << 20
}
