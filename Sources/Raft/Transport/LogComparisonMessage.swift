import Posix

/// The messages of a `LogComparison`. They are sent as peer messages.
package enum LogComparisonMessage: Equatable, Sendable {
    /// A follower has committed these entries.
    case query(Term, LogRange)
    /// The range is the part that the leader still has. Without a checksum, its log ends too early, and the
    /// range ends at its commit index.
    case reply(Term, LogRange, checksum: UInt32?)

    private static let queryKind: UInt8 = 0xC7
    private static let replyKind: UInt8 = 0xC8

    package func encoded() -> [UInt8] {
        var writer: BinaryWriter = BinaryWriter()
        func writeHeader(_ kind: UInt8, _ term: Term, _ range: LogRange) {
            writer.write(kind)
            writer.write(term)
            writer.write(range)
        }
        switch self {
        case .query(let term, let range): writeHeader(Self.queryKind, term, range)
        case .reply(let term, let range, let checksum):
            writeHeader(Self.replyKind, term, range)
            writer.write(checksum != nil)
            writer.write(checksum ?? 0)
        }
        return writer.bytes
    }

    /// Returns nil if `bytes` is another kind of peer message. A later version may add fields at the end.
    package init?(_ bytes: [UInt8]) throws(BinaryDecodingError) {
        guard bytes.first == Self.queryKind || bytes.first == Self.replyKind else { return nil }
        var reader: BinaryReader = BinaryReader(bytes, in: 1..<bytes.count)
        let term: Term = try reader.readTerm()
        let range: LogRange = try reader.readLogRange()
        if bytes.first == Self.queryKind {
            self = .query(term, range)
        } else {
            let hasChecksum: Bool = try reader.readBool("checksum")
            let checksum: UInt32 = try reader.read(UInt32.self)
            self = .reply(term, range, checksum: hasChecksum ? checksum : nil)
        }
    }
}

extension BinaryWriter {
    mutating func write(_ range: LogRange) {
        write(range.previous)
        write(range.last)
    }
}

extension BinaryReader {
    mutating func readLogRange() throws(BinaryDecodingError) -> LogRange {
        let range: LogRange = LogRange(after: try readLogIndex(), through: try readLogIndex())
        guard range.previous <= range.last else {
            throw .unexpected(at: offset - 8, expected: "a last index that is not before the range's start")
        }
        return range
    }
}
