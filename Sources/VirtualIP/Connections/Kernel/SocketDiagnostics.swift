import CLinux
import Glibc
import Posix
import VirtualIPModel

/// Queries the kernel's TCP connections through sock_diag(7). Unlike the workers, the kernel also knows connections in
/// the accept queue and closed ones with unacknowledged data.
package struct SocketDiagnostics: ~Copyable {
    private static let responseTimeout = timeval(tv_sec: 0, tv_usec: 100_000)
    private static let bufferBytes = 64 << 10
    /// A bit mask of the TCP states (include/net/tcp_states.h) in which data may still be in flight. It excludes the
    /// states in which the client has acknowledged everything, including the FIN.
    private static let activeStates: UInt32 = [1, 3, 4, 8, 9, 11, 12].reduce(0) { $0 | 1 << $1 }

    let descriptor: FileDescriptor
    private let ports: ServedPorts?

    /// - Parameter ports: If given, the connections of other programs are left out.
    package init(ofGatewayWith ports: ServedPorts? = nil) throws(SystemError) {
        self.ports = ports
        let raw = socket(AF_NETLINK, Int32(SOCK_RAW.rawValue) | Int32(SOCK_CLOEXEC.rawValue), NETLINK_SOCK_DIAG)
        guard raw >= 0 else { throw SystemError("open a sock_diag socket") }
        descriptor = FileDescriptor(owning: raw)
        var timeout = Self.responseTimeout
        setsockopt(raw, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
    }

    /// Returns the number of unfinished client connections to `addresses`, ignoring unresponsive clients.
    package borrowing func connectionCount(
        to addresses: Set<IPAddress>, excluding excluded: Set<ConnectionRebuildRecord.Flow> = []
    ) throws(SystemError) -> Int {
        var count = 0
        try forEach(to: addresses) { message in
            if Self.isUnresponsive(message) { return }
            if !excluded.isEmpty, let flow = ConnectionRebuildRecord.Flow(message) {
                // The kernel also lists the socket of a client on this machine, with the addresses reversed.
                if excluded.contains(flow) || excluded.contains(.init(local: flow.peer, peer: flow.local)) { return }
            }
            count += 1
        }
        return count
    }

    /// Returns the connections to `addresses` that completed the TCP handshake. Unresponsive ones are included, because
    /// the client may still be waiting while this machine retransmits from an address that it has lost.
    package borrowing func flows(to addresses: Set<IPAddress>) throws(SystemError) -> [ConnectionRebuildRecord.Flow] {
        var flows: [ConnectionRebuildRecord.Flow] = []
        try forEach(to: addresses) { message in
            if !Self.isHalfOpen(message), let flow = ConnectionRebuildRecord.Flow(message) { flows.append(flow) }
        }
        return flows
    }

    /// Returns the connections to `addresses` that completed the TCP handshake. If sock_diag fails, logs a warning and
    /// returns none.
    package static func knownFlows(to addresses: Set<IPAddress>, ofGatewayWith ports: ServedPorts? = nil) -> [TCPFlow] {
        if addresses.isEmpty { return [] }
        do throws(SystemError) { return try SocketDiagnostics(ofGatewayWith: ports).flows(to: addresses) } catch {
            Log.warning("vip: cannot list open connections: \(error)")
            return []
        }
    }

    /// Returns the connections to `addresses` for which this machine still expects packets. That includes handshakes and
    /// half-closed connections, but not those that no process has and that have no data left for an unresponsive peer.
    package borrowing func unfinishedFlows(to addresses: Set<IPAddress>) throws(SystemError) -> (
        all: [TCPFlow], halfOpen: Set<TCPFlow>
    ) {
        let (synSent, finWait2): (UInt8, UInt8) = (2, 5)
        var (flows, halfOpen): ([TCPFlow], Set<TCPFlow>) = ([], [])
        try forEach(to: addresses, states: Self.activeStates | 1 << synSent | 1 << finWait2) { message in
            // The kernel's queue counts a FIN as one byte.
            let isUnanswered = message.idiag_retrans > 3 && message.idiag_wqueue <= 1
            let isFinished = message.idiag_inode == 0 && (message.idiag_state == finWait2 || isUnanswered)
            guard !isFinished, let flow = TCPFlow(message) else { return }
            flows.append(flow)
            if Self.isHalfOpen(message) { halfOpen.insert(flow) }
        }
        return (flows, halfOpen)
    }

    /// Returns the addresses on which any program listens.
    package borrowing func listeners() throws(SystemError) -> Set<SocketAddress> {
        let listen: UInt32 = 10
        var found: Set<SocketAddress> = []
        try forEach(states: 1 << listen) { _, flow in found.insert(flow.local) }
        return found
    }

    /// Destroys the connections to `addresses`, and returns how many of them some process still had.
    package borrowing func destroyConnections(
        to addresses: Set<IPAddress>, where isSelected: (TCPFlow) -> Bool = { _ in true }
    )
        throws(SystemError) -> Int
    {
        var sockets: [inet_diag_msg] = []
        try forEach(to: addresses) { socket in
            if let flow = TCPFlow(socket), isSelected(flow) { sockets.append(socket) }
        }
        for socket in sockets { try destroy(socket) }
        return sockets.count { $0.idiag_inode != 0 }
    }

    borrowing func forEach(
        to addresses: Set<IPAddress>, states: UInt32 = activeStates, _ body: (inet_diag_msg) -> Void
    ) throws(SystemError) {
        let ports = ports
        try forEach(states: states) { message, flow in
            guard addresses.contains(flow.local.ip) else { return }
            if ports?.includes(local: flow.local, peer: flow.peer) ?? true { body(message) }
        }
    }

    private borrowing func forEach(states: UInt32, _ body: (inet_diag_msg, TCPFlow) -> Void) throws(SystemError) {
        for family in [AF_INET, AF_INET6] {
            var request = inet_diag_req_v2()
            request.sdiag_family = UInt8(family)
            request.idiag_states = states
            try query(request, isDump: true) { message in
                if let flow = TCPFlow(message) { body(message, flow) }
            }
        }
    }

    /// Calls `body` for each TCP socket that matches `request`. Unless it is a dump, the request names one socket.
    package borrowing func query(
        _ request: inet_diag_req_v2, isDump: Bool, _ body: (inet_diag_msg) -> Void
    ) throws(SystemError) {
        var request = request
        request.sdiag_protocol = UInt8(IPPROTO_TCP)
        var message = NetlinkMessageBuilder(
            type: SOCK_DIAG_BY_FAMILY, flags: NLM_F_REQUEST | (isDump ? NLM_F_DUMP : 0), 1)
        message.append(request)
        let bytes = message.finished()
        guard Glibc.send(descriptor.raw, bytes, bytes.count, 0) == bytes.count else {
            throw SystemError("list connections")
        }
        while try !receiveDump(body), isDump {}
    }

    /// Reads one datagram of the socket dump and calls `body` for each socket. Returns true at NLMSG_DONE.
    private borrowing func receiveDump(_ body: (inet_diag_msg) -> Void) throws(SystemError) -> Bool {
        try withUnsafeTemporaryAllocation(byteCount: Self.bufferBytes, alignment: 8) { buffer throws(SystemError) in
            let count = retryingOnInterrupt { recv(descriptor.raw, buffer.baseAddress!, buffer.count, 0) }
            guard count > 0 else { throw SystemError("list connections") }
            var remaining = UnsafeRawBufferPointer(rebasing: buffer[..<count])
            while remaining.count >= MemoryLayout<nlmsghdr>.size {
                let header = remaining.loadUnaligned(as: nlmsghdr.self)
                let length = Int(header.nlmsg_len)
                guard length >= MemoryLayout<nlmsghdr>.size, length <= remaining.count else { break }
                if Int32(header.nlmsg_type) == NLMSG_DONE { return true }
                if Int32(header.nlmsg_type) == NLMSG_ERROR {
                    throw SystemError("list connections", code: EPROTO)
                }
                let content = UnsafeRawBufferPointer(rebasing: remaining[MemoryLayout<nlmsghdr>.size..<length])
                if content.count >= MemoryLayout<inet_diag_msg>.size {
                    body(content.loadUnaligned(as: inet_diag_msg.self))
                }
                remaining = UnsafeRawBufferPointer(rebasing: remaining[min(netlinkAligned(length), remaining.count)...])
            }
            return false
        }
    }

    /// Returns whether the client seems to be gone: the SYN-ACK was retransmitted (after a second), or data was
    /// retransmitted twice. Such sockets remain from the last time that this machine lost the address.
    static func isUnresponsive(_ message: inet_diag_msg) -> Bool {
        message.idiag_retrans > (isHalfOpen(message) ? 0 : 1)
    }

    /// Returns whether the socket is in SYN-RECEIVED, where the client has not acknowledged the SYN-ACK yet.
    static func isHalfOpen(_ message: inet_diag_msg) -> Bool { [3, 12].contains(message.idiag_state) }
}

extension IPAddress {
    fileprivate init?(_ message: inet_diag_msg, _ words: (__be32, __be32, __be32, __be32)) {
        let count = Int32(message.idiag_family) == AF_INET ? 4 : 16
        guard let address = withUnsafeBytes(of: words, { IPAddress(networkBytes: $0.prefix(count)) }) else {
            return nil
        }
        self = address
    }
}

extension ConnectionRebuildRecord.Flow {
    init?(_ message: inet_diag_msg) {
        guard let local = IPAddress(message, message.id.idiag_src), let peer = IPAddress(message, message.id.idiag_dst)
        else { return nil }
        self.init(
            local: SocketAddress(ip: local, port: UInt16(bigEndian: message.id.idiag_sport)),
            peer: SocketAddress(ip: peer, port: UInt16(bigEndian: message.id.idiag_dport)))
    }
}
