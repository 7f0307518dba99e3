import CLinux
import Glibc
import Posix

/// The UDP sockets, one per address family, on which a guard process tells other nodes that it has released the virtual
/// addresses, and receives their replies.
package final class ReleaseNoticeSocket: Sendable {
    private let ipv4: FileDescriptor
    /// The IPv6 socket, or nil if the machine has no IPv6.
    private let ipv6: Int32?

    package init() throws(SystemError) {
        ipv4 = try Self.open(AF_INET)
        ipv6 = (try? Self.open(AF_INET6))?.take()
    }

    deinit {
        if let ipv6 { close(ipv6) }
    }

    private static func open(_ family: Int32) throws(SystemError) -> FileDescriptor {
        let type = Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue) | Int32(SOCK_NONBLOCK.rawValue)
        let raw = socket(family, type, 0)
        guard raw >= 0 else { throw SystemError("open a UDP socket") }
        return FileDescriptor(owning: raw)
    }

    /// Sends a datagram on a best-effort basis, ignoring errors.
    package func send(_ bytes: [UInt8], to receiver: SocketAddress) {
        guard let raw = receiver.ip.isIPv4 ? ipv4.raw : ipv6 else { return }
        _ = receiver.withSockaddr { sendto(raw, bytes, bytes.count, Int32(MSG_NOSIGNAL), $0, $1) }
    }

    /// Blocks until one of the UDP sockets or `others` is readable, or `timeout` elapses.
    func wait(within timeout: Nanoseconds, or others: [Int32]) {
        Poll.wait(forInput: [ipv4.raw, ipv6 ?? -1] + others, until: .now() + timeout)
    }

    func receive() -> ([UInt8], SocketAddress)? {
        DatagramReceiver.receive(ipv4.raw) ?? ipv6.flatMap { DatagramReceiver.receive($0) }
    }
}

enum DatagramReceiver {
    /// Returns the next pending datagram and its sender without blocking, or nil. The datagram is truncated to
    /// `OrphanConnectionMessage.maxDatagramBytes`.
    static func receive(_ raw: Int32) -> ([UInt8], SocketAddress)? {
        withUnsafeTemporaryAllocation(byteCount: OrphanConnectionMessage.maxDatagramBytes, alignment: 8) { buffer in
            var storage = sockaddr_storage()
            var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
            let count = withUnsafeMutablePointer(to: &storage) { pointer in
                pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                    retryingOnInterrupt {
                        recvfrom(raw, buffer.baseAddress!, buffer.count, Int32(MSG_DONTWAIT), address, &length)
                    }
                }
            }
            guard count >= 0, let sender = SocketAddress(storage) else { return nil }
            return (Array(buffer[..<count]), sender)
        }
    }
}
