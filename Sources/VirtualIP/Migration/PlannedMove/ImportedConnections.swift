import Posix
import Raft

package protocol ImportedConnection {
    /// The virtual address that the client is connected to.
    var address: IPAddress { get }
}

/// The connections that other nodes have offered, while they wait for this node to hold their addresses. The table has
/// no clock, and drops a connection by releasing it.
package struct ImportedConnections<Connection: ImportedConnection> {
    package enum Withdrawal { case discarded, continued, neverReceived }

    private struct Move {
        var id: UInt64
        var node: NodeID
        var offeredAt: Instant
        var lastBatchAt: Instant
        var count = 0
        var waiting: [IPAddress: [Connection]] = [:]
    }

    /// How long connections wait for their address before they are dropped.
    private static var addressTimeout: Nanoseconds { .seconds(3) }
    /// A handover takes less time than this, and an exporter whose withdrawal is not confirmed waits longer before it
    /// resumes its own copy.
    private static var maxHandoverTime: Nanoseconds { PlannedMove.discardTimeout - .milliseconds(20) }
    /// A peer's report of the virtual addresses that it holds may be this old on arrival. One that arrives this soon
    /// after connections were offered therefore does not show that their address went elsewhere.
    private static var maxReportAge: Nanoseconds { .milliseconds(100) }
    private static var maxConnections: Int { 200_000 }
    private static var maxMoves: Int { 64 }

    private var moves: [Move] = []
    /// Each node's latest move, and whether any of its connections has been taken.
    private var latestMoves: [NodeID: (id: UInt64, isUsed: Bool)] = [:]

    package init() {}

    package var isEmpty: Bool { moves.allSatisfy(\.waiting.isEmpty) }

    /// Removes the connections of earlier offers, because the sender of the new one still held those addresses.
    package mutating func takeSuperseded(by move: UInt64, of node: NodeID, for addresses: Set<IPAddress>)
        -> [Connection]
    {
        var superseded: [Connection] = []
        for index in moves.indices where moves[index].id != move || moves[index].node != node {
            for address in addresses { superseded += moves[index].waiting.removeValue(forKey: address) ?? [] }
        }
        return superseded
    }

    /// Starts a batch of an accepted offer, and returns how many connections it may add.
    package mutating func beginBatch(of move: UInt64, by node: NodeID, at now: Instant) -> Int {
        expect(move, by: node)
        if let index = index(of: move, by: node) {
            moves[index].lastBatchAt = now
        } else {
            if moves.count == Self.maxMoves { moves.removeFirst() }
            moves.append(Move(id: move, node: node, offeredAt: now, lastBatchAt: now))
        }
        return max(Self.maxConnections - moves.reduce(0) { $0 + $1.count }, 0)
    }

    package mutating func add(_ connections: [Connection], of move: UInt64, by node: NodeID) {
        guard let index = index(of: move, by: node) else { return }
        for connection in connections { moves[index].waiting[connection.address, default: []].append(connection) }
        moves[index].count += connections.count
    }

    package func count(of move: UInt64, by node: NodeID) -> Int {
        index(of: move, by: node).map { moves[$0].count } ?? 0
    }

    package mutating func replace(of move: UInt64, by node: NodeID, _ transform: (Connection) -> Connection) {
        guard let index = index(of: move, by: node) else { return }
        moves[index].waiting = moves[index].waiting.mapValues { $0.map(transform) }
    }

    /// Notes a move as soon as any part of it arrives, so that its withdrawal can be confirmed.
    package mutating func expect(_ move: UInt64, by node: NodeID) {
        if latestMoves[node]?.id != move { latestMoves[node] = (move, isUsed: false) }
    }

    package mutating func withdraw(_ move: UInt64, by node: NodeID) -> Withdrawal {
        drop(move, by: node)
        guard let latest = latestMoves.removeValue(forKey: node), latest.id == move else { return .neverReceived }
        return latest.isUsed ? .continued : .discarded
    }

    package mutating func drop(_ move: UInt64, by node: NodeID) { moves.removeAll { $0.id == move && $0.node == node } }

    /// Removes the connections to the `held` addresses. Those that are `late` may be stale copies, because their
    /// exporter may have continued them after a withdrawal that never arrived.
    package mutating func take(for held: [IPAddress], at now: Instant) -> (timely: [Connection], late: [Connection]) {
        var (timely, late): ([Connection], [Connection]) = ([], [])
        for index in moves.indices {
            for address in held {
                guard let arrived = moves[index].waiting.removeValue(forKey: address) else { continue }
                if now - moves[index].lastBatchAt < Self.maxHandoverTime { timely += arrived } else { late += arrived }
                let node = moves[index].node
                if latestMoves[node]?.id == moves[index].id { latestMoves[node]?.isUsed = true }
            }
        }
        return (timely, late)
    }

    /// Removes the connections whose addresses did not arrive in time or went to another node.
    ///
    /// - Parameter isHeldElsewhere: Returns whether a peer other than the offering one has held the address since the
    ///   given time.
    package mutating func expire(
        at now: Instant, _ isHeldElsewhere: (IPAddress, _ but: NodeID, _ since: Instant) -> Bool
    ) -> [Connection] {
        var expired: [Connection] = []
        for index in moves.indices {
            let (node, offeredAt) = (moves[index].node, moves[index].offeredAt)
            for address in moves[index].waiting.keys
            where now >= offeredAt + Self.addressTimeout
                || isHeldElsewhere(address, node, offeredAt + Self.maxReportAge)
            {
                expired += moves[index].waiting.removeValue(forKey: address) ?? []
            }
        }
        moves.removeAll { now >= $0.offeredAt + Self.addressTimeout }
        return expired
    }

    private func index(of move: UInt64, by node: NodeID) -> Int? {
        moves.firstIndex { $0.id == move && $0.node == node }
    }
}
