import Posix
import Raft

/// The records of open connections that other nodes have shared. The table has no clock; callers pass in the time.
///
/// The records need not be accurate or complete. `ConnectionRebuildStateMachine` verifies each one against its client, and a
/// connection without a record is simply lost with its machine.
package struct ConnectionRebuildRecordTable: Sendable {
    /// The maximum number of other nodes' client connections whose state this node stores. Each takes about 250 bytes.
    package static let capacity = 65_536
    /// Another node's connection whose record is not refreshed within this time is assumed to be closed, and the record
    /// expires.
    package static let lifetime = Nanoseconds.seconds(15)
    private static let purgeInterval = Nanoseconds.seconds(1)

    private struct Key: Hashable {
        var node: NodeID
        var slot: UInt32
    }

    private struct Entry {
        var record: ConnectionRebuildRecord
        var receivedAt: Instant
        var isOrphaned = false

        var isRebuildable: Bool { (record.idleState != nil || record.tunnel != nil) && !isOrphaned }
    }

    private var entries: [Key: Entry] = [:]
    /// The number of other nodes' connections that could be rebuilt here if their machine died, because they were idle
    /// when they were last reported.
    package private(set) var idleCount = 0
    private var nextPurge = Instant.zero

    package init() {}

    package var count: Int { entries.count }

    /// Inserts or refreshes the state of client connections on `node`, and returns how many records were dropped
    /// because the table is full.
    package mutating func insert(_ records: [ConnectionRebuildRecord], from node: NodeID, at now: Instant) -> Int {
        if now >= nextPurge {
            retain { $0.receivedAt + Self.lifetime > now }
            nextPurge = now + Self.purgeInterval
        }
        var refused = 0
        for record in records {
            let key = Key(node: node, slot: record.slot)
            let previous = entries[key]
            guard previous != nil || entries.count < Self.capacity else {
                refused += 1
                continue
            }
            let entry = Entry(record: record, receivedAt: now)
            entries[key] = entry
            idleCount += (entry.isRebuildable ? 1 : 0) - (previous?.isRebuildable == true ? 1 : 0)
        }
        return refused
    }

    private mutating func retain(_ isRetained: (Entry) -> Bool) {
        entries = entries.filter { isRetained($0.value) }
        recountIdle()
    }

    private mutating func recountIdle() { idleCount = entries.values.count { $0.isRebuildable } }

    /// Discards the stored state of all connections to the virtual `addresses`, because they continue without being
    /// rebuilt.
    package mutating func removeRecords(for addresses: Set<IPAddress>) {
        retain { !addresses.contains($0.record.local.ip) }
    }

    /// Marks the connections of a node whose gateway was killed, so that they are not rebuilt. Its guard process hands
    /// over those that can survive, and the rest are reset.
    package mutating func markOrphaned(from node: NodeID) {
        for key in entries.keys where key.node == node { entries[key]?.isOrphaned = true }
        recountIdle()
    }

    package struct TakenRecords {
        package var records: [ConnectionRebuildRecord] = []
        /// The records of a killed gateway's connections. They are not rebuilt, but either handed over by its guard
        /// process or reset.
        package var orphaned: [ConnectionRebuildRecord] = []
    }

    /// Removes the stored state of the connections to the virtual `addresses`, and returns the latest unexpired record
    /// of each so that it can be rebuilt or reset.
    package mutating func takeRecords(for addresses: Set<IPAddress>, at now: Instant) -> TakenRecords {
        var latest: [ConnectionRebuildRecord.Flow: Entry] = [:]
        for (key, entry) in entries where addresses.contains(entry.record.local.ip) {
            entries[key] = nil
            guard entry.receivedAt + Self.lifetime > now else { continue }
            if let other = latest[entry.record.flow], other.receivedAt >= entry.receivedAt { continue }
            latest[entry.record.flow] = entry
        }
        recountIdle()
        var taken = TakenRecords()
        for entry in latest.values {
            if entry.isOrphaned { taken.orphaned.append(entry.record) } else { taken.records.append(entry.record) }
        }
        return taken
    }

    /// Returns the records of the tunnels that could be rebuilt, of one node or of all.
    func tunnels(of node: NodeID? = nil) -> [ConnectionRebuildRecord] {
        entries.compactMap { key, entry in
            entry.record.tunnel != nil && !entry.isOrphaned && (node == nil || key.node == node) ? entry.record : nil
        }
    }

    package var addresses: Set<IPAddress> { Set(entries.values.lazy.map(\.record.local.ip)) }
}
