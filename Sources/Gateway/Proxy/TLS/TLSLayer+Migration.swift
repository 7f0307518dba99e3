import Posix
import TLS
import VirtualIP

/// Detaches sockets together with their TLS state, and continues such connections.
extension TLSLayer where Base: ~Copyable {
    /// Returns whether the connection can be detached. One that was admitted under other rules for client certificates
    /// than those of `server` cannot, so that draining a node ends it.
    func canMigrateTLS(_ slot: ConnectionSlot, to server: TLSServerContext) -> Bool {
        guard canExportTLS(slot), case .server(let original)? = findChannel(slot)?.pointee.role else { return false }
        return original.takeUnretainedValue().admissionDigest == server.admissionDigest
    }

    func isAwaitingHandshake(_ slot: ConnectionSlot) -> Bool {
        guard let state = findChannel(slot)?.pointee.state else { return false }
        return state == .initial || state == .handshake
    }

    /// Completes the pending receive at the end of the handshake, even if no data comes with it.
    func reportHandshake(_ slot: ConnectionSlot) { findChannel(slot)?.pointee.reportsHandshake = true }

    /// Detaches the socket from the engine. With TLS, `canMigrateTLS` must hold.
    mutating func detach(_ slot: ConnectionSlot) {
        findChannel(slot)?.pointee.wantsReceive = false
        base.detach(slot)
    }

    mutating func takeDetached(_ slot: ConnectionSlot) -> DetachedSocket {
        var socket = base.takeDetached(slot)
        guard findChannel(slot) != nil else { return socket }
        var connection = exportTLS(slot)
        discardTLS(slot)
        socket.tls = connection?.takeSession(unsent: socket.unsent)
        socket.unsent = []
        if socket.tls == nil { socket.hasFailed = true }
        return socket
    }

    /// Continues a session on a slot that was just adopted. If this fails, the slot must be reset.
    mutating func continueTLS(
        _ slot: ConnectionSlot, _ session: MigratedTLSSession, with server: TLSServerContext, peer: SocketAddress
    ) -> Bool {
        guard var connection = ExportedTLSConnection(taking: session) else { return false }
        defer { connection.records.wipe() }
        guard adoptTLS(slot, connection, with: server, peer: peer) else { return false }
        if session.unsent.isEmpty { return true }
        switch session.unsent.withUnsafeBytes({ base.send(slot, $0) }) {
        case .done, .pending: return true
        case .failed: return false
        }
    }
}
