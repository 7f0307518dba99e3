import Posix

/// A socket that an engine let go of, and that its taker closes.
package struct DetachedSocket: Sendable {
    package var descriptor: Int32
    /// Received, and not yet used by anyone.
    package var unread: [UInt8]

    package init(descriptor: Int32, unread: [UInt8]) {
        self.descriptor = descriptor
        self.unread = unread
    }
}

/// A connection that goes on in this process.
package struct ArrivingConnection: Sendable {
    package var socket: DetachedSocket
    package var local: SocketAddress
    package var peer: SocketAddress
    package var flow: ConnectionRecord.Flow { .init(local: local, peer: peer) }

    package init(_ socket: DetachedSocket, local: SocketAddress, peer: SocketAddress) {
        self.socket = socket
        self.local = local
        self.peer = peer
    }

    init(resuming repaired: RepairedSocket) throws(SystemError) {
        let socket = DetachedSocket(descriptor: try repaired.resume().take(), unread: [])
        self.init(socket, local: repaired.image.local, peer: repaired.image.peer)
    }
}
