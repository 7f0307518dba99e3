import CLinux
import Glibc
import Posix

/// One end of the SOCK_SEQPACKET connection between a gateway and its guard process. It delivers datagrams in order and
/// signals EOF when the peer dies.
package final class VirtualIPGuardChannel: Sendable {
    package static let maxDatagramBytes: Int = 32 << 10

    private let descriptor: FileDescriptor

    package init(owning raw: Int32) { descriptor = FileDescriptor(owning: raw) }

    /// Creates a connected socket pair with close-on-exec set on both ends.
    package static func pair() throws(SystemError) -> (gateway: Int32, guard: Int32) {
        var ends: [Int32] = [-1, -1]
        let type = Int32(SOCK_SEQPACKET.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
        guard socketpair(AF_UNIX, type, 0, &ends) == 0 else { throw SystemError("create a socket pair") }
        return (ends[0], ends[1])
    }

    /// Opens a non-blocking socket of the channel's type, for `connect` or `listen`.
    package static func openSocket() throws(SystemError) -> FileDescriptor {
        let type = Int32(SOCK_SEQPACKET.rawValue) | Int32(SOCK_CLOEXEC.rawValue) | Int32(SOCK_NONBLOCK.rawValue)
        let raw = socket(AF_UNIX, type, 0)
        guard raw >= 0 else { throw SystemError("open a Unix socket") }
        return FileDescriptor(owning: raw)
    }

    package var raw: Int32 { descriptor.raw }

    /// Sends a datagram without blocking, and passes up to `CLINUX_MAX_DESCRIPTORS` descriptors with SCM_RIGHTS. Returns false
    /// if the peer is gone or its buffer is full.
    package func send(_ bytes: [UInt8], passing descriptors: [Int32] = []) -> Bool {
        retryingOnInterrupt {
            clinux_send_descriptors(descriptor.raw, bytes, bytes.count, descriptors, descriptors.count)
        } == bytes.count
    }

    package enum ReceiveResult {
        /// A datagram and the descriptors that were passed with it, which the receiver now owns.
        case datagram([UInt8], [Int32])
        case wouldBlock
        case closed
    }

    package func receive() -> ReceiveResult {
        withUnsafeTemporaryAllocation(byteCount: Self.maxDatagramBytes, alignment: 8) { buffer in
            var passed = [Int32](repeating: -1, count: Int(CLINUX_MAX_DESCRIPTORS))
            var passedCount = 0
            let count = retryingOnInterrupt {
                clinux_receive_descriptors(descriptor.raw, buffer.baseAddress!, buffer.count, &passed, &passedCount)
            }
            if count > 0 { return .datagram(Array(buffer[..<count]), Array(passed[..<passedCount])) }
            return count < 0 && errno == EAGAIN ? .wouldBlock : .closed
        }
    }
}
