import Posix

/// Tracks a leader's request for one long lease and the voters that have granted it.
struct LongLease: Hashable, Sendable {
    let sentAt: Instant
    /// The nodes other than the leader that have promised the long lease.
    var granted: Set<NodeID> = []
}

/// This node's promise to honor a leader's long lease.
struct LongLeasePromise: Hashable, Sendable {
    let term: Term
    /// The time on the local clock by which the promised lease has certainly expired.
    let until: Instant
}

/// The in-memory Raft state that a new process of the same node needs, in addition to the disk, to resume where the old
/// process stopped.
package struct RaftResumeState: Equatable, Sendable {
    package struct LeaderResumeState: Equatable, Sendable {
        package var heartbeatRound: UInt64
        package var claimableFrom: Instant
        package var longLeaseSentAt: Instant
        package var granted: [NodeID]

        package init(heartbeatRound: UInt64, claimableFrom: Instant, longLeaseSentAt: Instant, granted: [NodeID]) {
            self.heartbeatRound = heartbeatRound
            self.claimableFrom = claimableFrom
            self.longLeaseSentAt = longLeaseSentAt
            self.granted = granted
        }
    }

    package var term: Term
    /// The last position of the log. The whole log is durable.
    package var last: LogPosition
    package var commit: LogIndex
    package var releasedThrough: Term
    /// The state needed to remain leader, or nil if the node was not the leader or had no long lease.
    package var leaderState: LeaderResumeState?
    /// The random ID by which lenders identify the old process. The new process adopts it.
    package var boot: UInt64
    /// The newest heartbeat of the term that the old process replied to.
    package var lastHeartbeat: HeartbeatStamp
    package var borrowed: BorrowedResources?

    package init(
        term: Term, last: LogPosition, commit: LogIndex, releasedThrough: Term, leaderState: LeaderResumeState?,
        boot: UInt64,
        lastHeartbeat: HeartbeatStamp, borrowed: BorrowedResources?
    ) {
        self.boot = boot
        self.lastHeartbeat = lastHeartbeat
        self.borrowed = borrowed
        self.term = term
        self.last = last
        self.commit = commit
        self.releasedThrough = releasedThrough
        self.leaderState = leaderState
    }
}

/// Long leases, which cover the planned pause while a node's process is replaced by a new one.
///
/// To the other nodes the pause looks like any stalled process. A leader would lose its lease meanwhile, so it first
/// asks the voters for a lease of `RaftTiming.longLeaseDuration`. Voters persist this promise: a heartbeat binds a
/// voter for less time than a restart takes, but a long lease binds it for longer. A leader that is elected later
/// learns of the promise from the voters and waits for it like for any other lease.
///
/// The old process writes nothing after it has handed over its resume state, and no resume state is given to two
/// processes. The new process can therefore continue in the same term. It has the same log and relearns the progress of
/// its peers.
extension Raft {
    /// Asks the voters for a long lease. `status.longLeaseEnd` is set once a majority has promised it.
    package mutating func requestLongLease(at now: Instant) {
        advanceClock(to: now)
        guard let leadership, leadership.handover == nil, now >= leadership.claimableFrom else { return }
        self.leadership?.longLease = LongLease(sentAt: self.now)
        let request = RaftMessage.longLeaseRequest(LongLeaseRequest(term: term, sentAt: self.now))
        for peer in leadership.peers where peer.removal == nil { send(request, to: peer.id) }
    }

    /// The end of the long lease, or nil unless a majority has promised it.
    var longLeaseEnd: Instant? {
        guard let request = leadership?.longLease, leadership?.leaseSurrendered == false else { return nil }
        guard membership.hasMajority(where: { $0 == id || request.granted.contains($0) }) else { return nil }
        return request.sentAt + timing.longLeaseDuration
    }

    /// The state from which the node's next process resumes, or nil while any write is not durable yet. After handing
    /// it over, this process must not use the core again.
    package var resumeState: RaftResumeState? {
        guard writes.durable == log.last.index, writes.isDurable(hardState) else { return nil }
        var resumeState = RaftResumeState(
            term: term, last: log.last, commit: commit, releasedThrough: releasedThrough, leaderState: nil, boot: boot,
            lastHeartbeat: following.lastHeartbeat, borrowed: borrowed)
        if let leadership, let request = leadership.longLease, longLeaseEnd != nil, leadership.handover == nil {
            resumeState.leaderState = RaftResumeState.LeaderResumeState(
                heartbeatRound: leadership.stamp.round, claimableFrom: leadership.claimableFrom,
                longLeaseSentAt: request.sentAt,
                granted: request.granted.sorted())
        }
        return resumeState
    }

    /// Resumes from the previous process's state if the log on disk matches it. Otherwise the node starts normally.
    mutating func resume(_ resumeState: RaftResumeState) {
        guard term == resumeState.term, log.last == resumeState.last, resumeState.commit <= log.last.index else {
            return
        }
        commit = max(commit, resumeState.commit)
        following = FollowerState(matched: commit)
        releasedThrough = resumeState.releasedThrough
        boot = resumeState.boot
        // A grant that was still in flight must not replace a newer one that the old process had accepted.
        following.lastHeartbeat = resumeState.lastHeartbeat
        borrowed = resumeState.borrowed
        guard let leaderState = resumeState.leaderState else { return }
        leader = id
        var leadership = LeaderState(
            log: log, commit: commit, self: id, claimableFrom: leaderState.claimableFrom, formerLeader: nil,
            now: now)
        // The old process may have issued grants right until it stopped.
        leadership.lastInheritedGrantAt = now
        leadership.isResumed = true
        leadership.stamp = HeartbeatStamp(round: leaderState.heartbeatRound, sentAt: .zero)
        leadership.longLease = LongLease(sentAt: leaderState.longLeaseSentAt, granted: Set(leaderState.granted))
        self.leadership = leadership
        // Replicating a no-op establishes each follower's match index, as it does after an election.
        appendAsLeader(.noop)
    }

    // MARK: Voter side

    var activePromise: LongLeasePromise? { promise.flatMap { now < $0.until ? $0 : nil } }

    mutating func handleLongLeaseRequest(_ request: LongLeaseRequest, from sender: NodeID) {
        guard accepts(leaderOf: request.term, sender) else { return }
        promise = LongLeasePromise(term: term, until: now + timing.longLeaseWaitTime)
        hardState.promisedTerm = term
        electionDeadline = randomElectionDeadline()
        following.pendingLongLeaseGrant = request.sentAt
        sendPendingLongLeaseGrant()
    }

    mutating func sendPendingLongLeaseGrant() {
        // A promise can be cleared and made again, so the durable hard state may equal the current one while a
        // different one is still being written. Wait for all pending writes.
        guard let sentAt = following.pendingLongLeaseGrant, let leader, writes.isDurable(hardState) else { return }
        following.pendingLongLeaseGrant = nil
        send(.longLeaseGrant(LongLeaseGrant(term: term, sentAt: sentAt)), to: leader)
    }

    mutating func handleLongLeaseGrant(_ grant: LongLeaseGrant, from sender: NodeID) {
        guard grant.term == term, leadership?.longLease?.sentAt == grant.sentAt else { return }
        leadership?.longLease?.granted.insert(sender)
    }

    /// Removes an expired long-lease promise from the hard state, so that a restart does not wait for it again.
    mutating func clearExpiredPromise() {
        guard hardState.promisedTerm > .zero, activePromise == nil else { return }
        promise = nil
        hardState.promisedTerm = .zero
    }
}
