import CLinux
import Glibc
import Posix

/// Destroys the stale sockets of closed connections. While an address was elsewhere, a client may have reused its port
/// or continued on another machine. A stale socket would answer that client with wrong sequence numbers instead of an
/// RST, and can prevent restoring a connection with the same 4-tuple.
extension SocketDiagnostics {
    /// The fate of a connection for which the kernel may still have a stale socket.
    package enum ConnectionFate {
        /// The connection continued elsewhere and is being restored here, so any closing or half-open socket for it is outdated.
        case resuming
        /// The connection has ended, and its client is being probed in order to reset it.
        case hasEnded
    }

    /// TCP_FIN_WAIT2 and TCP_TIME_WAIT (include/net/tcp_states.h), in which the client has acknowledged all data and
    /// the FIN.
    private static let closedStates: Set<UInt8> = [5, 6]
    /// TCP_FIN_WAIT1, TCP_LAST_ACK and TCP_CLOSING, in which the client has not acknowledged the FIN.
    private static let closingStates: Set<UInt8> = [4, 9, 11]
    /// A closing socket counts as stale after this long without an ACK. The client is sent TCP probes meanwhile, so it
    /// would have responded if it still used the connection.
    private static let ackTimeout: Nanoseconds = .milliseconds(500)

    struct SocketInfo {
        var message: inet_diag_msg
        /// Nil if the kernel reports none, as in TIME-WAIT.
        var typeOfService: UInt8?
        /// Nil if the kernel reports no `tcp_info`, as in TIME-WAIT.
        var sinceLastAck: Nanoseconds?
    }

    /// Destroys the socket for `flow` with SOCK_DESTROY, unless it is open or is still closing with a responsive
    /// client. Has no effect on a kernel without CONFIG_INET_DIAG_DESTROY.
    package borrowing func destroyStaleSocket(_ flow: ConnectionRebuildRecord.Flow, _ fate: ConnectionFate)
        throws(SystemError)
    {
        guard let info = try info(of: flow), Self.isStale(info, fate) else { return }
        try destroy(info.message)
    }

    borrowing func info(of flow: TCPFlow) throws(SystemError) -> SocketInfo? {
        var request = inet_diag_req_v2()
        request.sdiag_family = UInt8(flow.local.family)
        request.sdiag_protocol = UInt8(IPPROTO_TCP)
        request.idiag_ext = 1 << UInt8(INET_DIAG_INFO - 1) | 1 << UInt8(INET_DIAG_TOS - 1)
        request.id = inet_diag_sockid(flow)
        return try response(to: request, SOCK_DIAG_BY_FAMILY, flags: NLM_F_REQUEST)
    }

    /// Destroys the closing sockets that no process has. Those of an earlier proxy cannot send without their address, so
    /// they would be forwarded and awaited for minutes.
    package borrowing func destroyOrphans(of addresses: Set<IPAddress>) throws(SystemError) {
        var orphans: [inet_diag_msg] = []
        try forEach(to: addresses) { socket in
            if socket.idiag_inode == 0, Self.closingStates.contains(socket.idiag_state) { orphans.append(socket) }
        }
        for socket in orphans { try destroy(socket) }
    }

    /// Destroys a socket that sock_diag has returned. The cookie in its ID protects a newer one with the same 4-tuple.
    borrowing func destroy(_ socket: inet_diag_msg) throws(SystemError) {
        var request = inet_diag_req_v2()
        request.sdiag_family = socket.idiag_family
        request.sdiag_protocol = UInt8(IPPROTO_TCP)
        request.id = socket.id
        _ = try response(to: request, SOCK_DESTROY, flags: NLM_F_REQUEST | NLM_F_ACK)
    }

    private static func isStale(_ info: SocketInfo, _ fate: ConnectionFate) -> Bool {
        // A closing socket that a process still has open may belong to a half-closed tunnel.
        if fate == .hasEnded, info.message.idiag_inode != 0 { return false }
        if closedStates.contains(info.message.idiag_state) { return true }
        // Both nodes can get a SYN that arrives during a move, but only one gets the rest of the handshake.
        if fate == .resuming, isHalfOpen(info.message) { return true }
        guard closingStates.contains(info.message.idiag_state) else { return false }
        return switch fate {
        case .resuming: true
        case .hasEnded:
            isUnresponsive(info.message) || info.sinceLastAck.map { $0 > ackTimeout } == true
        }
    }

    /// Sends a sock_diag request for one socket. Returns nil if the socket does not exist, or the kernel replies with
    /// only an acknowledgement or an error.
    private borrowing func response(
        to request: inet_diag_req_v2, _ type: Int32, flags: Int32
    ) throws(SystemError) -> SocketInfo? {
        var message = NetlinkMessageBuilder(type: type, flags: flags, 1)
        message.append(request)
        let bytes = message.finished()
        guard Glibc.send(descriptor.raw, bytes, bytes.count, 0) == bytes.count else {
            throw SystemError("look up a connection")
        }
        return try withUnsafeTemporaryAllocation(byteCount: 4096, alignment: 8) { buffer throws(SystemError) in
            let count = retryingOnInterrupt { recv(descriptor.raw, buffer.baseAddress!, buffer.count, 0) }
            let headerBytes = MemoryLayout<nlmsghdr>.size
            guard count >= headerBytes else { throw SystemError("look up a connection") }
            guard Int32(buffer.loadUnaligned(as: nlmsghdr.self).nlmsg_type) == SOCK_DIAG_BY_FAMILY else { return nil }
            return SocketInfo(UnsafeRawBufferPointer(rebasing: buffer[headerBytes..<count]))
        }
    }
}

extension SocketDiagnostics.SocketInfo {
    /// Parses an `inet_diag_msg` and its attributes. Returns nil if the message is truncated.
    fileprivate init?(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count >= MemoryLayout<inet_diag_msg>.size else { return nil }
        message = bytes.loadUnaligned(as: inet_diag_msg.self)
        let attributes = bytes.dropFirst(netlinkAligned(MemoryLayout<inet_diag_msg>.size))
        typeOfService = attributes.attribute(UInt32(INET_DIAG_TOS))?.first
        sinceLastAck = attributes.attribute(UInt32(INET_DIAG_INFO)).map { slice in
            let info: UnsafeRawBufferPointer = UnsafeRawBufferPointer(rebasing: slice)
            return .milliseconds(UInt64(clinux_ack_age(info.baseAddress, info.count)))
        }
    }
}

extension inet_diag_sockid {
    fileprivate init(_ flow: ConnectionRebuildRecord.Flow) {
        self.init()
        idiag_sport = flow.local.port.bigEndian
        idiag_dport = flow.peer.port.bigEndian
        withUnsafeMutableBytes(of: &idiag_src) { $0.copyBytes(from: flow.local.ip.networkBytes) }
        withUnsafeMutableBytes(of: &idiag_dst) { $0.copyBytes(from: flow.peer.ip.networkBytes) }
        // This value is INET_DIAG_NOCOOKIE, which matches any socket.
        idiag_cookie = (.max, .max)
    }
}
