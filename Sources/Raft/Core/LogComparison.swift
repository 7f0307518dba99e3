import Posix

/// Compares a follower's committed entries with the leader's by their content. Raft compares only terms and indexes, and
/// nodes that were reverted to a snapshot of their machines can give those to other entries.
///
/// The follower asks after each new connection and in each new term. Replication does not wait for the reply.
package struct LogComparison: Sendable {
    private static let retryInterval: Nanoseconds = .seconds(1)

    /// The end of the log when the comparison became necessary. Later entries came from the leader, and prove nothing.
    private var end: LogIndex = .zero
    private var term: Term = .zero
    /// Nil unless a comparison is pending.
    private var nextQuery: Instant?

    package init() {}

    /// Call this before the Raft core gets any message from the new connection.
    package mutating func recordConnection(_ raft: borrowing Raft) { schedule(raft, by: .zero) }

    /// Returns the query to send to the leader now. Call this at least once per second.
    package mutating func takeQuery(_ raft: inout Raft, at now: Instant) -> (LogComparisonMessage, leader: NodeID)? {
        if raft.term != term {
            term = raft.term
            // A checksum must not delay a failover, but a node that refuses entries may have to commit the new leader's.
            schedule(raft, by: raft.divergedThrough == nil ? now + Self.retryInterval : now)
        }
        if raft.following.hasDiverged, raft.divergedThrough == nil { schedule(raft, by: now + Self.retryInterval) }
        // A leader's log is the right one, as after `force-new-cluster`.
        if raft.role == .leader { (end, raft.divergedThrough) = (raft.last.index, nil) }
        guard let due = nextQuery, now >= due, let leader = raft.leader, leader != raft.id else { return nil }
        nextQuery = now + Self.retryInterval
        return (.query(term, raft.log.checksumRange(through: min(end, raft.commit))), leader)
    }

    private mutating func schedule(_ raft: borrowing Raft, by deadline: Instant) {
        if nextQuery == nil { end = raft.divergedThrough ?? raft.last.index }
        nextQuery = min(nextQuery ?? deadline, deadline)
    }

    /// Returns the reply to send, if the message is a query.
    package mutating func handle(_ message: LogComparisonMessage, from sender: NodeID, _ raft: inout Raft)
        -> LogComparisonMessage?
    {
        switch message {
        case .query(let term, let range):
            guard term == raft.term, raft.role == .leader else { return nil }
            guard range.last <= raft.last.index else {
                return .reply(term, LogRange(after: raft.commit, through: raft.commit), checksum: nil)
            }
            // Only a history that a majority follows in this term is a reason to count as diverged.
            guard range.last <= raft.commit, raft.log.term(at: raft.commit) == term else { return nil }
            var common: LogRange = raft.log.checksumRange(through: range.last)
            common.previous = max(common.previous, range.previous)
            return .reply(term, common, checksum: raft.log.checksum(of: common))
        case .reply(let term, let range, let checksum):
            guard term == raft.term, sender == raft.leader else { return nil }
            compare(range, with: checksum, &raft)
            return nil
        }
    }

    private mutating func compare(_ range: LogRange, with checksum: UInt32?, _ raft: inout Raft) {
        guard range.last <= min(end, raft.commit) else { return }
        guard let checksum else {
            // If the leader has only lost entries, this node may yet win an election and restore them.
            raft.following.hasDiverged = true
            return (end, nextQuery) = (range.last, .zero)
        }
        // After a compaction, the next query asks for less.
        guard range.previous >= raft.log.checksumRange(through: range.last).previous else { return }
        if checksum != raft.log.checksum(of: range) {
            (raft.divergedThrough, nextQuery) = (range.last, nil)
            // The others may have committed the leader's entries since they connected.
            for peer in raft.membership.allVoters { raft.conflicts[peer] = range.last }
        } else if range.last == min(end, raft.last.index) {
            if range.previous < range.last, range.last == raft.divergedThrough {
                (raft.divergedThrough, raft.conflicts) = (nil, [:])
            }
            nextQuery = nil
        }
    }
}
