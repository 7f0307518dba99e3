/// The free-space thresholds for the log on a nearly full disk. They reserve space for votes and a new leader's first
/// entries. Identical machines fill up at the same time, so without that reserve no leader could be elected.
enum DiskSpaceThresholds {
    /// A leader accepts a proposal only if this many bytes remain free afterwards.
    static let command = 2 << 20
    /// Below this many free bytes the disk is reported as full, although small commands may still fit.
    static let full = command + (256 << 10)
    /// A follower accepts commands from the leader only if this many bytes remain free afterwards.
    static let entries = 1 << 20
}

extension Raft {
    /// Returns whether this node can write `entries` and still has disk space for votes afterwards.
    func hasRoom(for entries: ArraySlice<LogEntry>) -> Bool {
        guard room < .max, entries.contains(where: \.isCommand) else { return true }
        return entries.reduce(DiskSpaceThresholds.entries) { $0 + $1.weight } <= room
    }

    mutating func use(_ entries: ArraySlice<LogEntry>) {
        if room < .max { room -= entries.reduce(0) { $0 + $1.weight } }
    }
}

extension LogEntry {
    fileprivate var isCommand: Bool {
        if case .command = payload { true } else { false }
    }
}

extension WriteTicket {
    var bytes: Int { entries.reduce(0) { $0 + $1.weight } }
}
