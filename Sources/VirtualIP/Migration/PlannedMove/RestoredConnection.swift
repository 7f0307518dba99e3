import Glibc
import Posix

/// An offered connection that was restored with TCP_REPAIR. It closes silently when it is released.
package enum RestoredConnection: ImportedConnection {
    case socket(TCPRepairSocket, MigratedTLSSession? = nil)
    case tunnel(RepairedTunnel)

    package var address: IPAddress { flows[0].local.ip }

    package var flows: [ConnectionRebuildRecord.Flow] {
        switch self {
        case .socket(let socket, _): [socket.image.flow]
        case .tunnel(let tunnel): tunnel.image.flows
        }
    }

    var hasTLS: Bool {
        switch self {
        case .socket(_, let session): session != nil
        case .tunnel(let tunnel): tunnel.tls != nil
        }
    }

    /// Sessions arrive apart from their sockets, which may belong to an earlier batch.
    package func continuing(_ sessions: TunnelOfferChunk.Sessions) -> RestoredConnection {
        guard case .socket(let socket, _) = self else { return self }
        return .socket(socket, sessions[socket.image.flow])
    }

    /// Takes the connections out of repair mode, and skips those that fail.
    ///
    /// - Parameter mayBeStale: Whether another node may have continued the connections since they were captured. A
    ///   stale socket ignores its client, so keepalive must end it. Workers do that for every tunnel that they adopt.
    package static func resume(_ restored: [RestoredConnection], mayBeStale: Bool = false)
        -> (connections: [MigratedConnection], tunnels: [MigratedTunnel])
    {
        var (connections, tunnels): ([MigratedConnection], [MigratedTunnel]) = ([], [])
        for connection in restored {
            switch connection {
            case .socket(let socket, let tls):
                guard var resumed = try? MigratedConnection(resuming: socket) else { continue }
                resumed.socket.tls = tls
                if mayBeStale, tls == nil {
                    Socket.enableKeepAlive(resumed.socket.descriptor, idleSeconds: 1, intervalSeconds: 1, probes: 3)
                } else {
                    // A restored socket has no listener from which to inherit it.
                    Socket.enableKeepAlive(resumed.socket.descriptor)
                }
                connections.append(resumed)
            case .tunnel(let tunnel): if let resumed = tunnel.resume() { tunnels.append(resumed) }
            }
        }
        return (connections, tunnels)
    }
}

extension TCPRepairSocket {
    /// Restores the connections with TCP_REPAIR and skips those that fail.
    static func restored(_ images: some Sequence<TCPConnectionImage>) -> [TCPRepairSocket] {
        images.compactMap { image in
            do throws(SystemError) { return try restored(image) } catch {
                Log.debug("vip: cannot take over the connection from \(image.peer): \(error)")
                return nil
            }
        }
    }

    /// Restores a connection with TCP_REPAIR. If a stale socket occupies its 4-tuple, destroys that socket and retries.
    static func restored(_ image: TCPConnectionImage) throws(SystemError) -> TCPRepairSocket {
        do throws(SystemError) { return try TCPRepairSocket(restoring: image) } catch {
            guard error.code == EADDRNOTAVAIL else { throw error }
        }
        try SocketDiagnostics().destroyStaleSocket(image.flow, .resuming)
        return try TCPRepairSocket(restoring: image)
    }
}
