import Posix

/// Connections that are out of this kernel's hands.
package struct ExportedConnections {
    /// By which both nodes know them.
    let move = UInt64.random(in: 1 ... .max)
    let addresses: [IPAddress]
    private var captured: [(socket: RepairedSocket, unread: [UInt8])] = []
    package private(set) var images: [TCPConnectionImage] = []

    package init(_ addresses: Set<IPAddress>) { self.addresses = Array(addresses) }

    package mutating func add(_ socket: RepairedSocket, unread: [UInt8]) {
        captured.append((socket, unread))
        var image = socket.image
        image.putBack(unread)
        images.append(image)
    }

    /// Not only closed: the guard may have a descriptor of them for another moment.
    func abandon() {
        for (socket, _) in captured { socket.abandon() }
    }

    /// The connections go on here. Those with bytes that were not used yet are reset: the other node has these bytes, too, and
    /// would use them again if this one died before it heard that it must not.
    package func takeBack() -> [ArrivingConnection] {
        captured.compactMap { socket, unread in
            guard let descriptor = try? socket.resume() else { return nil }
            if !unread.isEmpty || !socket.image.unread.isEmpty {
                Socket.resetWhenClosed(descriptor.raw)
                return nil
            }
            return ArrivingConnection(
                DetachedSocket(descriptor: descriptor.take(), unread: unread), local: socket.image.local,
                peer: socket.image.peer)
        }
    }
}
