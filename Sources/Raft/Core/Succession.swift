import Posix

/// The order in which voters become leader. Safety does not depend on it. It avoids split votes, and keeps leadership
/// away from nodes that are due for maintenance.
extension Raft {
    /// Sets the nodes that should become leader only if no other voter can.
    package mutating func deprioritize(_ nodes: Set<NodeID>) { deprioritized = nodes }

    /// Returns the time at which this node campaigns unless it hears from a leader again.
    ///
    /// If the last leader is known, each candidate picks a random time within its own slot, and slots are separated by
    /// gaps of the same length. All followers receive the same last heartbeat, so identical ranges would occasionally
    /// split the vote, which costs a whole timeout. If no leader is known, the full range is used, as in the Raft paper
    /// (section 5.2).
    mutating func randomElectionDeadline() -> Instant {
        let range = timing.maxElectionTimeout - timing.minElectionTimeout
        let start = max(activePromise?.until ?? now, awaitedSuccessor?.until ?? now)
        let earliest = start + timing.minElectionTimeout + extraElectionDelay(after: contact.leader)
        guard let leader = contact.leader, let order = candidateOrder(after: leader) else {
            return earliest + Nanoseconds(random.next() % (range.count + 1))
        }
        let slot = range.count / (2 * order.candidates - 1)
        return earliest + Nanoseconds(2 * order.rank * slot + random.next() % (slot + 1))
    }

    /// Returns when a campaign that starts now gives up. It repeats its requests meanwhile, so a new one would gain
    /// nothing, and would discard the replies that are on their way.
    mutating func campaignDeadline() -> Instant {
        // On a slow disk, a vote can wait for another write before its own.
        let timeout: Nanoseconds = timing.longLeaseDuration * (campaignsWithoutLeader > 1 ? 2 : 1)
        return max(randomElectionDeadline(), adaptsLease ? now + timeout : now)
    }

    /// A refusal may mean a split vote, which only a new term resolves. The wait for slower voters doubles with each
    /// failed campaign. A promise does not add to it, because this node has already decided to campaign.
    mutating func shortenCampaignAfterRefusal() {
        let timeout = randomElectionDeadline() - (activePromise?.until ?? now)
        let factor: UInt64 = 1 << min(campaignsWithoutLeader - 1, 8)
        electionDeadline = min(electionDeadline, now + timeout * factor)
    }

    /// Postpones this node's pre-vote if it has crossed that of a better candidate. With round trips that exceed the
    /// slots, both would otherwise win and split the vote. A rival gets one chance, because it may be unable to receive.
    mutating func yieldIfOutranked(by rival: NodeID, _ request: VoteRequest) {
        let isLastHolder = rival == contact.leader && contact.term == term && term > releasedThrough && !contact.isGone
        guard adaptsLease, campaign?.kind == .preVote, isLastHolder || request.last > log.last || comesBefore(rival),
            following.yieldedTo.insert(rival).inserted
        else { return }
        campaign = nil
        electionDeadline = now + timing.minElectionTimeout
    }

    /// Returns how long this node lets other voters campaign first once `leader` is known to be gone, or nil if this
    /// node cannot succeed it.
    func stagger(after leader: NodeID) -> Nanoseconds? {
        candidateOrder(after: leader).map { timing.campaignStagger * $0.rank + extraElectionDelay(after: leader) }
    }

    /// The default target of a leadership transfer: the voter with the highest match index, preferring those that are
    /// not deprioritized, and then those that are not slow.
    var mostUpToDateVoter: NodeID? { mostUpToDateVoter(among: peerStatuses) }

    func mostUpToDateVoter(among peers: [PeerReplicationStatus]) -> NodeID? {
        let others = peers.filter { membership.voters.contains($0.id) }
        let preferred = others.filter { !deprioritized.contains($0.id) }
        return (preferred.isEmpty ? others : preferred).bestSuccessor
    }

    func isSlowerThanMajority(_ peer: ReplicationProgress) -> Bool {
        acknowledgedByMajority.sentAt - peer.acknowledged.sentAt > timing.leaseDuration
    }

    /// Returns this node's rank among the voters that may succeed `leader`, and the number of those voters.
    /// Deprioritized voters rank last.
    private func candidateOrder(after leader: NodeID) -> (rank: UInt64, candidates: UInt64)? {
        let voters = membership.allVoters
        guard id != leader, voters.contains(id) else { return nil }
        return (
            UInt64(voters.count { $0 != leader && comesBefore($0) }), UInt64(voters.count { $0 != leader })
        )
    }

    private func comesBefore(_ node: NodeID) -> Bool {
        deprioritized.contains(node) == deprioritized.contains(id) ? node < id : deprioritized.contains(id)
    }

    /// Returns the extra time that a deprioritized node waits, so that every other voter can campaign first. It is zero
    /// if all other voters are deprioritized too.
    private func extraElectionDelay(after leader: NodeID?) -> Nanoseconds {
        guard deprioritized.contains(id) else { return .zero }
        let hasPreferredVoter = membership.allVoters.contains {
            $0 != id && $0 != leader && !deprioritized.contains($0)
        }
        return hasPreferredVoter ? timing.maxElectionTimeout : .zero
    }
}
