import CLinux
import Glibc
import Posix
import Raft

/// Performs the actions of a `MoveAttempt` on the connections that it exports. Nothing here waits for another node.
package struct ConnectionExporter: Sendable {
    /// The part of `TunnelOfferChunk.maxTotalBytes` that the TLS sessions of HTTP connections may take.
    private static let maxSessionBytes = TunnelOfferChunk.maxTotalBytes / 2

    private let host: any ConnectionMigrationDelegate
    private let stats: ConnectionMigrationStats
    private let rebuilder: ConnectionRebuilder?

    init(_ host: any ConnectionMigrationDelegate, stats: ConnectionMigrationStats, rebuilder: ConnectionRebuilder?) {
        self.host = host
        self.stats = stats
        self.rebuilder = rebuilder
    }

    /// Captures the released connections with TCP_REPAIR. One that cannot be captured is dropped silently. A client on
    /// this machine is reset, because the next holder could not reach it.
    ///
    /// - Parameter resetsOpenConnections: Whether the kernel may have further connections. No packet leaves this
    ///   machine any more, so their clients would wait forever unless the next holder reset them.
    package func export(
        _ departing: DepartingConnections, move: UInt64, to recipient: NodeID?, resetsOpenConnections: Bool
    )
        -> (ExportedConnections, PlannedMove.Export)
    {
        var exported = ExportedConnections(departing.addresses, move: move)
        var summary = PlannedMove.Export()
        let (sockets, tunnels) = (departing.take(), departing.takeTunnels())
        let local = MachineClients(of: departing.addresses)
        for socket in sockets {
            if (MigratedConnection(describing: socket.descriptor)?.flow).map(local.includes) == true {
                Socket.abort(socket.descriptor)
                close(socket.descriptor)
                continue
            }
            let hasClientLeft = socket.unread.isEmpty && Self.isClosedWithoutInput(socket.descriptor)
            do throws(SystemError) {
                let captured = try TCPRepairSocket(capturing: FileDescriptor(owning: socket.descriptor))
                guard exported.idleSessionBytes + (socket.tls?.encodedSize ?? 0) <= Self.maxSessionBytes else {
                    exported.flowsToReset.append(captured.image.flow)
                    continue
                }
                exported.add(captured, unread: socket.unread, tls: socket.tls)
            } catch {
                if hasClientLeft { summary.closedByClients += 1 }
                Log.debug("vip: \(error)")
            }
        }
        exported.tunnels = tunnels.compactMap { tunnel in
            guard local.includes(tunnel.client.flow) else { return RepairedTunnel(capturing: tunnel) }
            tunnel.reset()
            return nil
        }
        let flows = Set(exported.flows)
        let lostTunnels = tunnels.filter { !flows.contains($0.client.flow) }.flatMap(\.flows)
        let open = resetsOpenConnections ? SocketDiagnostics.knownFlows(to: departing.addresses) : []
        // An earlier RST may have been lost, so its client may still be waiting.
        let closed = departing.resetFlows + (rebuilder?.pendingResets(to: departing.addresses) ?? [])
        exported.flowsToReset += (open + lostTunnels + closed).filter { !flows.contains($0) && !local.includes($0) }

        (exported.hasKeys, exported.recipientKey) = (!exported.sessions.isEmpty, recipient.flatMap(host.publicKey))
        if exported.hasKeys || !exported.tunnels.isEmpty {
            exported.encodeChunks(maxBytes: TunnelOfferChunk.maxTotalBytes)
        }
        (summary.released, summary.captured) = (sockets.count + tunnels.count, exported.count)
        (summary.sockets, summary.chunks) = (flows.count, exported.unsentChunks.count)
        return (exported, summary)
    }

    /// Whether the client has closed the connection after its last response, so that it loses nothing.
    private static func isClosedWithoutInput(_ descriptor: Int32) -> Bool {
        var byte: UInt8 = 0
        let count = recv(descriptor, &byte, 1, Int32(MSG_PEEK) | Int32(MSG_DONTWAIT))
        return count == 0 || count < 0 && errno == ECONNRESET
    }

    /// Returns the connections, or nil if the action has resumed or closed them.
    package func perform(_ action: PlannedMove.ExportAction, on exported: ExportedConnections) -> ExportedConnections? {
        var exported = exported
        switch action {
        case .offer(let recipient): offer(&exported, to: recipient, receivedBytes: 0)
        case .retainRecords(let recipient): rebuilder?.didHandOver(exported, to: recipient)
        case .withdrawOffer(let recipient):
            rebuilder?.didCancel(move: exported.move)
            host.send(.withdrawn(move: exported.move), to: [recipient])
        case .resume(let isOnlyCopy):
            host.adopt(exported.resumeLocally(isOnlyCopy: isOnlyCopy))
            host.adopt(tunnels: exported.resumeTunnelsLocally(isOnlyCopy: isOnlyCopy))
            rebuilder?.resetAbsent(exported.flows + exported.flowsToReset, expectsAddress: true)
            return nil
        case .discard:
            exported.abandon()
            stats.addMovedAway(exported.count)
            return nil
        case .abandon(let recipient):
            exported.abandon()
            rebuilder?.didHandOver(exported, to: recipient)
            rebuilder?.resetAbsent(exported.flows + exported.flowsToReset)
            host.reportAbandoned(exported.flows + exported.flowsToReset)
            return nil
        }
        return exported
    }

    /// Sends the chunks that fit into the window, and the offer itself after the last one.
    ///
    /// - Parameter receivedBytes: The number of bytes of chunks that `recipient` has acknowledged.
    package func offer(_ exported: inout ExportedConnections, to recipient: NodeID, receivedBytes: Int) {
        if exported.isOffered { return }
        if let last = exported.unsentChunks.last {
            // A batch delays only its own clients, so it need not be limited.
            let limitedBytes = exported.isBatch ? 0 : last.offset + last.bytes.count
            var window = exported.window ?? TunnelTransferWindow(totalBytes: limitedBytes, at: .now())
            let step = window.nextStep(receivedBytes: receivedBytes, at: .now())
            exported.window = window
            switch step {
            case .send(let end):
                while let chunk = exported.unsentChunks.first {
                    guard chunk.offset < end else { return }
                    host.send(
                        exported.wrap(exported.hasKeys ? .tunnelsWithKeys(chunk) : .tunnels(chunk)), to: [recipient])
                    exported.unsentChunks.removeFirst()
                }
            case .restart(let maxBytes):
                limitTunnels(of: &exported, toBytes: maxBytes)
                return offer(&exported, to: recipient, receivedBytes: 0)
            }
        }
        (exported.unsentChunks, exported.isOffered) = ([], true)
        for offer in ConnectionMigrationOffer.split(
            move: exported.move, of: exported.addresses, exported.images, toReset: exported.flowsToReset)
        {
            host.send(exported.wrap(.offer(offer)), to: [recipient])
        }
    }

    /// The recipient forgets the earlier chunks when it gets one with the offset 0.
    private func limitTunnels(of exported: inout ExportedConnections, toBytes maxBytes: Int) {
        let before = exported.count
        exported.encodeChunks(maxBytes: maxBytes)
        if exported.count == before { return }
        stats.addLost(before - exported.count)
        Log.warning("vip: resetting \(before - exported.count) tunnels whose buffers would take too long to transfer")
    }
}
