import Posix

struct LeadershipHandover: Hashable, Sendable {
    /// The voter to which leadership is being transferred, or nil if there is no other voter.
    var target: NodeID?
    let startedAt: Instant
    var deadline: Instant
}

/// The target of a finished transfer, for which the former leader reserves its vote. A third voter with a faster link
/// would otherwise win the election.
struct AwaitedSuccessor: Hashable, Sendable {
    var id: NodeID
    var until: Instant
}

/// Leadership transfer (Raft thesis section 3.10). Stepping down is a transfer that does not wait for the target.
///
/// 1. The leader rejects proposals until the target has the complete log.
/// 2. The leader surrenders its lease permanently. The host application releases its virtual addresses and calls
/// `didWithdrawLease`.
/// 3. The leader announces the release to all peers, sends `TimeoutNow` to the target and becomes a follower.
extension Raft {
    /// Starts transferring leadership to `target`, or to the most up-to-date voter if `target` is nil. Proposals are
    /// rejected meanwhile. The transfer either leads to `RaftReady.surrenderedLease` on this node or is aborted after
    /// `handoverTimeout`, which a target that is still catching up can extend.
    package mutating func transferLeadership(to target: NodeID?, at now: Instant) throws(LeadershipTransferError) {
        advanceClock(to: now)
        guard let leadership else { throw .notLeader(leader: leader) }
        guard leadership.handover == nil else { throw .alreadyInProgress }
        guard !standing.isRolledBack else { throw .rolledBack }
        guard let nextLeader = target ?? mostUpToDateVoter, nextLeader != id, membership.voters.contains(nextLeader)
        else {
            throw .noTarget
        }
        let deadline = self.now + handoverTimeout
        self.leadership?.handover = LeadershipHandover(target: nextLeader, startedAt: self.now, deadline: deadline)
        continueHandover()
    }

    /// A slow cluster gets more time, but less than the second after which blocked clients repeat their SYN.
    private var slowHandoverTimeout: Nanoseconds { timing.longLeaseDuration * 2 / 5 }

    /// The time that a target with a slow disk gets for one write.
    private var slowWriteTimeout: Nanoseconds { timing.briefSilence }

    private var handoverTimeout: Nanoseconds {
        max(timing.maxElectionTimeout, hasRequestedLongLease ? slowHandoverTimeout : .zero)
    }

    /// Surrenders the lease and leadership immediately, for example on shutdown, a stalled disk or loss of the network
    /// link. Has no effect on a follower.
    package mutating func stepDown(at now: Instant) {
        advanceClock(to: now)
        deposedLeadership = nil
        guard let leadership, !leadership.leaseSurrendered else { return }
        let handover = LeadershipHandover(
            target: mostUpToDateVoter, startedAt: self.now, deadline: self.now + handoverTimeout)
        self.leadership?.handover = handover
        surrenderLease()
    }

    /// Advances a leadership transfer: surrenders the leader lease once the designated successor has the complete log.
    mutating func continueHandover() {
        guard let leadership, let handover = leadership.handover, let target = handover.target,
            !leadership.leaseSurrendered
        else { return }
        guard leadership.progress(of: target)?.matched == log.last.index, canElectSuccessor else { return }
        // The host needs time to withdraw the lease, even if the target has caught up at the last moment.
        self.leadership?.handover?.deadline = max(handover.deadline, now + timing.maxElectionTimeout)
        surrenderLease()
    }

    private mutating func surrenderLease() {
        leadership?.leaseSurrendered = true
        borrowed = nil
        output.surrenderedLease = term
    }

    /// Reports that the host application has withdrawn everything tied to the leader lease of `term`, such as virtual
    /// addresses, so that the peers can be told that they need not wait for that lease.
    package mutating func didWithdrawLease(_ term: Term, at now: Instant) {
        advanceClock(to: now)
        guard let leadership, term == self.term else {
            // A leader binds itself only after `claimableFrom`.
            if activePromise?.term == term { announceRelease(of: term, to: membership.allMembers) }
            return
        }
        guard leadership.leaseSurrendered else { return }
        // Announcing a released lease tells the peers that all earlier leaders' leases have ended too, so this leader
        // may only do so after it has waited for those to expire.
        if now >= leadership.claimableFrom {
            announceRelease(of: term, to: leadership.peers.map(\.id))
            if let target = leadership.handover?.target.flatMap(leadership.progress(of:)) { appoint(target) }
        }
        yieldLeadership()
    }

    private mutating func appoint(_ target: ReplicationProgress) {
        send(.timeoutNow(TimeoutNow(term: term)), to: target.id)
        guard adaptsLease, target.acknowledged > .never else { return }
        // Its first heartbeat needs two round trips and two writes.
        let roundTrip = target.lastContact - target.acknowledged.sentAt
        awaitedSuccessor = AwaitedSuccessor(id: target.id, until: now + min(roundTrip * 3, slowHandoverTimeout))
    }

    func awaitsSuccessor(otherThan candidate: NodeID) -> Bool {
        awaitedSuccessor.map { successor in now < successor.until && successor.id != candidate } ?? false
    }

    private mutating func announceRelease(of term: Term, to nodes: [NodeID]) {
        recordRelease(through: term)
        for node in nodes where node != id { send(.leaseReleased(LeaseReleased(term: term)), to: node) }
    }

    /// Handles a leadership transfer that has timed out. If the lease was already surrendered, this node steps down.
    /// Otherwise it waits longer for a target with a slow disk, or aborts the transfer and remains leader.
    mutating func handleOverdueHandover(_ handover: LeadershipHandover) {
        let latestDeadline: Instant = handover.startedAt + slowWriteTimeout
        if leadership?.leaseSurrendered == true {
            yieldLeadership()
        } else if now < latestDeadline, isCatchingUp(handover.target) {
            leadership?.handover?.deadline = min(now + timing.maxElectionTimeout, latestDeadline)
        } else {
            leadership?.handover = nil
        }
    }

    private func isCatchingUp(_ target: NodeID?) -> Bool {
        guard let target, let progress = leadership?.progress(of: target) else { return false }
        return progress.matched < log.last.index && now - progress.lastContact <= timing.minElectionTimeout
    }

    /// Becomes a follower and delays this node's next campaign, so that the other voters have time to elect one of
    /// themselves.
    private mutating func yieldLeadership() {
        becomeFollower(in: term, of: nil)
        electionDeadline = electionDeadline + timing.maxElectionTimeout
    }

    mutating func handleTimeoutNow(_ request: TimeoutNow, from sender: NodeID) {
        guard request.term == term, leadership == nil, contact.leader == sender else { return }
        recordRelease(through: request.term)
        guard mayCampaign, storage != .failed, campaign?.kind != .vote else { return }
        startCampaign()
        // The vote may have to wait for another write.
        let writeDeadline: Instant = now + slowWriteTimeout * 2
        campaign?.asksAllVotersUntil = writeDeadline
    }
}
