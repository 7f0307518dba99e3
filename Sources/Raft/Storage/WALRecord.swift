import Posix

/// One record of the write-ahead log. Records are replayed in the order in which they were written.
package enum WALRecord: Sendable {
    case hardState(HardState)
    /// A Raft log entry, which replaces any existing entries from its index onward.
    case entry(LogEntry)
    /// Marks that a snapshot at this position has replaced the whole log.
    case reset(LogPosition)

    var highestIndex: LogIndex {
        switch self {
        case .hardState: .zero
        case .entry(let entry): entry.index
        case .reset(let position): position.index
        }
    }
}

extension WALRecord {
    var maxEncodedSize: Int {
        guard case .entry(let entry) = self, case .command(_, let bytes) = entry.payload else { return 2 << 10 }
        return bytes.count + 128
    }
}

extension BinaryWriter {
    package mutating func write(_ record: WALRecord) {
        switch record {
        case .hardState(let state):
            write(UInt8(1))
            write(state)
        case .entry(let entry):
            write(UInt8(2))
            write(entry)
        case .reset(let position):
            write(UInt8(3))
            write(position)
        }
    }
}

extension BinaryReader {
    package mutating func readLogRecord() throws(BinaryDecodingError) -> WALRecord {
        switch try read(UInt8.self) {
        case 1: return .hardState(try readHardState())
        case 2: return .entry(try readEntry())
        case 3: return .reset(try readLogPosition())
        default: throw .unexpected(at: offset - 1, expected: "a record kind from 1 to 3")
        }
    }
}
