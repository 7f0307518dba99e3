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

/// Decides when the leader rotates the session ticket keys, even if a wrong clock has dated the newest one ahead.
package struct TicketKeyRotationSchedule {
    /// The date of the newest key if that is in the future, and when to replace that key.
    private var postdated: (at: WallTime, due: Instant)?

    package init() {}

    /// Returns the date for a new key, or nil if none is due.
    package mutating func dateOfNextKey(after keys: ReplicatedSessionTicketKeys, at now: Instant, _ wallTime: WallTime)
        -> WallTime?
    {
        let interval = ReplicatedSessionTicketKeys.rotationInterval
        guard let newest = keys.entries.first?.at, newest > wallTime + interval else {
            return keys.isDue(at: wallTime) ? wallTime : nil
        }
        // The age of the first such key is unknown. Later ones are timed by the monotonic clock.
        let due = postdated.map { $0.at == newest ? $0.due : now + interval } ?? now
        postdated = (newest, due)
        // Nodes accept only a key that is dated after the newest one.
        return now >= due ? newest + .milliseconds(1) : nil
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
