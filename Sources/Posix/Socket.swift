import CLinux
import Glibc

/// Helpers for TCP and UDP sockets, which are always created non-blocking and close-on-exec.
public enum Socket {
    public struct ListenOptions: OptionSet, Sendable {
        public let rawValue: Int
        public init(rawValue: Int) { self.rawValue = rawValue }
        /// Lets several sockets share the port, with the kernel distributing connections among them (SO_REUSEPORT).
        public static let reusePort = ListenOptions(rawValue: 1)
        /// Allows binding to an address that is not yet assigned to this machine (IP_FREEBIND).
        public static let freeBind = ListenOptions(rawValue: 2)
    }

    public static func listen(
        on address: SocketAddress, options: ListenOptions = [], backlog: Int32 = 4096
    ) throws(SystemError) -> FileDescriptor {
        let socket = try bound(to: address, options: options)
        guard Glibc.listen(socket.raw, backlog) == 0 else { throw SystemError("listen on", address.description) }
        return socket
    }

    /// Returns a socket that has the address, but accepts no connections yet.
    public static func bound(to address: SocketAddress, options: ListenOptions) throws(SystemError) -> FileDescriptor {
        let socket = try open(family: address.family)
        try set(socket.raw, SOL_SOCKET, SO_REUSEADDR, 1)
        if options.contains(.reusePort) { try set(socket.raw, SOL_SOCKET, SO_REUSEPORT, 1) }
        if options.contains(.freeBind) { try set(socket.raw, Int32(IPPROTO_IP), IP_FREEBIND, 1) }
        if !address.ip.isIPv4 && !address.ip.isUnspecified {
            try set(socket.raw, Int32(IPPROTO_IPV6), IPV6_V6ONLY, 1)
        }
        guard address.withSockaddr({ bind(socket.raw, $0, $1) }) == 0 else {
            throw SystemError("bind", address.description)
        }
        return socket
    }

    /// Starts a non-blocking connect. Once the socket is writable, `pendingError` returns the result.
    ///
    /// The SYN overtakes this machine's queued packets. On a full link, a new connection would otherwise cost another
    /// pass through the queue, just when downloads have taken all pooled ones.
    public static func startConnecting(
        to address: SocketAddress, from source: IPAddress? = nil, as authority: ConnectionAuthority = .relayed
    ) throws(SystemError) -> FileDescriptor {
        let socket = try open(family: address.family)
        try authority.mark(socket.raw, connectingTo: address.ip)
        setNoDelay(socket.raw)
        if let source {
            // The port is left to `connect`, which can use it once for each destination.
            try set(socket.raw, Int32(IPPROTO_IP), IP_BIND_ADDRESS_NO_PORT, 1)
            guard SocketAddress(ip: source, port: 0).withSockaddr({ bind(socket.raw, $0, $1) }) == 0 else {
                throw SystemError("connect from", source.description)
            }
            // The connection may outlast the address on this machine. Only a privileged process can arrange that.
            try? setTransparent(socket.raw, isIPv4: source.isIPv4)
        }
        try? set(socket.raw, SOL_SOCKET, SO_PRIORITY, highestUnprivilegedPriority)
        let result = address.withSockaddr { connect(socket.raw, $0, $1) }
        guard result == 0 || errno == EINPROGRESS else { throw SystemError("connect to", address.description) }
        // Data must not keep the priority, or uploads would delay Raft's heartbeats.
        try? set(socket.raw, SOL_SOCKET, SO_PRIORITY, 0)
        return socket
    }

    /// Returns a socket that keeps `connect` from choosing the port of `address`, which need not be assigned to this
    /// machine yet. Requires CAP_NET_ADMIN.
    public static func reservePort(of address: SocketAddress) throws(SystemError) -> FileDescriptor {
        let socket = try open(family: address.family)
        try setTransparent(socket.raw, isIPv4: address.ip.isIPv4)
        try set(socket.raw, SOL_SOCKET, SO_REUSEADDR, 1)
        guard address.withSockaddr({ bind(socket.raw, $0, $1) }) == 0 else {
            throw SystemError("bind", address.description)
        }
        return socket
    }

    /// Returns a UDP socket on an ephemeral port that only receives datagrams from `address`.
    public static func connectDatagram(to address: SocketAddress) throws(SystemError) -> FileDescriptor {
        let socket = try open(family: address.family, type: SOCK_DGRAM)
        guard address.withSockaddr({ connect(socket.raw, $0, $1) }) == 0 else {
            throw SystemError("connect to", address.description)
        }
        return socket
    }

    public static func localAddress(of descriptor: Int32) -> SocketAddress? {
        address { getsockname(descriptor, $0, $1) }
    }

    public static func peerAddress(of descriptor: Int32) -> SocketAddress? {
        address { getpeername(descriptor, $0, $1) }
    }

    private static func address(
        _ query: (UnsafeMutablePointer<sockaddr>, UnsafeMutablePointer<socklen_t>) -> Int32
    ) -> SocketAddress? {
        var storage = sockaddr_storage()
        var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
        let result = withUnsafeMutablePointer(to: &storage) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { query($0, &length) }
        }
        return result == 0 ? SocketAddress(storage) : nil
    }

    /// Accepts one pending connection and stores its remote address in `peer`. Returns nil if none is pending.
    public static func accept(
        from listener: Int32, peer: inout SocketAddress
    ) throws(SystemError) -> FileDescriptor? {
        var storage = sockaddr_storage()
        var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
        let raw = withUnsafeMutablePointer(to: &storage) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                retryingOnInterrupt { clinux_accept(listener, address, &length) }
            }
        }
        if raw < 0 {
            if errno == EAGAIN || errno == ECONNABORTED { return nil }
            throw SystemError("accept")
        }
        let socket = FileDescriptor(owning: raw)
        guard let address = SocketAddress(storage) else { return nil }
        peer = address
        return socket
    }

    public static func isListening(_ descriptor: Int32) -> Bool {
        var value: Int32 = 0
        var length = socklen_t(MemoryLayout<Int32>.size)
        return getsockopt(descriptor, SOL_SOCKET, SO_ACCEPTCONN, &value, &length) == 0 && value != 0
    }

    /// Returns the socket's pending error (SO_ERROR), such as the result of a connect, or 0 if there is none.
    public static func pendingError(_ descriptor: Int32) -> Int32 {
        var code: Int32 = 0
        var length = socklen_t(MemoryLayout<Int32>.size)
        return getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &length) == 0 ? code : errno
    }

    /// Returns whether the peer has acknowledged every byte that was written to the socket.
    public static func isAllAcknowledged(_ descriptor: Int32) -> Bool { unacknowledgedBytes(descriptor) == 0 }

    public static func unacknowledgedBytes(_ descriptor: Int32) -> Int {
        var count: Int32 = 0
        return ioctl(descriptor, UInt(TIOCOUTQ), &count) == 0 ? Int(count) : 0
    }

    /// The bytes in the socket's send queue that the peer's window or the congestion window keeps from being sent.
    public static func unsentBytes(_ descriptor: Int32) -> Int {
        let siocoutqnsd: UInt = 0x894B
        var count: Int32 = 0
        return ioctl(descriptor, siocoutqnsd, &count) == 0 ? Int(count) : 0
    }

    public static func setNoDelay(_ descriptor: Int32) {
        try? set(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, 1)
    }

    /// Limits the unsent data that the kernel buffers for the connection (TCP_NOTSENT_LOWAT). Without a limit it
    /// buffers up to 4 MB, and a few hundred slow readers exhaust the machine's shared TCP memory (tcp_mem).
    public static func limitUnsentBytes(_ descriptor: Int32) {
        try? set(descriptor, Int32(IPPROTO_TCP), TCP_NOTSENT_LOWAT, 128 << 10)
    }

    private static var highestUnprivilegedPriority: Int32 { 6 }

    /// Lets the socket's packets overtake clients' data in queues that honour priorities: on this machine by SO_PRIORITY,
    /// and in the network by the DSCP class CS6, which RFC 4594 assigns to network control.
    public static func prioritize(_ descriptor: Int32) {
        let networkControl: Int32 = 0xC0
        // An IPv6 socket needs both options, because it may carry IPv4. IP_TOS resets the priority, so it comes first.
        try? set(descriptor, Int32(IPPROTO_IP), IP_TOS, networkControl)
        try? set(descriptor, Int32(IPPROTO_IPV6), IPV6_TCLASS, networkControl)
        try? set(descriptor, SOL_SOCKET, SO_PRIORITY, highestUnprivilegedPriority)
    }

    /// Makes the kernel probe an idle connection, and end it if the peer answers none of the probes.
    public static func enableKeepAlive(_ descriptor: Int32, idleSeconds: Int32, intervalSeconds: Int32, probes: Int32) {
        let tcp = Int32(IPPROTO_TCP)
        try? set(descriptor, tcp, TCP_KEEPCNT, probes)
        try? set(descriptor, tcp, TCP_KEEPIDLE, idleSeconds)
        try? set(descriptor, tcp, TCP_KEEPINTVL, intervalSeconds)
        try? set(descriptor, SOL_SOCKET, SO_KEEPALIVE, 1)
    }

    /// Makes the kernel notice within two minutes that a silent peer is gone. The probes also keep the connection in
    /// the tables of firewalls and NAT routers.
    public static func enableKeepAlive(_ descriptor: Int32) {
        enableKeepAlive(descriptor, idleSeconds: 60, intervalSeconds: 10, probes: 6)
    }

    /// Makes `close` send RST, which frees all resources at once and avoids TIME_WAIT.
    public static func resetOnClose(_ descriptor: Int32) {
        var option = linger(l_onoff: 1, l_linger: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &option, socklen_t(MemoryLayout<linger>.size))
    }

    /// Undoes `resetOnClose`.
    public static func finishOnClose(_ descriptor: Int32) {
        var option = linger(l_onoff: 0, l_linger: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &option, socklen_t(MemoryLayout<linger>.size))
    }

    public enum Buffer {
        case sending, receiving
    }

    /// Enlarges a kernel socket buffer. The size may exceed the system limit if the process is privileged, and is
    /// capped at the limit otherwise.
    public static func enlarge(
        _ descriptor: Int32, _ buffer: Buffer, toHold bytes: Int
    ) throws(SystemError) {
        let (forced, unprivileged) =
            switch buffer {
            case .sending: (SO_SNDBUFFORCE, SO_SNDBUF)
            case .receiving: (SO_RCVBUFFORCE, SO_RCVBUF)
            }
        do throws(SystemError) { try set(descriptor, SOL_SOCKET, forced, Int32(bytes)) } catch {
            try set(descriptor, SOL_SOCKET, unprivileged, Int32(bytes))
        }
    }

    /// Returns the size of a buffer, which includes the kernel's overhead.
    public static func size(of buffer: Buffer, _ descriptor: Int32) throws(SystemError) -> Int {
        var size: Int32 = 0
        var length = socklen_t(MemoryLayout<Int32>.size)
        guard getsockopt(descriptor, SOL_SOCKET, buffer == .sending ? SO_SNDBUF : SO_RCVBUF, &size, &length) == 0 else {
            throw SystemError("read the size of a socket's buffer")
        }
        return Int(size)
    }

    /// Sends RST and terminates the connection immediately, even if other descriptors refer to it (connect(2) with
    /// AF_UNSPEC).
    public static func abort(_ descriptor: Int32) {
        var unspecified = sockaddr(
            sa_family: sa_family_t(AF_UNSPEC), sa_data: (0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0))
        _ = connect(descriptor, &unspecified, socklen_t(MemoryLayout<sockaddr>.size))
    }

    /// Lets the socket use non-local addresses (IP_TRANSPARENT in ip(7)). Requires CAP_NET_ADMIN.
    public static func setTransparent(_ descriptor: Int32, isIPv4: Bool) throws(SystemError) {
        if isIPv4 {
            try set(descriptor, Int32(IPPROTO_IP), IP_TRANSPARENT, 1)
        } else {
            try set(descriptor, Int32(IPPROTO_IPV6), IPV6_TRANSPARENT, 1)
        }
    }

    public static func set(_ descriptor: Int32, _ level: Int32, _ option: Int32, _ value: Int32) throws(SystemError) {
        var value = value
        guard setsockopt(descriptor, level, option, &value, socklen_t(MemoryLayout<Int32>.size)) == 0 else {
            throw SystemError("setsockopt", "\(level)/\(option)")
        }
    }

    /// Attaches a classic BPF program (linux/filter.h) that filters each packet before the socket receives it.
    public static func attachFilter(_ descriptor: Int32, _ program: [sock_filter]) throws(SystemError) {
        var program = program
        let count = UInt16(program.count)
        let result = program.withUnsafeMutableBufferPointer { program in
            var filter = sock_fprog(len: count, filter: program.baseAddress)
            return setsockopt(
                descriptor, SOL_SOCKET, SO_ATTACH_FILTER, &filter, socklen_t(MemoryLayout<sock_fprog>.size))
        }
        guard result == 0 else { throw SystemError("attach a socket filter") }
    }

    public static func dropIncomingPackets(_ descriptor: Int32) throws(SystemError) {
        try attachFilter(descriptor, [sock_filter(code: UInt16(BPF_RET | BPF_K), jt: 0, jf: 0, k: 0)])
    }

    static func open(family: Int32, type: __socket_type = SOCK_STREAM) throws(SystemError) -> FileDescriptor {
        let type = Int32(type.rawValue) | Int32(SOCK_NONBLOCK.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
        let raw = socket(family, type, 0)
        guard raw >= 0 else { throw SystemError("socket") }
        return FileDescriptor(owning: raw)
    }
}
