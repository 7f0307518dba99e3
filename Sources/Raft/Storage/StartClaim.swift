import Posix

/// What a node says first on each connection that it dialled: from which starts and up to where its data goes on. It travels
/// as a note, which programs that do not know it leave unread.
package struct StartClaim: Equatable, Sendable {
    package var history: StartHistory
    /// The last entry of its log.
    package var last: LogIndex

    /// No other note begins so.
    private static let kind: UInt8 = 0xC5
    private static let version: UInt8 = 1

    package init(history: StartHistory, last: LogIndex) {
        self.history = history
        self.last = last
    }

    package func encoded() -> [UInt8] {
        var writer = BinaryWriter()
        writer.write(Self.kind)
        writer.write(Self.version)
        writer.write(last)
        writer.write(history.count)
        writer.write(UInt32(history.marks.count))
        for mark in history.marks { writer.write(mark) }
        return writer.bytes
    }

    /// Nil for any other note.
    package init?(_ note: [UInt8]) throws(DecodingFault) {
        guard note.first == Self.kind, note.dropFirst().first == Self.version else { return nil }
        var reader = BinaryReader(note, in: 2..<note.count)
        last = try reader.readLogIndex()
        let count = try reader.read(UInt64.self)
        let kept = Int(try reader.read(UInt32.self))
        guard kept <= StartHistory.limit, UInt64(kept) <= count else {
            throw .unexpected(at: reader.offset - 4, expected: "at most \(StartHistory.limit) marks")
        }
        var marks: [UInt64] = []
        for _ in 0..<kept { marks.append(try reader.read(UInt64.self)) }
        // A later version may say more.
        history = StartHistory(marks: marks, count: count)
    }
}
