import Posix

/// A command that sets or deletes one key in the key-value store if its condition is met.
package struct KeyValueChange: Equatable, Sendable {
    package var key: KeyValueKey
    /// The new value, of at most `KeyValueStore.Limit.valueBytes`, or nil to delete the key.
    package var value: [UInt8]?
    package var condition: Condition
    package var at: WallTime

    /// The precondition of a compare-and-set on a key.
    package enum Condition: Equatable, Sendable {
        case any
        case absent
        case present
        case unchangedSince(KeyValueRevision)

        /// Returns whether the precondition of a key-value write holds. `current` is the key's revision, or nil if the
        /// key does not exist.
        func allows(_ current: KeyValueRevision?) -> Bool {
            switch self {
            case .any: true
            case .absent: current == nil
            case .present: current != nil
            case .unchangedSince(let revision): current == revision
            }
        }
    }

    package init(key: KeyValueKey, value: [UInt8]?, condition: Condition, at: WallTime) {
        self.key = key
        self.value = value
        self.condition = condition
        self.at = at
    }
}

extension KeyValueChange: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        key = try reader.read()
        condition = try reader.read()
        at = try reader.read()
        let start = reader.offset
        switch try reader.read(UInt8.self) {
        case 0: value = nil
        case 1: value = try reader.readBytes("value", limit: KeyValueStore.Limit.valueBytes)
        case _: throw .invalid(label: "value", offset: start)
        }
    }

    package func write(to writer: inout BinaryWriter) {
        writer.write(key)
        writer.write(condition)
        writer.write(at)
        writer.write(UInt8(value == nil ? 0 : 1))
        if let value { writer.write(bytes: value) }
    }
}

extension KeyValueChange.Condition: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let start = reader.offset
        switch try reader.read(UInt8.self) {
        case 0: self = .any
        case 1: self = .absent
        case 2: self = .present
        case 3: self = .unchangedSince(KeyValueRevision(try reader.read()))
        case _: throw .invalid(label: "condition", offset: start)
        }
    }

    package func write(to writer: inout BinaryWriter) {
        switch self {
        case .any: writer.write(UInt8(0))
        case .absent: writer.write(UInt8(1))
        case .present: writer.write(UInt8(2))
        case .unchangedSince(let revision):
            writer.write(UInt8(3))
            writer.write(revision.number)
        }
    }
}
