import Posix

/// A tunnel whose sockets are in TCP_REPAIR mode. They close without a FIN or RST when it is released.
package struct RepairedTunnel {
    package let image: TunnelImage
    private let client: TCPRepairSocket
    private let backend: TCPRepairSocket
    /// The bytes that a worker had read from the captured sockets. The image includes them, but the sockets do not.
    private var unread: (client: [UInt8], backend: [UInt8]) = ([], [])
    let tls: MigratedTLSSession?

    /// Takes ownership of the tunnel's sockets. Returns nil, and drops both silently, if either cannot be captured.
    package init?(capturing tunnel: MigratedTunnel) {
        func capture(_ end: MigratedConnection) -> TCPRepairSocket? {
            do throws(SystemError) {
                return try TCPRepairSocket(capturing: FileDescriptor(owning: end.socket.descriptor), isBusy: true)
            } catch {
                Log.debug("vip: cannot move the tunnel of \(tunnel.client.peer): \(error)")
                return nil
            }
        }
        guard case (let client?, let backend?) = (capture(tunnel.client), capture(tunnel.backend)) else { return nil }
        (self.client, self.backend, tls) = (client, backend, tunnel.client.socket.tls)
        unread = (tunnel.client.socket.unread, tunnel.backend.socket.unread)
        var image = TunnelImage(tunnel.origin, client: client.image, backend: backend.image)
        image.client.prependUnread(unread.client)
        image.backend.prependUnread(unread.backend)
        self.image = image
    }

    package init?(restoring image: TunnelImage, tls: MigratedTLSSession? = nil) {
        self.tls = tls
        do throws(SystemError) {
            client = try TCPRepairSocket.restored(image.client)
            backend = try TCPRepairSocket.restored(image.backend)
            self.image = image
        } catch {
            Log.debug("vip: cannot take over the tunnel of \(image.client.peer): \(error)")
            return nil
        }
    }

    /// Leaves repair mode, so that the tunnel continues on this machine. Resets both ends and returns nil on failure.
    package func resume() -> MigratedTunnel? {
        var ends = [client, backend].compactMap { try? MigratedConnection(resuming: $0) }
        // The process may be killed before a worker has the tunnel, and a FIN would pass for the end of the stream.
        for end in ends { Socket.resetOnClose(end.socket.descriptor) }
        guard ends.count == 2 else {
            for end in ends { _ = FileDescriptor(owning: end.socket.descriptor) }
            return nil
        }
        (ends[0].socket.unread, ends[1].socket.unread) = unread
        ends[0].socket.tls = tls
        return MigratedTunnel(image.origin, client: ends[0], backend: ends[1])
    }

    /// Destroys both connections silently, even if the guard process still holds duplicates.
    func abandon() {
        client.abandon()
        backend.abandon()
    }

    private var encodedSize: Int { image.encodedSize + (tls?.encodedSize ?? 0) }

    /// Returns the tunnels whose images fit into `limit` bytes together, preferring small ones, and abandons the rest.
    static func limit(_ tunnels: [RepairedTunnel], toBytes limit: Int) -> [RepairedTunnel] {
        var bytes = 0
        return tunnels.sorted { $0.encodedSize < $1.encodedSize }.filter { tunnel in
            bytes += tunnel.encodedSize
            if bytes > limit { tunnel.abandon() }
            return bytes <= limit
        }
    }
}
