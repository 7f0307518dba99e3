import CLinux
import Glibc
import Posix

/// Injects packets for local addresses into this machine's IP stack through raw sockets (raw(7)). They arrive on the
/// loopback interface, and so bypass the nftables gate on the real one. No call blocks.
struct LocalPacketInjector: ~Copyable, Sendable {
    /// The raw sockets. A descriptor is negative if its socket could not be opened.
    private let ipv4, ipv6: Int32

    /// Opens the raw sockets. Without CAP_NET_RAW that fails silently, and nothing is delivered.
    init(mark: UInt32? = nil) {
        ipv4 = Self.open(AF_INET)
        ipv6 = Self.open(AF_INET6)
        if let mark { for raw in [ipv4, ipv6] { try? Socket.set(raw, SOL_SOCKET, SO_MARK, Int32(mark)) } }
    }

    deinit {
        for raw in [ipv4, ipv6] where raw >= 0 { close(raw) }
    }

    private static func open(_ family: Int32) -> Int32 {
        let type = Int32(SOCK_RAW.rawValue) | Int32(SOCK_CLOEXEC.rawValue) | Int32(SOCK_NONBLOCK.rawValue)
        return socket(family, type, Int32(IPPROTO_RAW))
    }

    /// Injects a packet into this machine's own IP stack on a best-effort basis, ignoring errors.
    borrowing func deliver(_ packet: HandoverPacketRelayBuffer.Packet) {
        guard let target = TCPPacket(packet)?.destination else { return }
        let raw =
            switch packet.version {
            case .ipv4: ipv4
            case .ipv6: ipv6
            }
        _ = SocketAddress(ip: target, port: 0).withSockaddr { address, length in
            sendto(raw, packet.bytes, packet.bytes.count, Int32(MSG_NOSIGNAL), address, length)
        }
    }
}
