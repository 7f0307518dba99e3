import Glibc
import Posix
import Raft

/// The connections that other nodes have offered, restored with TCP_REPAIR and waiting until this node holds their
/// addresses.
package struct ImportedConnections {
    private struct Move {
        var moveID: UInt64
        var node: NodeID
        var offeredAt: Instant
        var count = 0
        /// The restored sockets, keyed by their local virtual address.
        var waiting: [IPAddress: Arrival] = [:]
    }

    package struct Arrival {
        package var sockets: [TCPRepairSocket] = []
        package var tunnels: [RepairedTunnel] = []
        /// The TLS sessions of `sockets`.
        package var sessions: TunnelOfferChunk.Sessions = [:]

        fileprivate var flows: [ConnectionRebuildRecord.Flow] {
            sockets.map(\.image.flow) + tunnels.flatMap(\.image.flows)
        }
    }

    /// How long connections imported from another node wait for this node to hold their virtual address before they are
    /// dropped.
    private static let addressTimeout = Nanoseconds.seconds(3)
    /// A peer's report of the virtual addresses that it holds may be this old on arrival. One that arrives this soon
    /// after connections were offered therefore does not show that their address went elsewhere.
    private static let maxReportAge = Nanoseconds.milliseconds(100)
    private static let maxConnections = 200_000
    private static let maxMoves = 64

    private var moves: [Move] = []
    /// Each node's latest move with TLS sessions, for as long as none of its connections has been taken.
    private var unusedMoves: [NodeID: UInt64] = [:]

    package init() {}

    package var isEmpty: Bool { moves.allSatisfy(\.waiting.isEmpty) }

    /// Restores with TCP_REPAIR the client connections that `node` offers in the migration `moveID`. Earlier offers for
    /// the same virtual addresses are discarded, because the sender of the new offer still held those addresses.
    package mutating func add(
        _ images: [TCPConnectionImage], to addresses: Set<IPAddress>, of moveID: UInt64, by node: NodeID,
        at now: Instant
    ) {
        for index in moves.indices where moves[index].moveID != moveID || moves[index].node != node {
            for address in addresses { moves[index].waiting[address] = nil }
        }
        let remainingCapacity = Self.maxConnections - moves.reduce(0) { $0 + $1.count }
        let sockets = TCPRepairSocket.restored(images.prefix(max(remainingCapacity, 0)))
        let index = index(of: moveID, by: node, at: now)
        moves[index].count += sockets.count
        for socket in sockets { moves[index].waiting[socket.image.local.ip, default: Arrival()].sockets.append(socket) }
    }

    /// Restores the tunnels of a migration and stores its TLS sessions, after `add` has restored its other connections.
    /// Returns the connections of the tunnels that could not be restored.
    package mutating func add(
        tunnels: [TunnelImage], sessions: TunnelOfferChunk.Sessions = [:], of moveID: UInt64, by node: NodeID,
        at now: Instant
    )
        -> [ConnectionRebuildRecord.Flow]
    {
        let index = index(of: moveID, by: node, at: now)
        var lost: [ConnectionRebuildRecord.Flow] = []
        for image in tunnels {
            guard let tunnel = RepairedTunnel(restoring: image, tls: sessions[image.client.flow]) else {
                lost += image.flows
                continue
            }
            moves[index].count += 1
            moves[index].waiting[image.address, default: Arrival()].tunnels.append(tunnel)
        }
        for flow in moves[index].waiting.values.flatMap({ $0.sockets.map(\.image.flow) }) {
            moves[index].waiting[flow.local.ip]?.sessions[flow] = sessions[flow]
        }
        return lost
    }

    package mutating func expectSessions(of moveID: UInt64, by node: NodeID) { unusedMoves[node] = moveID }

    /// Drops a migration, and returns whether it had TLS sessions of which certainly none has continued here.
    package mutating func withdraw(_ moveID: UInt64, by node: NodeID) -> Bool {
        drop(moveID, by: node)
        return unusedMoves.removeValue(forKey: node) == moveID
    }

    private mutating func index(of moveID: UInt64, by node: NodeID, at now: Instant) -> Int {
        if let index = moves.firstIndex(where: { $0.moveID == moveID && $0.node == node }) { return index }
        if moves.count == Self.maxMoves { moves.removeFirst() }
        moves.append(Move(moveID: moveID, node: node, offeredAt: now))
        return moves.count - 1
    }

    /// Returns how many of the client connections that `node` offered in the migration `moveID` were restored here.
    package func count(of moveID: UInt64, by node: NodeID) -> Int {
        moves.first { $0.moveID == moveID && $0.node == node }?.count ?? 0
    }

    /// Discards the client connections that `node` offered in the migration `moveID`, because they stay on that node.
    mutating func drop(_ moveID: UInt64, by node: NodeID) {
        moves.removeAll { $0.moveID == moveID && $0.node == node }
    }

    package mutating func take(for held: Set<IPAddress>) -> Arrival {
        var arrived = Arrival()
        for index in moves.indices {
            for address in moves[index].waiting.keys where held.contains(address) {
                let waiting = moves[index].waiting.removeValue(forKey: address) ?? Arrival()
                arrived.sockets += waiting.sockets
                arrived.tunnels += waiting.tunnels
                arrived.sessions.merge(waiting.sessions) { first, _ in first }
                if unusedMoves[moves[index].node] == moves[index].moveID { unusedMoves[moves[index].node] = nil }
            }
        }
        return arrived
    }

    /// Drops the imported connections whose virtual addresses did not arrive in time or went to another node.
    ///
    /// - Parameter isHeldElsewhere: Returns whether a peer other than the offering one has held the address since the
    ///   given time.
    /// - Returns: The 4-tuples of the dropped connections.
    package mutating func expire(
        at now: Instant, _ isHeldElsewhere: (IPAddress, _ but: NodeID, _ since: Instant) -> Bool
    ) -> [ConnectionRebuildRecord.Flow] {
        var expired: [ConnectionRebuildRecord.Flow] = []
        for index in moves.indices {
            let (node, offeredAt) = (moves[index].node, moves[index].offeredAt)
            for address in moves[index].waiting.keys
            where now >= offeredAt + Self.addressTimeout
                || isHeldElsewhere(address, node, offeredAt + Self.maxReportAge)
            {
                expired += moves[index].waiting.removeValue(forKey: address)?.flows ?? []
            }
        }
        moves.removeAll { now >= $0.offeredAt + Self.addressTimeout }
        return expired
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
