/// A snapshot of how many client connections have migrated since the node started, by outcome.
package struct MigratedConnectionCounts: Codable, Hashable, Sendable {
    /// The number of connections that moved to another node.
    package var away: UInt64
    /// The number of connections that were taken over and resumed on this node.
    package var here: UInt64
    /// The number of client connections that were lost while migrating between nodes, because they could not be
    /// exported or restored, or because the move cut a request.
    package var lost: UInt64
    /// The number of idle client connections whose sockets the guard process has duplicates of, and which would
    /// therefore survive if the gateway were killed now.
    package var guarded: UInt64

    package init(away: UInt64 = 0, here: UInt64 = 0, lost: UInt64 = 0, guarded: UInt64 = 0) {
        self.away = away
        self.here = here
        self.lost = lost
        self.guarded = guarded
    }

    package var hasMoved: Bool { away + here + lost > 0 }
}
