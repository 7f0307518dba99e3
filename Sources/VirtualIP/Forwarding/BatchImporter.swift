import Posix
import Raft

/// Performs the holder's part of `BatchMigration`. It keeps at most one batch of each node.
struct BatchImporter {
    private struct Arrival {
        var id: UInt64
        var chunks: TunnelOfferChunk?
        var images: [TCPConnectionImage] = []
    }

    private let host: any ConnectionForwardingDelegate
    private let stats: ConnectionMigrationStats
    private let tracking: ConnectionTracking
    private var arrivals: [NodeID: Arrival] = [:]
    private var restored: [NodeID: (connections: [RestoredConnection], reservation: any Sendable)] = [:]

    init(_ host: any ConnectionForwardingDelegate, stats: ConnectionMigrationStats, tracking: ConnectionTracking) {
        self.host = host
        self.stats = stats
        self.tracking = tracking
    }

    /// The connections that the kernel lists although their owners still have them.
    var uncommittedFlows: [TCPFlow] { restored.values.flatMap(\.connections).flatMap(\.flows) }

    mutating func receive(_ chunk: TunnelOfferChunk, from node: NodeID) {
        if chunk.offset == 0 {
            arrivals[node] = Arrival(id: chunk.move, chunks: chunk)
        } else if arrivals[node]?.chunks?.append(chunk) != true {
            return
        }
        host.send(.batch(.tunnelsReceived(move: chunk.move, bytes: chunk.offset + chunk.bytes.count)), to: [node])
    }

    /// Returns the batch once all its parts have arrived.
    mutating func receive(_ offer: ConnectionMigrationOffer, from node: NodeID) -> ConnectionForwarding.Batch? {
        if arrivals[node]?.id != offer.move { arrivals[node] = Arrival(id: offer.move) }
        let room = DepartingConnections.batchSize - arrivals[node]!.images.count
        arrivals[node]!.images += offer.images.prefix(room)
        guard offer.isLast, let address = offer.addresses.first else { return nil }
        return ConnectionForwarding.Batch(id: offer.move, address: address, peer: node)
    }

    /// Restores all connections of the batch, or none.
    mutating func restore(_ batch: ConnectionForwarding.Batch) -> [TCPFlow]? {
        guard let arrival = arrivals.removeValue(forKey: batch.peer), arrival.id == batch.id else { return nil }
        guard let (tunnels, sessions) = arrival.chunks.map({ try? $0.contents(openingWith: host.keyring) }) ?? ([], [:])
        else { return nil }
        let flows = arrival.images.map(\.flow) + tunnels.flatMap(\.flows)
        guard flows.allSatisfy({ $0.local.ip == batch.address }),
            let reservation = host.reserveConnections(arrival.images.count + tunnels.count)
        else { return nil }
        let connections =
            TCPRepairSocket.restored(arrival.images).map { RestoredConnection.socket($0, sessions[$0.image.flow]) }
            + tunnels.compactMap { RepairedTunnel(restoring: $0, tls: sessions[$0.client.flow]) }.map(
                RestoredConnection.tunnel)
        guard connections.count == arrival.images.count + tunnels.count else { return nil }
        tracking.admit(flows)
        restored[batch.peer] = (connections, reservation)
        return flows
    }

    /// Returns the connections that it has left out.
    mutating func adopt(_ batch: ConnectionForwarding.Batch, onlyTLS: Bool) -> [TCPFlow] {
        guard let (offered, reservation) = restored.removeValue(forKey: batch.peer) else { return [] }
        var (connections, tunnels) = RestoredConnection.resume(offered.filter { !onlyTLS || $0.hasTLS })
        for index in connections.indices { connections[index].reservation = reservation }
        for index in tunnels.indices { tunnels[index].client.reservation = reservation }
        host.adopt(connections)
        host.adopt(tunnels: tunnels)
        stats.addMovedHere(connections.count + tunnels.count)
        stats.addLost(offered.count - connections.count - tunnels.count)
        return onlyTLS ? offered.filter { !$0.hasTLS }.flatMap(\.flows) : []
    }

    mutating func discard(_ batch: ConnectionForwarding.Batch) { restored[batch.peer] = nil }

    /// Erases the keys of a batch that was refused.
    mutating func forgetArrival(from node: NodeID) { arrivals[node] = nil }
}
