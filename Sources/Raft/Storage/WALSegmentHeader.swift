import Posix

/// The header of a write-ahead log segment file.
///
/// A segment gets its final name only after its header is durable, so an invalid header is always corruption and never
/// a torn write. The header also seals the previous segment by recording where that one ends.
struct WALSegmentHeader: Sendable {
    static let size = 48
    private static let magic: UInt64 = 0x314C_4157_4E57_4721  // The magic's bytes spell "!GWNWAL1".
    private static let version: UInt32 = 1

    /// The segment number. Numbers start at 1 and have no gaps.
    var number: UInt64
    /// The random ID (incarnation) of the data directory that this log segment belongs to.
    var incarnation: UInt64
    /// The offset at which the valid data of the previous segment ends.
    var previousEnd: UInt64
    /// The sequence number of this segment's first batch.
    var firstSequence: UInt64

    func encoded() -> [UInt8] {
        var writer = BinaryWriter(reserving: Self.size)
        writer.write(Self.magic)
        writer.write(Self.version)
        writer.write(number)
        writer.write(incarnation)
        writer.write(previousEnd)
        writer.write(firstSequence)
        writer.write(Checksum.of(writer.bytes))
        return writer.bytes
    }

    static func decode(_ bytes: [UInt8]) throws(BinaryDecodingError) -> WALSegmentHeader {
        var reader = BinaryReader(bytes)
        guard try reader.read(UInt64.self) == magic else {
            throw .unexpected(at: 0, expected: "the magic number of a gwnode log segment")
        }
        let version = try reader.read(UInt32.self)
        let header = WALSegmentHeader(
            number: try reader.read(UInt64.self), incarnation: try reader.read(UInt64.self),
            previousEnd: try reader.read(UInt64.self), firstSequence: try reader.read(UInt64.self))
        let covered = reader.offset
        guard try reader.read(UInt32.self) == Checksum.of(bytes, in: 0..<covered) else {
            throw .unexpected(at: covered, expected: "the checksum of the segment header")
        }
        guard version == Self.version else {
            throw .unexpected(at: 8, expected: "log format \(Self.version), not \(version)")
        }
        return header
    }

    /// Returns a segment's file name, such as `00000000000000000001.wal`.
    static func fileName(_ number: UInt64) -> String { String(number, digits: 20) + ".wal" }

    static func number(ofFile name: String) -> UInt64? {
        guard name.hasSuffix(".wal"), let number = UInt64(name.dropLast(4)), fileName(number) == name else {
            return nil
        }
        return number
    }
}
