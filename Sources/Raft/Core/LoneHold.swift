import Posix

/// The state of a voter that holds virtual addresses without a quorum.
struct LoneHoldState: Hashable, Sendable {
    /// An unbroken series of pre-vote requests from one candidate.
    struct RequestSeries: Hashable, Sendable {
        var first: Instant
        var last: Instant
    }

    var requests: [NodeID: RequestSeries] = [:]
}

/// A new leader waits for earlier leader leases, but knows nothing of a lone holder's local lease. So a lone holder
/// helps no other node to a lease until it has released its addresses. It tries to win the election itself instead,
/// because it can then keep them. To the other nodes, all of this looks like lost messages or a refused pre-vote.
extension Raft {
    /// Reports whether the host application may be holding virtual addresses without a quorum.
    package mutating func setHoldsAlone(_ holdsAlone: Bool, at now: Instant) {
        guard holdsAlone != (loneHold != nil) else { return }
        advanceClock(to: now)
        loneHold = holdsAlone ? LoneHoldState() : nil
        // The loans and connections of the old term no longer say who has held which address.
        deposedLeadership = nil
        sendPendingVote()
    }

    /// Whether a granted vote waits only for the host application to release what it holds alone.
    var isVoteWithheld: Bool {
        loneHold != nil && following.pendingVote != nil && writes.durableHardState == hardState
    }

    /// Whether a leader's messages can be ignored, because it cannot obtain a lease without this node and must soon step
    /// down. They may be old messages that a repaired connection delivers.
    var ignoresLeader: Bool { loneHold != nil && !membership.hasMajority { $0 != id } }

    /// Returns whether to refuse a pre-vote in favour of this node's own campaign. The refusals end after some time,
    /// because the candidate may reach voters that this node does not, or be a lone holder too.
    mutating func contests(_ request: VoteRequest, from sender: NodeID) -> Bool {
        guard let loneHold, log.last >= request.last, membership.isVoter(sender) else { return false }
        let current = loneHold.requests[sender].flatMap { now - $0.last < timing.maxElectionTimeout * 3 ? $0 : nil }
        let first = current?.first ?? now
        self.loneHold?.requests[sender] = LoneHoldState.RequestSeries(first: first, last: now)
        return now - first < timing.maxElectionTimeout * 10
    }

    /// Repeats a lone holder's request soon if a voter refused because it has just started. The holder then wins before
    /// the first election timeout of the returning voters, which could elect one of themselves.
    mutating func retrySoonIfVoterIsStarting(_ reply: VoteReply) {
        guard loneHold != nil, !reply.granted, reply.contact.uptime < timing.minElectionTimeout,
            let retryAt = campaign?.retryAt
        else { return }
        let soon = now + timing.campaignStagger / 2
        campaign?.retryAt = min(retryAt, soon)
    }
}
