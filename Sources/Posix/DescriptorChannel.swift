import CLinux
import Glibc

/// One end of a Unix socket pair whose datagrams can pass file descriptors to another process (SCM_RIGHTS).
public final class DescriptorChannel: Sendable {
    /// The maximum size of one datagram.
    public static let maxBytes = 128 << 10
    /// The maximum number of descriptors that one datagram can pass.
    public static let maxDescriptors = Int(CLINUX_MAX_DESCRIPTORS)

    public enum ReceiveResult: Sendable {
        /// A datagram and the descriptors passed with it, which the receiver now owns.
        case datagram([UInt8], [Int32])
        case timedOut
        /// The other process has closed its end.
        case closed
    }

    private let descriptor: FileDescriptor

    public init(owning raw: Int32) { descriptor = FileDescriptor(owning: raw) }

    /// Returns the two ends of a new channel, both close-on-exec.
    public static func pair() throws(SystemError) -> (near: DescriptorChannel, far: DescriptorChannel) {
        var ends: [Int32] = [-1, -1]
        let type = Int32(SOCK_SEQPACKET.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
        guard socketpair(AF_UNIX, type, 0, &ends) == 0 else { throw SystemError("make a pair of sockets") }
        return (DescriptorChannel(owning: ends[0]), DescriptorChannel(owning: ends[1]))
    }

    public var raw: Int32 { descriptor.raw }

    /// Sends a datagram with duplicates of `descriptors`. Returns false if the other end is closed or the socket stays
    /// full for `timeout`.
    public func send(_ bytes: [UInt8], _ descriptors: [Int32] = [], timeout: Nanoseconds = .seconds(2)) -> Bool {
        precondition(bytes.count <= Self.maxBytes && descriptors.count <= Self.maxDescriptors, "datagram too large")
        let deadline = Instant.now() + timeout
        while true {
            let count = retryingOnInterrupt {
                clinux_send_descriptors(descriptor.raw, bytes, bytes.count, descriptors, descriptors.count)
            }
            if count == bytes.count { return true }
            guard count < 0, errno == EAGAIN, wait(for: .write, until: deadline) else { return false }
        }
    }

    public func receive(until deadline: Instant) -> ReceiveResult {
        guard wait(for: .read, until: deadline) else { return .timedOut }
        var bytes = [UInt8](repeating: 0, count: Self.maxBytes)
        var descriptors = [Int32](repeating: -1, count: Self.maxDescriptors)
        var descriptorCount = 0
        let count = retryingOnInterrupt {
            clinux_receive_descriptors(descriptor.raw, &bytes, bytes.count, &descriptors, &descriptorCount)
        }
        if count > 0 { return .datagram(Array(bytes[..<count]), Array(descriptors[..<descriptorCount])) }
        return count < 0 && errno == EAGAIN ? .timedOut : .closed
    }

    private func wait(for events: EpollEvents, until deadline: Instant) -> Bool {
        !Poll.wait(for: descriptor.raw, events, until: deadline).isEmpty
    }
}
