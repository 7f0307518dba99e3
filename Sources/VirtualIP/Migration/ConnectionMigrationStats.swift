import Synchronization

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

/// Thread-safe counters of the client connections that have migrated since the node started.
package final class ConnectionMigrationStats: Sendable {
    private let away = Atomic<UInt64>(0)
    private let here = Atomic<UInt64>(0)
    private let lost = Atomic<UInt64>(0)

    package init() {}

    package func addMovedAway(_ count: Int) { away.add(UInt64(count), ordering: .relaxed) }
    package func addMovedHere(_ count: Int) { here.add(UInt64(count), ordering: .relaxed) }
    package func addLost(_ count: Int) { lost.add(UInt64(count), ordering: .relaxed) }

    package func add(to moved: inout MigratedConnectionCounts) {
        moved.away += away.load(ordering: .relaxed)
        moved.here += here.load(ordering: .relaxed)
        moved.lost += lost.load(ordering: .relaxed)
    }
}
