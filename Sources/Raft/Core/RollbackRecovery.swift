import Posix

/// Decides when the only intact voter accepts the rolled-back ones again, as after a revert of all machines to
/// snapshots of different ages. Refusing them protects nothing then: no quorum can form, and no voter has an entry that
/// this one lacks. They do not campaign, so this node wins the election and brings them up to date.
package struct RollbackRecovery: Sendable {
    private struct Refusal: Sendable {
        var at: Instant
        /// The first verdict may reach the peer too late to stop an election. Only its next log shows that.
        var isRepeated: Bool
    }

    /// A refused node dials again every second. One that has stopped may return with other data.
    private static let maxRefusalAge: Nanoseconds = .seconds(3)

    /// The last refusal of each peer whose entries this node has.
    private var refusals: [NodeID: Refusal] = [:]

    package init() {}

    /// Whether this node is a learner, and a refused peer has all that the current leader has committed. The learner's
    /// verdict would otherwise keep the peer from campaigning after the voters have restored it.
    package static func learnerMayAccept(_ logEnd: LogSummary, _ raft: borrowing Raft) -> Bool {
        guard !raft.membership.allVoters.contains(raft.id), raft.leader != nil else { return false }
        guard raft.log.term(at: raft.commit) == raft.term, logEnd.range.last >= raft.commit else { return false }
        return raft.hasEntries(of: logEnd)
    }

    /// Records that `peer` was refused as rolled back, and returns the voters to accept again.
    package mutating func recordRefusal(
        of peer: NodeID, logEnd: LogSummary, _ raft: inout Raft, at now: Instant
    ) -> [NodeID] {
        refusals = refusals.filter { now - $0.value.at < Self.maxRefusalAge }
        refusals[peer] = raft.hasEntries(of: logEnd) ? Refusal(at: now, isRepeated: refusals[peer] != nil) : nil
        let others: [NodeID] = raft.membership.allVoters.filter { $0 != raft.id }
        guard raft.mayCampaign, raft.role != .leader, others.contains(peer) else { return [] }
        guard others.allSatisfy({ refusals[$0]?.isRepeated == true }) else { return [] }
        refusals = [:]
        // The former term counts on acknowledgements of entries that the voters have lost, so it must not continue.
        raft.deposedLeadership = nil
        return others
    }
}
