import Glibc
import HTTP
import Model
import Posix
import VirtualIPConnections

final class AdminListener: Sendable {
    /// The address that the socket listens on. If port 0 was requested, this has the port that the kernel chose.
    let endpoint: AdminAddress
    private let socket: FileDescriptor

    /// - Parameter inherited: A socket that already listens on `endpoint`, to be used instead of a new one.
    init(
        _ endpoint: AdminAddress, _ permissions: AdminSocketPermissions, inheriting inherited: Int32? = nil
    ) throws(AdminServerError) {
        if let inherited {
            socket = FileDescriptor(owning: inherited)
            self.endpoint = endpoint
            if case .unix(let path) = endpoint { permissions.apply(toExisting: path) }
            return
        }
        switch endpoint {
        case .unix(let path):
            let resolved = try permissions.resolved()
            do throws(SystemError) { socket = try UnixSocket.listen(on: path, permissions: resolved) } catch {
                let setsOwner = resolved.owner != nil || resolved.group != nil
                throw setsOwner && error.code == EPERM ? .ownershipRefused(permissions) : .system(endpoint, error)
            }
            self.endpoint = endpoint
        case .tcp(let hostPort):
            guard let address = hostPort.numericAddress else { throw .notAnIPAddress(hostPort) }
            do throws(SystemError) { socket = try Socket.listen(on: address) } catch { throw .system(endpoint, error) }
            self.endpoint = .tcp(HostPort(Socket.localAddress(of: socket.raw) ?? address))
        }
    }

    var descriptor: Int32 { socket.raw }

    struct Peer {
        /// The human-readable name of the client: its IP address or local user name.
        var author = ""
        /// The client's IPv4 address or IPv6 /64, or nil for a local user on the Unix socket.
        var clientPrefix: IPAddress?
        var kind: AdminClientKind = .unidentified
    }

    /// Accepts one pending connection, or returns nil if there is none.
    func accept(_ client: inout Peer) throws(SystemError) -> FileDescriptor? {
        switch endpoint {
        case .tcp:
            var peer = SocketAddress(ip: IPAddress(v4: 0), port: 0)
            guard let accepted = try Socket.accept(from: socket.raw, peer: &peer) else { return nil }
            client = Peer(author: peer.ip.description, clientPrefix: peer.ip.clientPrefix)
            if endpoint.isLocal { client.kind = AdminClientKind(LocalTCPClient(of: accepted.raw)) }
            return accepted
        case .unix:
            guard let accepted = try UnixSocket.accept(from: socket.raw) else { return nil }
            client = Peer(
                author: Self.name(ofUser: UnixSocket.peerUser(of: accepted.raw)), clientPrefix: nil, kind: .owner)
            return accepted
        }
    }

    /// Drops this process's reference to the listening socket once the new process of an in-place upgrade has a
    /// duplicate. This process may still be draining connections when the node restarts, and must not keep the address
    /// bound.
    func releaseSocket() {
        let devNull = FileDescriptor(owning: open("/dev/null", O_RDONLY | O_CLOEXEC))
        _ = dup2(devNull.raw, socket.raw)
        _ = fcntl(socket.raw, F_SETFD, FD_CLOEXEC)
    }

    /// Unlinks the Unix socket file, so that clients do not find a socket that is no longer served.
    func removeSocketFile() {
        switch endpoint {
        case .tcp: break
        case .unix(let path): FileDeadline.enforce { _ = try? removeFile(path) }
        }
    }

    private static func name(ofUser id: UInt32?) -> String {
        guard let id else { return "a local user" }
        return "user \(ProcessUser.name(of: id) ?? "\(id)")"
    }
}
