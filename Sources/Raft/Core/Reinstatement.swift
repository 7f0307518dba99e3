import Posix

/// A leader that check-quorum has deposed continues its term if a majority answers before another term begins. That
/// needs no disk, and keeps the virtual addresses on their node.
///
/// Meanwhile it is an ordinary pre-candidate, which sends no heartbeats and grants votes, so it blocks no election.
/// Nobody else can lead its term, so its log is unchanged, and to the other nodes it has merely paused.
extension Raft {
    mutating func stepDownWithoutQuorum() {
        guard var leadership else { return }
        // Without a majority that can store votes, this term is the last one until the disks return.
        let shouldReturn =
            !hasWritableMajority || adaptsLease && leadership.handover == nil && leadership.mayBeReinstated
        becomeFollower(in: term, of: nil)
        guard shouldReturn, countsAsVoter, loneHold == nil, !leadership.leaseSurrendered else { return }
        leadership.handover = nil
        leadership.unconfirmedReads = []
        deposedLeadership = leadership
        startPreVote()
    }

    /// Counts a reply to a heartbeat or a pre-vote. Even a refusal shows that the link works in both directions, and
    /// that the voter knows no newer term.
    mutating func countReplyToDeposedLeader(from sender: NodeID) {
        campaign?.granted.insert(sender)
        guard let replied = campaign?.granted, membership.hasMajority(where: replied.contains) else { return }
        (campaign, leader) = (nil, id)
        leadership = deposedLeadership.take()
        leadership?.reinstate(at: now)
        recordLapse(at: now)
        renewLongLeaseIfDue()
    }
}
