import Posix

/// The first message on every connection that a node dials. It carries the node's start history and last log index, so
/// that the peer can detect a rolled-back data directory. It is sent as a peer message.
package struct NodeStartHistoryMessage: Equatable, Sendable {
    package var history: NodeStartHistory
    /// The index of the last entry in the sender's log.
    package var last: LogIndex
    package var timing: LeaseTiming
    /// Nil on the bulk lane, and from versions before 0.4.0, which are refused for that.
    package var summary: LogSummary?
    /// It is sent only after a summary.
    package var logEnd: LogSummary?
    /// The term of the last entry. It is sent only after the summaries, and not by 0.4.0.
    package var lastTerm: Term?
    /// Whether the sender can read a request for a step of the long lease. It is sent only after that term.
    package var acceptsLeaseSteps: Bool = false

    /// The first byte of the message, which distinguishes it from the application's messages between nodes.
    private static let kind: UInt8 = 0xC5
    private static let version: UInt8 = 1

    package init(history: NodeStartHistory, last: LogIndex, timing: LeaseTiming) {
        self.history = history
        self.timing = timing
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
        writer.write(timing)
        for case let summary? in [summary, logEnd] {
            writer.write(summary.range)
            writer.write(summary.checksum)
        }
        if let lastTerm {
            writer.write(lastTerm)
            writer.write(acceptsLeaseSteps)
        }
        return writer.bytes
    }

    /// Decodes the message. Returns nil if `bytes` is another kind of peer message, or lacks the timing.
    package init?(_ bytes: [UInt8]) throws(BinaryDecodingError) {
        guard bytes.first == Self.kind, bytes.dropFirst().first == Self.version else { return nil }
        var reader = BinaryReader(bytes, in: 2..<bytes.count)
        last = try reader.readLogIndex()
        let count = try reader.read(UInt64.self)
        let markCount = Int(try reader.read(UInt32.self))
        guard markCount <= NodeStartHistory.maxMarks, UInt64(markCount) <= count else {
            throw .unexpected(at: reader.offset - 4, expected: "at most \(NodeStartHistory.maxMarks) marks")
        }
        var marks: [UInt64] = []
        for _ in 0..<markCount { marks.append(try reader.read(UInt64.self)) }
        guard reader.remaining > 0 else { return nil }
        timing = try LeaseTiming(from: &reader)
        summary = try Self.readSummary(from: &reader)
        logEnd = try Self.readSummary(from: &reader)
        if reader.remaining > 0 {
            lastTerm = try reader.readTerm()
            acceptsLeaseSteps = try reader.readBool("accepts steps of the lease")
        }
        // Ignore trailing bytes, because a later version may add fields.
        history = NodeStartHistory(marks: marks, count: count)
    }

    private static func readSummary(from reader: inout BinaryReader) throws(BinaryDecodingError) -> LogSummary? {
        guard reader.remaining > 0 else { return nil }
        return LogSummary(try reader.readLogRange(), checksum: try reader.read(UInt32.self))
    }
}
