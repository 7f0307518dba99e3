import Posix

/// The in-memory Raft state that a new process of the same node needs, in addition to the disk, to resume where the old
/// process stopped.
package struct RaftResumeState: Equatable, Sendable {
    package struct LeaderResumeState: Equatable, Sendable {
        package var heartbeatRound: UInt64
        package var claimableFrom: Instant
        /// The time from which a long lease of the full length would end with the confirmed one.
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
    /// The position of the last entry in the Raft log when the old process stopped for an in-place upgrade. The whole
    /// log is durable.
    package var last: LogPosition
    package var commit: LogIndex
    package var releasedThrough: Term
    /// The state that the new process needs to remain leader after an in-place upgrade, or nil if the node was not the
    /// leader or had no extended lease to cover the pause.
    package var leaderState: LeaderResumeState?
    /// The random ID by which the leader identifies the process that an in-place upgrade replaces. The new process
    /// adopts it, and so keeps the borrowed virtual addresses.
    package var boot: UInt64
    /// The newest heartbeat of the current term that this node replied to before its process was replaced in an
    /// in-place upgrade.
    package var lastHeartbeat: HeartbeatStamp
    package var borrowed: LoansFromLeader?

    package init(
        term: Term, last: LogPosition, commit: LogIndex, releasedThrough: Term, leaderState: LeaderResumeState?,
        boot: UInt64,
        lastHeartbeat: HeartbeatStamp, borrowed: LoansFromLeader?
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

/// The old process writes nothing after it has handed over its resume state, and no resume state is given to two
/// processes. The new process can therefore continue in the same term. It has the same log and relearns the progress of
/// its peers. A long lease covers the pause.
extension Raft {
    /// The state from which the node's next process resumes after an in-place upgrade, or nil while any write is not
    /// durable yet. After passing it on, this process must not use the Raft core again.
    package var resumeState: RaftResumeState? {
        guard storage != .failed, writes.durable == log.last.index, writes.isDurable(hardState) else { return nil }
        var resumeState = RaftResumeState(
            term: term, last: log.last, commit: commit, releasedThrough: releasedThrough, leaderState: nil, boot: boot,
            lastHeartbeat: following.lastHeartbeat, borrowed: borrowed)
        if let leadership, let end = longLeaseEnd, end > .zero + timing.longLeaseDuration, leadership.handover == nil {
            let granted = leadership.longLease.promisedEnds.filter { node, promised in node != id && promised >= end }
            resumeState.leaderState = RaftResumeState.LeaderResumeState(
                heartbeatRound: leadership.stamp.round, claimableFrom: leadership.claimableFrom,
                longLeaseSentAt: end - timing.longLeaseDuration, granted: granted.keys.sorted())
        }
        return resumeState
    }

    /// Resumes from the state that the previous process passed on in an in-place upgrade, if the log on disk matches
    /// it. Otherwise the node starts normally.
    mutating func resume(_ resumeState: RaftResumeState) {
        guard term == resumeState.term, log.last == resumeState.last, resumeState.commit <= log.last.index else {
            return
        }
        commit = max(commit, resumeState.commit)
        following = FollowerState(matched: commit)
        releasedThrough = resumeState.releasedThrough
        boot = resumeState.boot
        // Keep ignoring heartbeats that predate the upgrade, so that a delayed one cannot replace the current loan of
        // virtual addresses with an older one.
        following.lastHeartbeat = resumeState.lastHeartbeat
        borrowed = resumeState.borrowed
        guard let leaderState = resumeState.leaderState else { return }
        leader = id
        var leadership = LeaderState(
            log: log, commit: commit, self: id, claimableFrom: leaderState.claimableFrom, formerLeader: nil,
            now: now)
        // The process that this one replaces may have lent virtual addresses right until it stopped, so assume that
        // such loans date from now.
        leadership.lastInheritedGrantAt = now
        leadership.isResumed = true
        leadership.stamp = HeartbeatStamp(round: leaderState.heartbeatRound, sentAt: .zero)
        let end: Instant = leaderState.longLeaseSentAt + timing.longLeaseDuration
        leadership.longLease = LongLease(
            requestedAt: leaderState.longLeaseSentAt, duration: timing.longLeaseDuration, requestedEnd: end,
            confirmedEnd: end)
        for voter in leaderState.granted { leadership.longLease.promisedEnds[voter] = end }
        self.leadership = leadership
        // The leader counts its own promise, which the disk records without its end.
        if membership.allVoters != [id] { makePromise(for: timing.longLeaseDuration) }
        // Replicating a no-op establishes each follower's match index, as it does after an election.
        appendAsLeader(.noop)
    }
}
