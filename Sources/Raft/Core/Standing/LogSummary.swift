/// A checksum of some of a node's entries. Each control connection starts with those of its newest committed ones, and
/// of the end of its log.
package struct LogSummary: Equatable, Sendable {
    package var range: LogRange
    package var checksum: UInt32

    static let empty: LogSummary = LogSummary(LogRange(after: .zero, through: .zero), checksum: Checksum.of([]))

    package init(_ range: LogRange, checksum: UInt32) { (self.range, self.checksum) = (range, checksum) }
}

/// Nodes with different histories must not elect each other, or the winner would append its entries to the other's log.
/// Only the node that has committed more can tell, which suffices because it also ignores the other's votes.
extension Raft {
    var logSummary: LogSummary {
        let range: LogRange = log.checksumRange(through: commit)
        return LogSummary(range, checksum: log.checksum(of: range))
    }

    /// The range is short, so that a node that has compacted more of its log can still compare it.
    var logEndSummary: LogSummary {
        var range: LogRange = log.checksumRange(through: last.index)
        range.previous = max(range.previous, LogIndex(max(last.index.number, 8) - 8))
        return LogSummary(range, checksum: log.checksum(of: range))
    }

    mutating func compare(_ summary: LogSummary, of peer: NodeID) {
        let range: LogRange = summary.range
        let isComparable: Bool = range.last <= commit && canChecksum(range)
        standing.conflicts[peer] = isComparable && log.checksum(of: range) != summary.checksum ? range.last : nil
    }

    /// Returns false unless this log provably has the summarized entries, as it does not after compacting them.
    func hasEntries(of summary: LogSummary) -> Bool {
        let range: LogRange = summary.range
        return range.previous < range.last && canChecksum(range) && log.checksum(of: range) == summary.checksum
    }

    private func canChecksum(_ range: LogRange) -> Bool {
        range.last <= last.index && range.previous >= log.checksumRange(through: range.last).previous
    }

    /// A conflict ends with the compaction of its entries, because a snapshot replaces a log instead of extending it.
    func isVoteAcrossConflict(_ message: RaftMessage, from sender: NodeID) -> Bool {
        guard let index = standing.conflicts[sender], index > log.base.index else { return false }
        switch message {
        case .preVoteRequest, .preVoteReply, .voteRequest, .voteReply: return true
        case .heartbeat, .heartbeatReply, .appendRequest, .appendReply, .snapshotChunk, .snapshotReply, .newerTerm,
            .leaseReleased, .timeoutNow, .longLeaseRequest, .longLeaseGrant, .proposal, .proposalRefused, .readRequest,
            .readReply:
            return false
        }
    }
}
