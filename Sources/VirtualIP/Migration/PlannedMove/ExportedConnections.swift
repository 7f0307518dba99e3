import Posix

/// Connections that were captured with TCP_REPAIR for a move to another node.
package struct ExportedConnections {
    /// A random ID by which the sending and the receiving node identify this migration of connections.
    let move = UInt64.random(in: 1 ... .max)
    let addresses: [IPAddress]
    private var captured: [(socket: TCPRepairSocket, unread: [UInt8])] = []
    package private(set) var images: [TCPConnectionImage] = []

    package init(_ addresses: Set<IPAddress>) { self.addresses = Array(addresses) }

    package mutating func add(_ socket: TCPRepairSocket, unread: [UInt8]) {
        captured.append((socket, unread))
        var image = socket.image
        image.prependUnread(unread)
        images.append(image)
    }

    /// Disconnects the exported sockets without a FIN or RST. Closing them would not be enough, because the guard
    /// process may briefly still hold duplicates.
    func abandon() {
        for (socket, _) in captured { socket.abandon() }
    }

    /// Resumes the connections on this node after a cancelled move. Those with unprocessed bytes are reset: the other
    /// node has these bytes too, and would process them again if this node died before the withdrawal arrived.
    package func resumeLocally() -> [MigratedConnection] {
        captured.compactMap { socket, unread in
            guard let descriptor = try? socket.resume() else { return nil }
            if !unread.isEmpty || !socket.image.unread.isEmpty {
                Socket.resetOnClose(descriptor.raw)
                return nil
            }
            return MigratedConnection(
                DetachedSocket(descriptor: descriptor.take(), unread: unread), local: socket.image.local,
                peer: socket.image.peer)
        }
    }
}
