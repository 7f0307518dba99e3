import Posix

/// A validated key name of 1 to `KeyValueStore.Limit.nameBytes` letters, digits, `-`, `_`, `.` and `/`. No
/// slash-separated segment may be empty, `.` or `..`, so the name can be used in a URL path without escaping.
package struct KeyValueKey: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let text: String

    package init?(_ text: String) {
        guard 1...KeyValueStore.Limit.nameBytes ~= text.utf8.count, text.utf8.allSatisfy(Self.isAllowed) else {
            return nil
        }
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.allSatisfy({ !["", ".", ".."].contains($0) }) else { return nil }
        self.text = text
    }

    package static func isPrefix(_ text: String) -> Bool {
        text.utf8.count <= KeyValueStore.Limit.nameBytes && text.utf8.allSatisfy(isAllowed)
    }

    /// Describes the syntax of key names, for error messages and API documentation.
    package static let syntaxDescription =
        "1 to \(KeyValueStore.Limit.nameBytes) letters, digits, `-`, `_`, `.` and `/`, as in deploy/lock"

    private static func isAllowed(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "_"), UInt8(ascii: "."),
            UInt8(ascii: "/"):
            true
        case _: false
        }
    }

    package static func < (left: KeyValueKey, right: KeyValueKey) -> Bool { left.text < right.text }
    package var description: String { text }
}

/// The sequence number of a change to the key-value store, starting at 1. Each key carries the revision of its last
/// change.
package struct KeyValueRevision: Comparable, Sendable, CustomStringConvertible {
    package var number: UInt64
    package init(_ number: UInt64) { self.number = number }
    /// The revision of a key-value store that has never been changed.
    package static let none = KeyValueRevision(0)
    package var next: KeyValueRevision { KeyValueRevision(number + 1) }
    package static func < (left: KeyValueRevision, right: KeyValueRevision) -> Bool { left.number < right.number }
    package var description: String { String(number) }
}

extension KeyValueKey: BinaryCodable {
    package init(from reader: inout BinaryReader) throws(BinaryDecodingError) {
        let start = reader.offset
        guard let name = KeyValueKey(try reader.readString("key", limit: KeyValueStore.Limit.nameBytes)) else {
            throw .invalid(label: "key", offset: start)
        }
        self = name
    }

    package func write(to writer: inout BinaryWriter) { writer.write(text) }
}
