import Posix

/// A follower's progress in comparing its log with the leader's.
struct LogComparison: Hashable, Sendable {
    fileprivate static let retryInterval: Nanoseconds = .seconds(1)

    /// The end of the log when the comparison became necessary. Later entries came from the leader, and prove nothing.
    fileprivate var end: LogIndex = .zero
    fileprivate var term: Term = .zero
    /// Nil unless a comparison is pending.
    fileprivate var nextQuery: Instant?
}

/// Compares a follower's committed entries with the leader's by their content. Raft compares only terms and indexes, and
/// nodes that were reverted to a snapshot of their machines can give those to other entries.
///
/// The follower asks after each new connection and in each new term. Replication does not wait for the reply.
extension Raft {
    package var divergedThrough: LogIndex? { standing.record.divergedThrough }

    mutating func scheduleComparison(by deadline: Instant) {
        if standing.comparison.nextQuery == nil { standing.comparison.end = divergedThrough ?? last.index }
        standing.comparison.nextQuery = min(standing.comparison.nextQuery ?? deadline, deadline)
    }

    mutating func takeComparisonQuery(at now: Instant) -> (LogComparisonMessage, leader: NodeID)? {
        let retryAt: Instant = now + LogComparison.retryInterval
        if term != standing.comparison.term {
            standing.comparison.term = term
            // A checksum must not delay a failover, but a node that refuses entries may have to commit the new leader's.
            scheduleComparison(by: divergedThrough == nil ? retryAt : now)
        }
        if following.hasDiverged, divergedThrough == nil { scheduleComparison(by: retryAt) }
        // A leader's log is the right one, as after `force-new-cluster`.
        if role == .leader { (standing.comparison.end, standing.record.divergedThrough) = (last.index, nil) }
        guard let due = standing.comparison.nextQuery, now >= due, let leader, leader != id else { return nil }
        standing.comparison.nextQuery = retryAt
        return (.query(term, log.checksumRange(through: min(standing.comparison.end, commit))), leader)
    }

    /// Returns the reply to send, if the message is a query.
    package mutating func handle(_ message: LogComparisonMessage, from sender: NodeID) -> LogComparisonMessage? {
        switch message {
        case .query(let term, let range):
            guard term == self.term, role == .leader else { return nil }
            guard range.last <= last.index else {
                return .reply(term, LogRange(after: commit, through: commit), checksum: nil)
            }
            // Only a history that a majority follows in this term is a reason to count as diverged.
            guard range.last <= commit, log.term(at: commit) == term else { return nil }
            var common: LogRange = log.checksumRange(through: range.last)
            common.previous = max(common.previous, range.previous)
            return .reply(term, common, checksum: log.checksum(of: common))
        case .reply(let term, let range, let checksum):
            if term == self.term, sender == leader { compare(range, with: checksum) }
            return nil
        }
    }

    private mutating func compare(_ range: LogRange, with checksum: UInt32?) {
        let end: LogIndex = standing.comparison.end
        guard range.last <= min(end, commit) else { return }
        guard let checksum else {
            // If the leader has only lost entries, this node may yet win an election and restore them.
            following.hasDiverged = true
            return (standing.comparison.end, standing.comparison.nextQuery) = (range.last, .zero)
        }
        // After a compaction, the next query asks for less.
        guard range.previous >= log.checksumRange(through: range.last).previous else { return }
        if checksum != log.checksum(of: range) {
            (standing.record.divergedThrough, standing.comparison.nextQuery) = (range.last, nil)
            // The others may have committed the leader's entries since they connected.
            for peer in membership.allVoters { standing.conflicts[peer] = range.last }
        } else if range.last == min(end, last.index) {
            if range.previous < range.last, range.last == divergedThrough {
                (standing.record.divergedThrough, standing.conflicts) = (nil, [:])
            }
            standing.comparison.nextQuery = nil
        }
    }
}
