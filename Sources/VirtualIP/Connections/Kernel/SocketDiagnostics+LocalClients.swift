import CLinux
import Glibc
import Posix

extension SocketDiagnostics {
    /// Destroys both ends of the connections that clients on this machine have to `addresses`, which have left it. The
    /// kernel gave those clients the same address as their source, so no packet can reach them any more, not even an
    /// RST. Has no effect on a kernel without CONFIG_INET_DIAG_DESTROY.
    package borrowing func destroyLocalConnections(to addresses: Set<IPAddress>) throws(SystemError) {
        var sockets: [inet_diag_msg] = []
        try forEach(to: addresses) { message in
            if ConnectionRebuildRecord.Flow(message)?.hasLocalClient == true { sockets.append(message) }
        }
        for socket in sockets { try destroy(socket) }
    }
}

extension ConnectionRebuildRecord.Flow {
    /// Whether both ends use the same address, so that the connection cannot outlast that address on this machine.
    package var hasLocalClient: Bool { local.ip == peer.ip }
}
