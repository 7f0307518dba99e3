/// Indicates a write-ahead log record that is inconsistent with the records before it.
package struct WALReplayError: Error {
    package let expected: String
}

/// Reconstructs the hard state and the Raft log by replaying write-ahead log records, starting with the oldest retained
/// one.
package struct WALReplay {
    package private(set) var hardState = HardState()
    /// The position of the snapshot that last replaced the whole log, and that `entries` follow. It is `zero` if the
    /// replayed records include no such reset.
    package private(set) var base = LogPosition.zero
    package private(set) var entries: [LogEntry] = []

    package init() {}

    package mutating func add(_ record: WALRecord) throws(WALReplayError) {
        switch record {
        case .hardState(let state):
            guard state.term >= hardState.term else {
                throw WALReplayError(expected: "a term of at least \(hardState.term), not \(state.term)")
            }
            hardState = state
        case .reset(let position):
            base = position
            entries = []
        case .entry(let entry):
            try add(entry)
        }
    }

    private mutating func add(_ entry: LogEntry) throws(WALReplayError) {
        if let first = entries.first, let last = entries.last {
            guard entry.index <= last.index.next else {
                throw WALReplayError(expected: "entry \(last.index.next), not \(entry.index)")
            }
            let kept = entry.index > first.index ? Int(entry.index.number - first.index.number) : 0
            entries.removeLast(entries.count - kept)
        } else if base.index > .zero, entry.index != base.index.next {
            throw WALReplayError(expected: "entry \(base.index.next), not \(entry.index)")
        }
        entries.append(entry)
    }

    /// The result of matching the replayed log against the snapshot on disk.
    package enum LogTail: Sendable {
        case entries([LogEntry])
        /// The log predates the installed snapshot. None of its entries are valid, and it must be reset.
        case reset
        /// The entries between the snapshot, or the start of the log, and this index are missing.
        case missing(before: LogIndex)
    }

    package func tail(after snapshot: RaftSnapshot?) -> LogTail {
        let end = snapshot.map { LogPosition(term: $0.term, index: $0.index) } ?? .zero
        let start = entries.first?.index.previous ?? base.index
        if start > end.index || (start == end.index && base != end) { return .missing(before: start.next) }
        if start == end.index { return .entries(entries) }
        guard let position = entries.firstIndex(where: { $0.index == end.index }), entries[position].term == end.term
        else {
            return .reset
        }
        return .entries(Array(entries[(position + 1)...]))
    }
}
