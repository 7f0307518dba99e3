import Posix

/// The entries after `previous`, up to and including `last`.
package struct LogRange: Equatable, Sendable {
    package var previous: LogIndex
    package var last: LogIndex

    package init(after previous: LogIndex, through last: LogIndex) { (self.previous, self.last) = (previous, last) }
}

extension RaftLog {
    /// This keeps a checksum to about a millisecond on the consensus thread.
    private static let maxChecksumBytes: Int = 256 << 10

    /// Returns the entries that a checksum through `index` covers. There are none if that entry has been compacted.
    func checksumRange(through index: LogIndex) -> LogRange {
        var (previous, bytes): (LogIndex, Int) = (index, 0)
        while bytes < Self.maxChecksumBytes, let entry = entry(at: previous) {
            bytes += entry.size
            previous = previous.previous
        }
        return LogRange(after: previous, through: index)
    }

    func checksum(of range: LogRange) -> UInt32 {
        var writer: BinaryWriter = BinaryWriter()
        for entry in entries(range.previous.next, through: range.last) { writer.write(entry) }
        return Checksum.of(writer.bytes)
    }
}
