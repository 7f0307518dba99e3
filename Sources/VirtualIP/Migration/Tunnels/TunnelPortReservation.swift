import Glibc
import Posix

/// Keeps new connections to backends away from the ports of a failed node's tunnels until these have been restored.
/// A SYN from such a port would make the backend's connection end in a reset.
struct TunnelPortReservation: ~Copyable {
    /// This outlasts the wait for a killed gateway's connections.
    private static let lifetime = UnresolvedOrphanConnections.timeout + .seconds(1)

    private var sockets: [SocketAddress: Int32] = [:]
    private(set) var deadline: Instant?

    deinit { for descriptor in sockets.values { close(descriptor) } }

    mutating func reserve(for records: some Sequence<ConnectionRebuildRecord>, at now: Instant) {
        for record in records {
            guard let address = record.tunnel?.backendFlow.local else { continue }
            deadline = now + Self.lifetime
            if sockets[address] == nil { sockets[address] = (try? Socket.reservePort(of: address))?.take() }
        }
    }

    mutating func expire(at now: Instant) {
        guard let deadline, now >= deadline else { return }
        for descriptor in sockets.values { close(descriptor) }
        (sockets, self.deadline) = ([:], nil)
    }
}
