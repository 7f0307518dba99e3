import Posix

/// A small replicated key-value store for systems around the gateway to share data such as deploy locks, feature flags
/// and registrations.
///
/// It is not part of `ClusterState`, which is copied to every thread on each change. Keys may change thousands of times
/// a second, and nothing that the gateway serves depends on them.
package struct KeyValueStore: Equatable, Sendable {
    /// Upper bounds on the key-value store, which are low enough for every Raft snapshot to include all of it.
    package enum Limit {
        package static let keys = 4096
        package static let nameBytes = 128
        package static let valueBytes = 16 << 10
        /// The maximum combined size of all key names and values.
        package static let totalBytes = 4 << 20
    }

    package private(set) var records: [KeyValueKey: KeyValueRecord] = [:]
    /// The revision of the last change to any key.
    package private(set) var revision = KeyValueRevision.none
    /// The combined size of all key names and values.
    package private(set) var bytes = 0

    package init() {}

    /// Sets or deletes one key. A refused change leaves the key-value store untouched.
    package mutating func apply(_ change: KeyValueChange) -> StateCommandOutcome {
        let current = records[change.key]
        guard change.condition.allows(current?.revision) else {
            return .refused(.keyConflict(change.key, current: current?.revision))
        }
        guard let value = change.value else { return remove(change.key, current) }
        let newTotalBytes = bytes - size(change.key, current) + change.key.text.utf8.count + value.count
        if current == nil, records.count == Limit.keys { return .refused(.tooMany(what: "keys", limit: Limit.keys)) }
        if newTotalBytes > Limit.totalBytes {
            return .refused(.tooMany(what: "bytes in all keys and their values", limit: Limit.totalBytes))
        }
        bytes = newTotalBytes
        revision = revision.next
        records[change.key] = KeyValueRecord(value: value, revision: revision, at: change.at)
        return .keyChanged(revision)
    }

    private mutating func remove(_ key: KeyValueKey, _ current: KeyValueRecord?) -> StateCommandOutcome {
        guard let current else { return .unchanged }
        bytes -= size(key, current)
        revision = revision.next
        records[key] = nil
        return .keyChanged(revision)
    }

    private func size(_ key: KeyValueKey, _ record: KeyValueRecord?) -> Int {
        record.map { key.text.utf8.count + $0.value.count } ?? 0
    }

    /// Returns the keys that start with `prefix`, sorted by name.
    package func listing(prefix: String) -> KeyValueListing {
        let found = records.filter { $0.key.text.hasPrefix(prefix) }.sorted { $0.key < $1.key }
        return KeyValueListing(revision: revision, entries: found.map { ($0.key, $0.value) })
    }
}

package struct KeyValueRecord: Equatable, Sendable {
    /// The stored bytes, which are opaque to the gateway.
    package var value: [UInt8]
    package var revision: KeyValueRevision
    /// The time at which the key was set, by the clock of the proposing node.
    package var at: WallTime

    package init(value: [UInt8], revision: KeyValueRevision, at: WallTime) {
        self.value = value
        self.revision = revision
        self.at = at
    }
}

package struct KeyValueListing: Sendable {
    package var revision: KeyValueRevision
    package var entries: [(key: KeyValueKey, record: KeyValueRecord)]

    package init(revision: KeyValueRevision, entries: [(key: KeyValueKey, record: KeyValueRecord)]) {
        self.revision = revision
        self.entries = entries
    }
}

extension KeyValueStore: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        revision = KeyValueRevision(try reader.read())
        let entries = try reader.readList("keys", limit: Limit.keys) { reader throws(BinaryDecodingError) in
            (try reader.read(KeyValueKey.self), try reader.read(KeyValueRecord.self))
        }
        for (key, record) in entries {
            records[key] = record
            bytes += size(key, record)
        }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(revision.number)
        writer.write(list: records.sorted { $0.key < $1.key }) { writer, entry in
            writer.write(entry.key)
            writer.write(entry.value)
        }
    }
}

extension KeyValueRecord: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        value = try reader.readBytes("value", limit: KeyValueStore.Limit.valueBytes)
        revision = KeyValueRevision(try reader.read())
        at = try reader.read()
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(bytes: value)
        writer.write(revision.number)
        writer.write(at)
    }
}
