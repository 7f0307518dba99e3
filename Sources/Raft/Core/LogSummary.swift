/// A checksum of a node's newest committed entries, which it sends first on each control connection.
package struct LogSummary: Equatable, Sendable {
    package var range: LogRange
    package var checksum: UInt32

    package init(_ range: LogRange, checksum: UInt32) { (self.range, self.checksum) = (range, checksum) }
}

/// Nodes with different histories must not elect each other, or the winner would append its entries to the other's log.
/// Only the node that has committed more can tell, which suffices because it also ignores the other's votes.
extension Raft {
    package var logSummary: LogSummary {
        let range: LogRange = log.checksumRange(through: commit)
        return LogSummary(range, checksum: log.checksum(of: range))
    }

    package mutating func compare(_ summary: LogSummary, of peer: NodeID) {
        let range: LogRange = summary.range
        let isComparable: Bool =
            range.last <= commit && range.previous >= log.checksumRange(through: range.last).previous
        conflicts[peer] = isComparable && log.checksum(of: range) != summary.checksum ? range.last : nil
    }

    /// A conflict ends with the compaction of its entries, because a snapshot replaces a log instead of extending it.
    func isVoteAcrossConflict(_ message: RaftMessage, from sender: NodeID) -> Bool {
        guard let index = conflicts[sender], index > log.base.index else { return false }
        switch message {
        case .preVoteRequest, .preVoteReply, .voteRequest, .voteReply: return true
        case .heartbeat, .heartbeatReply, .appendRequest, .appendReply, .snapshotChunk, .snapshotReply, .newerTerm,
            .leaseReleased, .timeoutNow, .longLeaseRequest, .longLeaseGrant, .proposal, .proposalRefused, .readRequest,
            .readReply:
            return false
        }
    }
}
