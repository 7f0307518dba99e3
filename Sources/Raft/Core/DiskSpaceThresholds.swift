/// The free-space thresholds for the log on a nearly full disk. They reserve space for votes and a new leader's first
/// entries. Identical machines fill up at the same time, so without that reserve no leader could be elected.
enum DiskSpaceThresholds {
    /// A leader accepts a proposal only if this many bytes remain free afterwards.
    static let minForProposals = 2 << 20
    /// Below this many free bytes the disk is reported as full, although small commands may still fit.
    static let reportedAsFull = minForProposals + (256 << 10)
    /// A follower accepts commands from the leader only if this many bytes remain free afterwards.
    static let minForAppends = 1 << 20
}

extension Raft {
    /// Returns whether this node can write `entries` and still has disk space for votes afterwards.
    func hasDiskSpace(for entries: ArraySlice<LogEntry>) -> Bool {
        guard freeLogBytes < .max, entries.contains(where: \.isCommand) else { return true }
        return entries.reduce(DiskSpaceThresholds.minForAppends) { $0 + $1.size } <= freeLogBytes
    }

    mutating func chargeDiskSpace(_ entries: ArraySlice<LogEntry>) {
        if freeLogBytes < .max { freeLogBytes -= entries.reduce(0) { $0 + $1.size } }
    }
}

extension LogEntry {
    fileprivate var isCommand: Bool {
        if case .command = payload { true } else { false }
    }
}

extension RaftDiskWrite {
    var bytes: Int { entries.reduce(0) { $0 + $1.size } }
}
