import Posix

/// Connections that were captured with TCP_REPAIR for a move to another node.
package struct ExportedConnections {
    /// A random ID by which the sending and the receiving node identify this migration of connections.
    let move = UInt64.random(in: 1 ... .max)
    let addresses: [IPAddress]
    private var captured: [(socket: TCPRepairSocket, unread: [UInt8])] = []
    package private(set) var images: [TCPConnectionImage] = []

    var tunnels: [RepairedTunnel] = []
    /// The connections of the tunnels that could not be captured. They were dropped silently.
    package internal(set) var lostTunnelFlows: [ConnectionRebuildRecord.Flow] = []

    /// The number of client connections, including those of tunnels.
    var count: Int { images.count + tunnels.count }
    package var flows: [ConnectionRebuildRecord.Flow] { images.map(\.flow) + tunnels.flatMap(\.image.flows) }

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
        for tunnel in tunnels { tunnel.abandon() }
    }

    /// Resumes the tunnels on this node after a cancelled move. Even the other node's copy could not deliver a byte
    /// twice, because it would send the same bytes with the same sequence numbers.
    package func resumeTunnelsLocally() -> [MigratedTunnel] { tunnels.compactMap { $0.resume() } }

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
