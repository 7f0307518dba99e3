import CLinux
import Posix

/// A socket that has been detached from its I/O engine. The receiver must close it.
package struct DetachedSocket: Sendable {
    package var descriptor: Int32
    /// The bytes that were read from the socket but not yet processed.
    package var unread: [UInt8]
    /// The output that the kernel had not accepted yet. Only a tunnel's socket is detached with any.
    package var unsent: [UInt8] = []
    /// Whether a send or receive had failed. The socket does not report that error again.
    package var hasFailed = false
    /// The state of TLS that ends at the gateway. `unread` is then ciphertext, and the session has the unsent output.
    package var tls: MigratedTLSSession?

    package init(descriptor: Int32, unread: [UInt8]) {
        self.descriptor = descriptor
        self.unread = unread
    }
}

/// A client connection from another process or node that this process continues to serve.
package struct MigratedConnection: Sendable {
    package var socket: DetachedSocket
    package var local: SocketAddress
    package var peer: SocketAddress
    /// Keeps a slot below `limits.connections` free for as long as this value exists.
    package var reservation: (any Sendable)?
    package var flow: ConnectionRebuildRecord.Flow { .init(local: local, peer: peer) }

    package init(_ socket: DetachedSocket, local: SocketAddress, peer: SocketAddress) {
        self.socket = socket
        self.local = local
        self.peer = peer
    }

    /// Returns nil if the socket is no longer connected.
    package init?(describing descriptor: Int32) {
        guard let local = Socket.localAddress(of: descriptor), let peer = Socket.peerAddress(of: descriptor) else {
            return nil
        }
        self.init(DetachedSocket(descriptor: descriptor, unread: []), local: local, peer: peer)
    }

    /// Takes ownership of the socket. Closes it and returns nil if it is no longer connected.
    package init?(owning socket: DetachedSocket) {
        guard let connection = Self(describing: socket.descriptor) else {
            _ = FileDescriptor(owning: socket.descriptor)
            return nil
        }
        self.init(socket, local: connection.local, peer: connection.peer)
    }

    package init(resuming repaired: TCPRepairSocket, filter: [sock_filter]? = nil) throws(SystemError) {
        let socket = DetachedSocket(descriptor: try repaired.resume(filter: filter).take(), unread: [])
        self.init(socket, local: repaired.image.local, peer: repaired.image.peer)
    }
}
