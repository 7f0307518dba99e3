import CLinux
import Glibc

/// A non-blocking raw socket that sends TCP segments from a local address and receives a copy of all segments for that
/// address, alongside the kernel's TCP stack. Requires CAP_NET_RAW.
public final class RawTCPSocket {
    /// The size of the receive buffer. The kernel charges more for each segment than its length.
    private static let receiveBufferBytes = 8 << 20

    public let local: IPAddress
    private let descriptor: FileDescriptor

    /// - Parameters:
    ///   - receives: If false, the socket is send-only and drops all incoming segments.
    ///   - isTransparent: Whether `local` may be on no interface.
    public init(at local: IPAddress, receives: Bool = true, isTransparent: Bool = false) throws(SystemError) {
        let type = Int32(SOCK_RAW.rawValue) | Int32(SOCK_CLOEXEC.rawValue) | Int32(SOCK_NONBLOCK.rawValue)
        let raw = socket(local.isIPv4 ? AF_INET : AF_INET6, type, Int32(IPPROTO_TCP))
        guard raw >= 0 else { throw SystemError("open a raw socket") }
        descriptor = FileDescriptor(owning: raw)
        self.local = local
        if isTransparent { try Socket.setTransparent(raw, isIPv4: local.isIPv4) }
        guard SocketAddress(ip: local, port: 0).withSockaddr({ bind(raw, $0, $1) }) == 0 else {
            throw SystemError("bind a raw socket to", "\(local)")
        }
        if receives {
            try Socket.set(raw, local.isIPv4 ? SOL_IP : SOL_IPV6, local.isIPv4 ? IP_PKTINFO : IPV6_RECVPKTINFO, 1)
            try? Socket.enlarge(raw, .receiving, toHold: Self.receiveBufferBytes)
        } else {
            try Socket.dropIncomingPackets(raw)
        }
    }

    public var raw: Int32 { descriptor.raw }

    /// Sends a TCP segment. Errors are ignored and treated like packet loss.
    public func send(_ segment: [UInt8], to peer: IPAddress) {
        _ = SocketAddress(ip: peer, port: 0).withSockaddr { address, length in
            sendto(descriptor.raw, segment, segment.count, Int32(MSG_DONTWAIT) | Int32(MSG_NOSIGNAL), address, length)
        }
    }

    /// Reads as much of the next packet as fits into `buffer`.
    ///
    /// - Returns: The range of `buffer` that holds the TCP segment, the segment's full length and its sender, or nil if
    ///   no packet is waiting. The range is empty for a malformed packet.
    public func receive(_ buffer: inout [UInt8]) -> (bytes: Range<Int>, total: Int, peer: IPAddress)? {
        var (sender, destination): (sockaddr_storage, sockaddr_storage) = (sockaddr_storage(), sockaddr_storage())
        var count: Int
        // Between its creation and `bind`, the socket has received the segments for all addresses.
        repeat {
            count = retryingOnInterrupt {
                clinux_receive_packet(descriptor.raw, &buffer, buffer.count, &sender, &destination)
            }
        } while count >= 0 && SocketAddress(destination)?.ip != local
        guard count >= 0, let peer = SocketAddress(sender)?.ip else { return nil }
        // A raw socket delivers IPv4 packets with their IP header and IPv6 packets without it.
        let headerLength = local.isIPv4 && count > 0 ? Int(buffer[0] & 0xf) * 4 : 0
        guard headerLength <= min(count, buffer.count) else { return (0..<0, 0, peer) }
        return (headerLength..<min(count, buffer.count), count - headerLength, peer)
    }
}
