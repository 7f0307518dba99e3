/// A snapshot of the node's statistics, since its start, on rebuilding the connections of dead machines and on shared
/// connection records.
package struct RebuiltConnectionCounts: Codable, Hashable, Sendable {
    /// The number of a dead machine's client connections that were rebuilt on this node.
    package var here: UInt64
    /// The number of a dead machine's connections that could not be rebuilt and whose clients were reset.
    package var ended: UInt64
    /// The number of a dead machine's connections that needed no rebuilding, because their clients had already closed
    /// them.
    package var gone: UInt64
    /// The number of other nodes' idle connections that this node could currently try to rebuild.
    package var known: UInt64
    /// The number of connection records from other nodes that were dropped because the table that stores them was full.
    package var refused: UInt64
    /// The number of connection records that this node sent to its peers, so that they can rebuild its connections if
    /// it dies.
    package var shared: UInt64

    package init(
        here: UInt64 = 0, ended: UInt64 = 0, gone: UInt64 = 0, known: UInt64 = 0, refused: UInt64 = 0,
        shared: UInt64 = 0
    ) {
        self.here = here
        self.ended = ended
        self.gone = gone
        self.known = known
        self.refused = refused
        self.shared = shared
    }

    /// All connection rebuild counters as an array, in the order of the initializer's parameters.
    package var counts: [UInt64] { [here, ended, gone, known, refused, shared] }

    package var hasRebuilt: Bool { here + ended + gone > 0 }
}
