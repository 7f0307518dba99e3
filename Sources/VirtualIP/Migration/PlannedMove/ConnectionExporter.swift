import CLinux
import Glibc
import Posix
import Raft
import Synchronization

/// Exports open client connections to the next holder of their addresses. The thread that moves the addresses uses it
/// while all inbound traffic to them is blocked.
package final class ConnectionExporter: Sendable {
    /// How long to wait for the node that takes over the virtual addresses to restore their client connections, in
    /// addition to `timeoutPerConnection` for each.
    private static let baseTimeout = Nanoseconds.milliseconds(300)
    private static let timeoutPerConnection = Nanoseconds.microseconds(500)
    /// Further time for each chunk of tunnels, which allows for a link of 100 Mbit/s.
    private static let timeoutPerChunk = Nanoseconds.milliseconds(25)
    /// How long a cancelled move waits for the confirmation without which its TLS connections are reset.
    private static let discardTimeout = Nanoseconds.milliseconds(200)
    /// The part of `TunnelOfferChunk.maxTotalBytes` that the TLS sessions of HTTP connections may take.
    private static let maxSessionBytes = TunnelOfferChunk.maxTotalBytes / 2
    private static let pollMilliseconds: Int32 = 1

    private struct PendingOffer {
        var move: UInt64
        var nextHolder: NodeID
        /// The number of offered client connections that the receiving node restored, or nil until it has acknowledged
        /// them.
        var restoredCount: Int?
        var receivedTunnelBytes = 0
        var isDiscarded = false
    }

    private let host: any ConnectionMigrationDelegate
    private let stats: ConnectionMigrationStats
    private let rebuilder: ConnectionRebuilder?
    private let pendingOffer = Lock<PendingOffer?>(nil)

    init(_ host: any ConnectionMigrationDelegate, stats: ConnectionMigrationStats, rebuilder: ConnectionRebuilder?) {
        self.host = host
        self.stats = stats
        self.rebuilder = rebuilder
    }

    /// Returns the connections that were already closed but whose clients may still be waiting, because the RST may
    /// have been lost.
    package func pendingResets(to addresses: Set<IPAddress>) -> [ConnectionRebuildRecord.Flow] {
        rebuilder?.pendingResets(to: addresses) ?? []
    }

    /// Captures the client connections that are moving to another node with TCP_REPAIR. A connection is dropped
    /// silently if it cannot be moved, because the client has just closed it or has not read what it was sent.
    package func export(_ departing: DepartingConnections) -> ExportedConnections {
        var exported = ExportedConnections(departing.addresses)
        var sessionBytes = 0
        for socket in departing.take() {
            let hasClientLeft = socket.unread.isEmpty && Self.isClosedWithoutInput(socket.descriptor)
            do throws(SystemError) {
                let captured = try TCPRepairSocket(capturing: FileDescriptor(owning: socket.descriptor))
                let size = socket.tls?.encodedSize ?? 0
                guard sessionBytes + size <= Self.maxSessionBytes else {
                    exported.lostFlows.append(captured.image.flow)
                    stats.addLost(1)
                    continue
                }
                sessionBytes += size
                exported.add(captured, unread: socket.unread, tls: socket.tls)
            } catch {
                if !hasClientLeft { stats.addLost(1) }
                Log.debug("vip: \(error)")
            }
        }
        let tunnels = departing.takeTunnels()
        exported.tunnels = RepairedTunnel.limit(
            tunnels.compactMap { RepairedTunnel(capturing: $0) }, toBytes: TunnelOfferChunk.maxTotalBytes - sessionBytes
        )
        let captured = Set(exported.tunnels.lazy.map(\.image.client.flow))
        exported.lostFlows += tunnels.filter { !captured.contains($0.client.flow) }.flatMap(\.flows)
        stats.addLost(tunnels.count - captured.count)
        return exported
    }

    /// Whether the client has closed the connection after its last response, so that it loses nothing.
    private static func isClosedWithoutInput(_ descriptor: Int32) -> Bool {
        var byte: UInt8 = 0
        let count = recv(descriptor, &byte, 1, Int32(MSG_PEEK) | Int32(MSG_DONTWAIT))
        return count == 0 || count < 0 && errno == ECONNRESET
    }

    /// Sends the connections to `nextHolder` and blocks until it acknowledges them. Returns false on a timeout.
    ///
    /// - Parameter flowsToReset: The connections that do not move, and whose clients `nextHolder` must reset.
    package func offer(
        _ exported: ExportedConnections, flowsToReset: [ConnectionRebuildRecord.Flow], to nextHolder: NodeID
    )
        -> Bool
    {
        pendingOffer.withLock { $0 = PendingOffer(move: exported.move, nextHolder: nextHolder) }
        defer { pendingOffer.withLock { $0 = nil } }
        let sessions = exported.sessions
        let chunks = TunnelOfferChunk.split(move: exported.move, exported.tunnels.map(\.image), sessions: sessions)
        let deadline =
            Instant.now() + Self.baseTimeout + Self.timeoutPerConnection * UInt64(exported.flows.count)
            + Self.timeoutPerChunk * UInt64(chunks.count)
        guard send(chunks, hasKeys: !sessions.isEmpty, to: nextHolder, until: deadline) else {
            Log.warning("vip: node \(nextHolder) did not take over the open tunnels in time")
            return false
        }
        for offer in ConnectionMigrationOffer.split(
            move: exported.move, of: exported.addresses, exported.images, toReset: flowsToReset)
        {
            host.send(.offer(offer), to: [nextHolder])
        }
        while Instant.now() < deadline {
            if let restoredCount = pendingOffer.withLock({ $0?.restoredCount }) {
                if restoredCount < exported.count {
                    Log.warning(
                        "vip: node \(nextHolder) took over \(restoredCount) of \(exported.count) open connections"
                    )
                }
                return true
            }
            _ = poll(nil, 0, Self.pollMilliseconds)
        }
        Log.warning("vip: node \(nextHolder) did not take over the open connections in time")
        return false
    }

    private func send(_ chunks: [TunnelOfferChunk], hasKeys: Bool, to nextHolder: NodeID, until deadline: Instant)
        -> Bool
    {
        for chunk in chunks {
            while chunk.offset - pendingOffer.withLock({ $0?.receivedTunnelBytes ?? 0 }) >= TunnelOfferChunk.windowBytes
            {
                if Instant.now() >= deadline { return false }
                _ = poll(nil, 0, Self.pollMilliseconds)
            }
            host.send(hasKeys ? .tunnelsWithKeys(chunk) : .tunnels(chunk), to: [nextHolder])
        }
        return true
    }

    /// Keeps the TCP state of the exported connections, so that this node can rebuild them if `nextHolder` dies before
    /// it has sent that state to its peers.
    package func retainRecords(_ exported: ExportedConnections, at nextHolder: NodeID) {
        rebuilder?.didHandOver(exported, to: nextHolder)
    }

    /// Tells `nextHolder` to discard the connections that were offered to it, whether or not it acknowledged them,
    /// because they stay on this node.
    ///
    /// - Returns: Whether it has confirmed that. Only a move with TLS sessions waits for the confirmation.
    package func withdraw(_ exported: ExportedConnections, from nextHolder: NodeID) -> Bool {
        pendingOffer.withLock { $0 = PendingOffer(move: exported.move, nextHolder: nextHolder) }
        defer { pendingOffer.withLock { $0 = nil } }
        rebuilder?.didCancel(move: exported.move)
        host.send(.withdrawn(move: exported.move), to: [nextHolder])
        if exported.sessions.isEmpty { return false }
        let deadline = Instant.now() + Self.discardTimeout
        while Instant.now() < deadline {
            if pendingOffer.withLock({ $0?.isDiscarded == true }) { return true }
            _ = poll(nil, 0, Self.pollMilliseconds)
        }
        Log.warning("vip: resetting open TLS connections, because node \(nextHolder) may still have their keys")
        return false
    }

    func handleDiscard(move: UInt64, by node: NodeID) {
        pendingOffer.withLock { pendingOffer in
            guard pendingOffer?.move == move, pendingOffer?.nextHolder == node else { return }
            pendingOffer?.isDiscarded = true
        }
    }

    /// Ends a withdrawn move by resetting the peers of the connections that did not resume here.
    package func didResume(_ exported: ExportedConnections) {
        rebuilder?.resetAbsent(exported.flows + exported.lostFlows)
    }

    /// Ends a move during which this node has lost the addresses. Whichever node holds them next, even this one,
    /// continues or resets the connections.
    package func abandon(
        _ exported: ExportedConnections, flowsToReset: [ConnectionRebuildRecord.Flow], offeredTo nextHolder: NodeID
    ) {
        exported.abandon()
        retainRecords(exported, at: nextHolder)
        rebuilder?.resetAbsent(exported.flows + flowsToReset)
        host.reportAbandoned(exported.flows + flowsToReset)
    }

    /// Completes the move by closing the local sockets without a FIN or RST, because the other node now has the
    /// connections.
    package func commit(_ exported: ExportedConnections) {
        exported.abandon()
        stats.addMovedAway(exported.count)
    }

    func handleProgress(move: UInt64, by node: NodeID, receivedBytes: Int) {
        pendingOffer.withLock { pendingOffer in
            guard pendingOffer?.move == move, pendingOffer?.nextHolder == node else { return }
            pendingOffer?.receivedTunnelBytes = receivedBytes
        }
    }

    /// Records that `node` has restored `restoredCount` of the client connections that were offered to it in the
    /// migration `move`. Called on the consensus thread.
    func handleAcknowledgement(move: UInt64, by node: NodeID, restoredCount: Int) {
        pendingOffer.withLock { pendingOffer in
            guard pendingOffer?.move == move, pendingOffer?.nextHolder == node else { return }
            pendingOffer?.restoredCount = restoredCount
        }
    }
}
