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
        package var heartbeats: UInt64
        package var claimableFrom: Instant
        package var longLease: Instant
        package var granted: [NodeID]

        package init(heartbeats: UInt64, claimableFrom: Instant, longLease: Instant, granted: [NodeID]) {
            self.heartbeats = heartbeats
            self.claimableFrom = claimableFrom
            self.longLease = longLease
            self.granted = granted
        }
    }

    package var term: Term
    /// The last position of the log. The whole log is durable.
    package var last: LogPosition
    package var commit: LogIndex
    package var releasedThrough: Term
    /// The state needed to remain leader, or nil if the node was not the leader or had no long lease.
    package var leading: LeaderResumeState?
    /// The random ID by which lenders identify the old process. The new process adopts it.
    package var boot: UInt64
    /// The newest heartbeat of the term that the old process replied to.
    package var answered: HeartbeatStamp
    package var borrowed: BorrowedResources?

    package init(
        term: Term, last: LogPosition, commit: LogIndex, releasedThrough: Term, leading: LeaderResumeState?, boot: UInt64,
        answered: HeartbeatStamp, borrowed: BorrowedResources?
    ) {
        self.boot = boot
        self.answered = answered
        self.borrowed = borrowed
        self.term = term
        self.last = last
        self.commit = commit
        self.releasedThrough = releasedThrough
        self.leading = leading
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
    package mutating func prepareToPause(at now: Instant) {
        advanceClock(to: now)
        guard let leadership, leadership.handover == nil, now >= leadership.claimableFrom else { return }
        self.leadership?.longLease = LongLease(sentAt: self.now)
        let wish = RaftMessage.leaseWish(LongLeaseRequest(term: term, sentAt: self.now))
        for peer in leadership.peers where peer.departure == nil { send(wish, to: peer.id) }
    }

    /// The end of the long lease, or nil unless a majority has promised it.
    var longLeaseEnd: Instant? {
        guard let wish = leadership?.longLease, leadership?.leaseSurrendered == false else { return nil }
        guard membership.hasMajority(where: { $0 == id || wish.granted.contains($0) }) else { return nil }
        return wish.sentAt + timing.pause
    }

    /// The state from which the node's next process resumes, or nil while any write is not durable yet. After handing
    /// it over, this process must not use the core again.
    package var continuation: RaftResumeState? {
        guard writes.durable == log.last.index, writes.isDurable(hardState) else { return nil }
        var continuation = RaftResumeState(
            term: term, last: log.last, commit: commit, releasedThrough: releasedThrough, leading: nil, boot: boot,
            answered: following.answered, borrowed: borrowed)
        if let leadership, let wish = leadership.longLease, longLeaseEnd != nil, leadership.handover == nil {
            continuation.leading = RaftResumeState.LeaderResumeState(
                heartbeats: leadership.stamp.round, claimableFrom: leadership.claimableFrom, longLease: wish.sentAt,
                granted: wish.granted.sorted())
        }
        return continuation
    }

    /// Resumes from the previous process's state if the log on disk matches it. Otherwise the node starts normally.
    mutating func resume(_ continuation: RaftResumeState) {
        guard term == continuation.term, log.last == continuation.last, continuation.commit <= log.last.index else {
            return
        }
        commit = max(commit, continuation.commit)
        following = FollowerState(matched: commit)
        releasedThrough = continuation.releasedThrough
        boot = continuation.boot
        // A grant that was still in flight must not replace a newer one that the old process had accepted.
        following.answered = continuation.answered
        borrowed = continuation.borrowed
        guard let leading = continuation.leading else { return }
        leader = id
        var leadership = LeaderState(
            log: log, commit: commit, self: id, claimableFrom: leading.claimableFrom, formerLeader: nil,
            now: now)
        // The old process may have issued grants right until it stopped.
        leadership.inheritedFrom = now
        leadership.isContinued = true
        leadership.stamp = HeartbeatStamp(round: leading.heartbeats, sentAt: .zero)
        leadership.longLease = LongLease(sentAt: leading.longLease, granted: Set(leading.granted))
        self.leadership = leadership
        // Replicating a no-op establishes each follower's match index, as it does after an election.
        appendAsLeader(.noop)
    }

    // MARK: Voter side

    var livingPromise: LongLeasePromise? { promise.flatMap { now < $0.until ? $0 : nil } }

    mutating func handleLeaseWish(_ wish: LongLeaseRequest, from sender: NodeID) {
        guard accepts(leaderOf: wish.term, sender) else { return }
        promise = LongLeasePromise(term: term, until: now + timing.pauseGuard)
        hardState.promised = term
        electionDeadline = drawElectionDeadline()
        following.owedGrant = wish.sentAt
        sendOwedGrant()
    }

    mutating func sendOwedGrant() {
        // A promise can be cleared and made again, so the durable hard state may equal the current one while a
        // different one is still being written. Wait for all pending writes.
        guard let sentAt = following.owedGrant, let leader, writes.isDurable(hardState) else { return }
        following.owedGrant = nil
        send(.leaseGrant(LongLeaseGrant(term: term, sentAt: sentAt)), to: leader)
    }

    mutating func handleLeaseGrant(_ grant: LongLeaseGrant, from sender: NodeID) {
        guard grant.term == term, leadership?.longLease?.sentAt == grant.sentAt else { return }
        leadership?.longLease?.granted.insert(sender)
    }

    /// Removes an expired long-lease promise from the hard state, so that a restart does not wait for it again.
    mutating func forgetOldPromise() {
        guard hardState.promised > .zero, livingPromise == nil else { return }
        promise = nil
        hardState.promised = .zero
    }
}
