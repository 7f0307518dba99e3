import CLinux
import Posix

/// The other end of a TCP connection within this machine. It is to a loopback port what SO_PEERCRED is to a Unix socket.
package struct LocalTCPClient: Equatable, Sendable {
    /// TCP_ESTABLISHED, TCP_FIN_WAIT1 and TCP_FIN_WAIT2 (include/net/tcp_states.h). A client may half-close at once.
    private static let connectedStates: Set<UInt8> = [1, 4, 5]

    package let user: UInt32
    package let authority: ConnectionAuthority

    /// Looks up the client of an accepted socket. Returns nil unless a process in this network namespace still has it.
    package init?(of accepted: Int32) {
        guard let server: SocketAddress = Socket.localAddress(of: accepted),
            let client: SocketAddress = Socket.peerAddress(of: accepted)
        else { return nil }
        let flow: TCPFlow = TCPFlow(local: client, peer: server)
        guard let info: SocketDiagnostics.SocketInfo = try? SocketDiagnostics().info(of: flow),
            TCPFlow(info.message) == flow, Self.connectedStates.contains(info.message.idiag_state),
            let typeOfService: UInt8 = info.typeOfService
        else { return nil }
        // The kernel reports root as the owner of a socket that its process has closed.
        guard info.message.idiag_inode != 0 else { return nil }
        // After a reset, the addresses may belong to another user's connection, while the request is still readable.
        guard Socket.peerAddress(of: accepted) != nil else { return nil }
        user = info.message.idiag_uid
        authority = ConnectionAuthority(typeOfService: typeOfService)
    }
}
