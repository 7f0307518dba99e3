import Posix
import Raft

/// The members that one node does not hear. Two running followers that cannot reach each other elect no leader, which
/// would otherwise show only when the leader dies.
package struct UnreachablePeers: Equatable, Sendable {
    package var current: [NodeID]
    /// Those that have been unreachable for longer than a reconnect takes.
    package var lasting: [NodeID]

    package init(current: [NodeID], lasting: [NodeID]) { (self.current, self.lasting) = (current, lasting) }
}

extension UnreachablePeers: BinaryCodable {
    private static let limit = 256

    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        func readNodes() throws(BinaryDecodingError) -> [NodeID] {
            try reader.readList("unreachable peers", limit: Self.limit) { reader throws(BinaryDecodingError) in
                NodeID(try reader.read())
            }
        }
        (current, lasting) = (try readNodes(), try readNodes())
    }

    package func write(to writer: inout BinaryWriter) {
        for nodes in [current, lasting] { writer.write(list: Array(nodes.prefix(Self.limit))) { $0.write($1.number) } }
    }
}

package struct UnreachablePeerTracker {
    private static let reconnectTime = Nanoseconds.seconds(3)

    private let startedAt: Instant
    private var since: [NodeID: Instant] = [:]

    package init(startedAt: Instant) { self.startedAt = startedAt }

    /// Returns nil while the peers may not have connected to this process yet.
    package mutating func update(unreachable: [NodeID], at now: Instant) -> UnreachablePeers? {
        since = Dictionary(unreachable.map { ($0, since[$0] ?? now) }) { first, _ in first }
        guard now >= startedAt + Self.reconnectTime else { return nil }
        return UnreachablePeers(
            current: unreachable, lasting: unreachable.filter { now >= since[$0, default: now] + Self.reconnectTime })
    }
}

extension NodeVitals {
    /// Whether this node has lost `peer` for some time, although one of `others` hears it now.
    package func isCutOff(from peer: NodeID, unlike others: [NodeVitals]) -> Bool {
        unreachablePeers?.lasting.contains(peer) == true
            && others.contains { $0.unreachablePeers?.current.contains(peer) == false }
    }
}
