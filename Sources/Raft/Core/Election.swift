import Posix

/// The state of one pre-vote or vote round in which this node tries to become leader.
struct ElectionCampaign: Hashable, Sendable {
    enum Kind: Hashable, Sendable {
        case preVote
        case vote
    }

    var kind: Kind
    /// A random ID that distinguishes replies to this campaign from replies to earlier ones.
    var attempt: UInt64
    var startedAt: Instant
    /// The voters that have granted their vote. The local node is included once its own vote is durable.
    var granted: Set<NodeID> = []
    /// The time at which the vote request is resent to voters that have not granted their vote.
    var retryAt: Instant
    /// Until this time, a transfer's target keeps asking the voters that have granted their vote while its own is not
    /// durable. Each request restarts their election timeouts, so a slow disk does not let one of them win instead.
    var asksAllVotersUntil: Instant = .zero
    var earlierLeases: EarlierLeases = EarlierLeases()
    /// The newest term in which one of this candidate's supporters was leader or heard from one. Nil if one of them
    /// restarted so recently that it may have forgotten a leader whose loans of virtual addresses are still valid.
    var newestLeaderTerm: Term? = .zero
    /// Whether the candidate or a supporter has neither led nor heard a leader since it started.
    var hasNewlyStartedVoter: Bool = false
}

/// Leader election (Raft paper section 5.2) with pre-vote (Raft thesis section 9.6).
extension Raft {
    /// A removed voter counts until it knows that its removal is committed, because the others may need its log to commit
    /// that entry (Raft thesis section 4.2.2).
    var countsAsVoter: Bool { log.includesVoter(id: id, since: commit) }

    var mayCampaign: Bool { countsAsVoter && !standing.isRolledBack }

    /// A deposed leader asks for pre-votes even if it was rolled back, because continuing its term elects nobody.
    var runsElections: Bool { mayCampaign || deposedLeadership != nil }

    mutating func tickElection() {
        if now >= electionDeadline {
            leader = nil
            if deposedLeadership != nil || storage == .sound && writes.durableHardState == hardState {
                // The first campaign must not wait for this write.
                if campaign != nil { clearExpiredPromise() }
                startPreVote()
            } else {
                // Campaigning with a disk that cannot store a vote in time would only drive up the term.
                electionDeadline = randomElectionDeadline()
            }
        } else if let campaign, now >= campaign.retryAt {
            requestVotes()
        }
    }

    /// Adopts `term`, which is the current term or a newer one, and ends any leadership or campaign.
    mutating func becomeFollower(in term: Term, of leader: NodeID?) {
        let deposed: LeaderState? = term > self.term ? leadership : nil
        let formerTerm: Term = self.term
        if leadership != nil || campaign != nil {
            // A deposed leader drops the virtual addresses that it had borrowed, because the next leader assumes that
            // they are free (see `LeaderState.formerLeader`).
            if leadership != nil { borrowed = nil }
            recordPeerCommits()
            leadership.map { failUnconfirmedReads($0, leader: leader) }
            leadership = nil
            campaign = nil
            electionDeadline = randomElectionDeadline()
        }
        if term > self.term {
            hardState = HardState(term: term, vote: nil, promisedTerm: activePromise?.term ?? .zero)
            following = FollowerState(matched: commit)
            deposedLeadership = nil
        }
        if let deposed { surrenderLease(of: deposed, in: formerTerm) }
        self.leader = leader
    }

    mutating func startPreVote() {
        campaign = ElectionCampaign(kind: .preVote, attempt: random.next(), startedAt: now, granted: [id], retryAt: now)
        campaign?.hasNewlyStartedVoter = newestLeaderTerm == .zero
        electionDeadline = campaignDeadline()
        requestVotes()
        countVotes()
    }

    /// A majority that was reverted to older data must not reuse a term, or an absent voter could not tell the new
    /// entries from those that it has committed.
    private var nextCampaignTerm: Term {
        let isColdStart: Bool = newestLeaderTerm == .zero && campaignsWithoutLeader == 0 && log.last.term > .zero
        guard isColdStart, membership.allVoters.count > 2 else { return term.next }
        return Term(term.next.number + UInt64(settings.skippedTerms))
    }

    mutating func startCampaign() {
        becomeFollower(in: nextCampaignTerm, of: nil)
        hardState.vote = id
        campaign = ElectionCampaign(kind: .vote, attempt: random.next(), startedAt: now, retryAt: now)
        campaignsWithoutLeader += 1
        electionDeadline = campaignDeadline()
        requestVotes()
    }

    private mutating func requestVotes() {
        guard var campaign else { return }
        // If the leader's process is known to be dead, retry the vote request quickly. The other voters learn of the
        // death at about the same time and then stop refusing, which saves an election timeout.
        let isUrgent = contact.isGone && now - contact.at < timing.maxElectionTimeout
        campaign.retryAt = now + (isUrgent ? timing.campaignStagger / 2 : timing.heartbeatInterval)
        self.campaign = campaign
        let request = VoteRequest(
            term: term, attempt: campaign.attempt, last: log.last, releasedThrough: releasedThrough)
        let asksAll: Bool = now < campaign.asksAllVotersUntil && storage == .sound && !campaign.granted.contains(id)
        for voter in membership.allVoters where voter != id && (asksAll || !campaign.granted.contains(voter)) {
            switch campaign.kind {
            case .preVote: send(.preVoteRequest(request), to: voter)
            case .vote: send(.voteRequest(request), to: voter)
            }
        }
    }

    /// Replies to a pre-vote without changing the term or a follower's election deadline (hashicorp/raft#609).
    mutating func handlePreVoteRequest(_ request: VoteRequest, from sender: NodeID) {
        recordLogEnd(request.last, of: sender)
        // The candidate yields to this request, which arrives before the reply.
        if deposedLeadership != nil { requestVotes() }
        let granted =
            request.term >= term && request.last >= log.last && !mayHaveLiveLeader(given: request)
            && standing.mayVote(for: sender) && !awaitsSuccessor(otherThan: sender) && storage == .sound
        let isContested = contests(request, from: sender)
        let reply = VoteReply(
            term: term, attempt: request.attempt, granted: granted && !isContested, contact: contactAge)
        send(.preVoteReply(reply), to: sender)
        if reply.granted, deposedLeadership == nil { yieldIfOutranked(by: sender, request) }
    }

    mutating func handleVoteRequest(_ request: VoteRequest, from sender: NodeID) {
        guard request.term >= term, !mayHaveLiveLeader(given: request), standing.mayVote(for: sender),
            storage != .failed
        else {
            return rejectVote(request, from: sender)
        }
        if request.term > term { becomeFollower(in: request.term, of: nil) }
        let mayVote = leader == nil && (hardState.vote == nil || hardState.vote == sender)
        guard mayVote, request.last >= log.last else { return rejectVote(request, from: sender) }
        hardState.vote = sender
        electionDeadline = randomElectionDeadline()
        following.pendingVote = PendingVoteReply(candidate: sender, attempt: request.attempt)
        sendPendingVote()
    }

    private mutating func rejectVote(_ request: VoteRequest, from sender: NodeID) {
        let reply = VoteReply(term: term, attempt: request.attempt, granted: false, contact: contactAge)
        send(.voteReply(reply), to: sender)
    }

    /// Sends the reply for a granted vote once the vote is durable.
    mutating func sendPendingVote() {
        guard loneHold == nil else { return }
        guard let pending = following.pendingVote, writes.durableHardState == hardState else { return }
        following.pendingVote = nil
        let reply = VoteReply(term: term, attempt: pending.attempt, granted: true, contact: contactAge)
        send(.voteReply(reply), to: pending.candidate)
    }

    mutating func handleVoteReply(_ reply: VoteReply, kind: ElectionCampaign.Kind, from sender: NodeID) {
        retrySoonIfVoterIsStarting(reply)
        detectNeedlessElection(reply, from: sender)
        guard campaign?.kind == kind, campaign?.attempt == reply.attempt else { return }
        if deposedLeadership != nil {
            countReplyToDeposedLeader(from: sender)
        } else if reply.granted {
            countGrant(of: sender, contact: reply.contact)
        } else if kind == .vote {
            shortenCampaignAfterRefusal()
        }
    }

    /// Counts the candidate's vote for itself once that vote is durable, as for any other voter.
    mutating func countLocalVote() {
        guard campaign?.kind == .vote, campaign?.granted.contains(id) == false else { return }
        guard writes.durableHardState == hardState else { return }
        countGrant(of: id, contact: contactAge)
    }

    private mutating func countGrant(of voter: NodeID, contact: LeaderContactAge) {
        guard var campaign else { return }
        campaign.granted.insert(voter)
        if contact.newestLeaderTerm == .zero { campaign.hasNewlyStartedVoter = true }
        campaign.earlierLeases.shortEnd = max(campaign.earlierLeases.shortEnd, leaseEnd(after: contact) ?? .zero)
        if contact.promisedTerm > releasedThrough {
            let promise = LongLeasePromise(term: contact.promisedTerm, until: now + contact.promiseRemaining)
            campaign.earlierLeases.promise = promise.covering(campaign.earlierLeases.promise)
        }
        let knowsRecentLeaders = contact.uptime >= timing.leaseWaitTime * 2
        campaign.newestLeaderTerm =
            knowsRecentLeaders ? campaign.newestLeaderTerm.map { max($0, contact.newestLeaderTerm) } : nil
        self.campaign = campaign
        countVotes()
    }

    private mutating func countVotes() {
        guard let campaign, membership.hasMajority(where: campaign.granted.contains) else { return }
        switch campaign.kind {
        case .preVote:
            guard storage == .sound, mayCampaign, !defersCampaign(after: campaign) else { return self.campaign = nil }
            startCampaign()
        case .vote:
            // Unless its own vote is durable, this node could crash and win the same term a second time.
            guard campaign.granted.contains(id) else { return }
            let knowsLastLeader = contact.term != nil && contact.term == campaign.newestLeaderTerm
            becomeLeader(by: campaign, after: knowsLastLeader ? contact.leader : nil)
        }
    }

    private mutating func becomeLeader(by campaign: ElectionCampaign, after formerLeader: NodeID?) {
        let claimableFrom = max(now, campaign.earlierLeases.end(releasedThrough: releasedThrough))
        self.campaign = nil
        newestLeaderTerm = term
        standing.deferral.reset()
        leader = id
        leadership = LeaderState(
            log: log, commit: commit, self: id, claimableFrom: claimableFrom, formerLeader: formerLeader, now: now)
        leadership?.earlierLeases = campaign.earlierLeases
        if adaptsLease {
            // Acknowledgements will take as long as the votes, and no long lease is requested before `claimableFrom`.
            leadership?.checksQuorumFrom = claimableFrom + min((now - campaign.startedAt) * 2, timing.longLeaseDuration)
        }
        campaignsWithoutLeader = 0
        appendAsLeader(.noop)
        leadership?.needsHeartbeat = true
        renewLongLeaseIfDue()
    }

    /// Reports proof that the process of `node` is dead, not merely silent. If `node` was the leader, an election
    /// starts early.
    package mutating func handleProcessDeath(_ node: NodeID, at now: Instant) {
        advanceClock(to: now)
        standing.deferral.forget(node)
        guard leadership == nil, contact.leader == node, !contact.isGone else { return }
        contact.isGone = true
        leader = nil
        campaignSoon(after: node)
    }

    /// Reports that `node`, the leader of `term`, has released everything tied to its lease, such as virtual addresses,
    /// according to another process on that node.
    ///
    /// If `processGone` is true, the lease died with the leader's process. Otherwise the release was triggered by the
    /// clock alone, and the leader may still assume a longer lease. In that case the only effect is that an election
    /// starts as soon as voters may vote.
    package mutating func handleLeaderRelease(_ term: Term, by node: NodeID, processGone: Bool, at now: Instant) {
        advanceClock(to: now)
        guard isPlausible(term) else { return }
        if processGone { recordRelease(through: term) }
        guard leadership == nil, contact.leader == node, contact.term == term else { return }
        if processGone {
            contact.isGone = true
            leader = nil
            campaignSoon(after: node)
        } else if campaign == nil, let stagger = stagger(after: node) {
            let votingResumesAt = max(contact.at + timing.leaseWaitTime, activePromise?.until ?? .zero)
            electionDeadline = min(electionDeadline, max(self.now, votingResumesAt) + stagger)
        }
    }

    /// Brings the next election forward after `node` stopped leading. The other voters campaign at staggered times, so
    /// that the first one wins without a split vote.
    mutating func campaignSoon(after node: NodeID, delay: Nanoseconds = .zero) {
        guard campaign == nil else {
            campaign?.retryAt = now
            return
        }
        guard let stagger = stagger(after: node) else { return }
        electionDeadline = min(electionDeadline, now + stagger + delay)
    }
}
