import Posix
import Raft

package protocol ImportedConnection {
    /// The virtual address that the client is connected to.
    var address: IPAddress { get }
}

/// The connections that other nodes have offered, while they wait for this node to hold their addresses. The table has
/// no clock, and drops a connection by releasing it.
package struct ImportedConnections<Connection: ImportedConnection> {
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
    /// A handover takes less time than this, and an exporter waits longer before it gives up and resumes its own copy.
    private static var maxHandoverTime: Nanoseconds { .milliseconds(250) }
    /// A peer's report of the virtual addresses that it holds may be this old on arrival. One that arrives this soon
    /// after connections were offered therefore does not show that their address went elsewhere.
    private static var maxReportAge: Nanoseconds { .milliseconds(100) }
    private static var maxConnections: Int { 200_000 }
    private static var maxMoves: Int { 64 }

    private var moves: [Move] = []
    /// Each node's latest move with TLS sessions, for as long as none of its connections has been taken.
    private var unusedMoves: [NodeID: UInt64] = [:]

    package init() {}

    package var isEmpty: Bool { moves.allSatisfy(\.waiting.isEmpty) }

    /// Starts a batch of an accepted offer, and returns how many connections it may add. Earlier offers for the same
    /// addresses are dropped, because the sender of the new one still held those addresses.
    package mutating func beginBatch(of move: UInt64, by node: NodeID, for addresses: Set<IPAddress>, at now: Instant)
        -> Int
    {
        for index in moves.indices where moves[index].id != move || moves[index].node != node {
            for address in addresses { moves[index].waiting[address] = nil }
        }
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

    package mutating func expectSessions(of move: UInt64, by node: NodeID) { unusedMoves[node] = move }

    /// Drops a move, and returns whether it had TLS sessions of which certainly none has continued here.
    package mutating func withdraw(_ move: UInt64, by node: NodeID) -> Bool {
        drop(move, by: node)
        return unusedMoves.removeValue(forKey: node) == move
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
                if unusedMoves[moves[index].node] == moves[index].id { unusedMoves[moves[index].node] = nil }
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
