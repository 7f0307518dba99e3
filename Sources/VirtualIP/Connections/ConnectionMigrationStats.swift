import Synchronization
import VirtualIPModel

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
