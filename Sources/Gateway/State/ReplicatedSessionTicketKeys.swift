import Posix
import TLS

/// The TLS session ticket keys. They are replicated so that a client can resume its session on any node.
package struct ReplicatedSessionTicketKeys: Equatable, Sendable {
    package struct Entry: Equatable, Sendable {
        package var key: SessionTicketKey
        package var at: WallTime

        package init(key: SessionTicketKey, at: WallTime) {
            self.key = key
            self.at = at
        }
    }

    package enum Limit {
        /// The number of TLS session ticket keys that are retained. A ticket is valid for two hours, so its key
        /// outlives it many times over.
        package static let keys = 3
    }

    /// The age of the newest TLS session ticket key at which the leader proposes a new one.
    package static let rotationInterval = Nanoseconds.seconds(8 * 3600)

    /// The ticket keys, newest first.
    package internal(set) var entries: [Entry] = []

    package init() {}

    package func isDue(at now: WallTime) -> Bool {
        guard let newest = entries.first else { return true }
        let age = now.millisecondsSince1970 - newest.at.millisecondsSince1970
        return age >= Int64(Self.rotationInterval.count / 1_000_000)
    }

    /// Adds a TLS session ticket key only if it is newer than all others, because two leaders may each have proposed
    /// one for the same rotation.
    mutating func add(_ entry: Entry) -> StateCommandOutcome {
        if let newest = entries.first, entry.at <= newest.at { return .unchanged }
        entries.insert(entry, at: 0)
        if entries.count > Limit.keys { entries.removeLast() }
        return .applied
    }
}

extension ReplicatedSessionTicketKeys.Entry: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let offset = reader.offset
        guard let key = SessionTicketKey(bytes: try reader.readBytes("ticket key", limit: SessionTicketKey.byteCount))
        else {
            throw .invalid(label: "ticket key", offset: offset)
        }
        self.init(key: key, at: try reader.read())
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(bytes: key.bytes)
        writer.write(at)
    }
}

extension ReplicatedSessionTicketKeys: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        entries = try reader.readList("ticket keys", limit: Limit.keys)
    }

    package func write(to writer: inout BinaryWriter) { writer.write(list: entries) }
}
