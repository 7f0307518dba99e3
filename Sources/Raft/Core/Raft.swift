import Posix

/// The Raft algorithm for one node, as a value type with no clock, I/O, threads or randomness of its own.
///
/// The driver passes in events, each with the current time, and then calls `ready()` to learn what to do. Events may be
/// batched: one `ready()` after many events costs one message per peer and one write.
///
/// An entry takes this path: `propose` appends it on the leader, and `ready` sends it (Replication.swift) and requests
/// the disk write. Followers append it and reply once it is durable (FollowerState.swift). A majority of replies
/// commits it (Replication.swift), and `ready` returns it to be applied.
package struct Raft: Hashable, Sendable {
    let settings: RaftSettings
    /// The timing in `settings`, combined with that of the peers.
    var timing: RaftTiming
    var peerTimings: [NodeID: LeaseTiming] = [:]
    /// Whether each peer that has connected can read a request for a step of the long lease, which 0.4.0 cannot.
    var acceptsLeaseSteps: [NodeID: Bool] = [:]
    var longestLease: Nanoseconds
    var shortestLease: Nanoseconds
    var random: RandomSource
    /// The latest time that the caller has passed in. The Raft core never reads a clock itself.
    var now: Instant

    /// The persistent Raft state. Its term is never lower than the term of any entry in the log.
    package internal(set) var hardState: HardState
    var log: RaftLog
    var writes: LogDurabilityTracker
    package internal(set) var storage: StorageState = .sound
    /// The commit index. The invariant is `log.base` ≤ `applied` ≤ `applying` ≤ `commit` ≤ `log.last`, and the three
    /// indexes in the middle never decrease.
    package internal(set) var commit: LogIndex
    /// The highest commit index in a heartbeat that was ahead of this node. It may be beyond the local log.
    var announcedCommit: LogIndex = .zero
    /// See `RaftCoreStatus.firstLeaderCommit`.
    var firstLeaderCommit: LogIndex?
    /// The highest index that `ready()` has returned to be applied.
    var applying: LogIndex
    package internal(set) var applied: LogIndex

    /// The known leader of the current term. It is this node's ID if and only if `leadership` is set.
    var leader: NodeID?
    var following: FollowerState
    /// Assign the stored state before the first event.
    package var standing: DataStanding = DataStanding()
    /// The election in progress. It is never set together with `leadership`. A candidate or leader has always voted for
    /// itself.
    var campaign: ElectionCampaign?
    var awaitedSuccessor: AwaitedSuccessor?
    var campaignsWithoutLeader: Int = 0
    var leadership: LeaderState?
    /// The leadership of the current term, while this node may still be reinstated.
    var deposedLeadership: LeaderState?
    /// The time at which this node starts an election, if it is a voter and not the leader.
    var electionDeadline: Instant
    var contact: LeaderContact
    /// The term up to which all leaders are known to have released their leases, so that a new leader need not wait for
    /// those to expire.
    var releasedThrough = Term.zero
    var promise: LongLeasePromise?
    var slowdowns: SlowdownDetector
    var answersByDatagramUntil: Instant = .zero
    /// Set while this node may be holding virtual addresses without a quorum.
    var loneHold: LoneHoldState?
    /// The nodes that should become leader only if no other voter can.
    var deprioritized: Set<NodeID> = []
    /// The newest term in which this node was leader or heard from one since it started.
    var newestLeaderTerm = Term.zero
    let startedAt: Instant
    var borrowed: LoansFromLeader?
    /// This node's preferences for borrowing virtual addresses from the leader, or nil until it takes part in lending.
    var borrowerRequest: LoanPreferences?
    /// The random ID by which the leader identifies this process. After an in-place upgrade the new process adopts it,
    /// and so keeps the borrowed virtual addresses.
    var boot: UInt64
    /// The last index of the log that was recovered at startup, whether committed or not.
    let recoveredThrough: LogIndex
    /// The log position that must be applied after a restart before this node serves its state again. Before the
    /// restart, it served no state beyond this entry.
    var replayTarget = LogPosition.zero
    var commitToRecord = LogIndex.zero

    var plausibility = TermAndIndexJumpCheck()
    /// The disk space that remains for the log after the writes in flight, or `Int.max` while space is plentiful.
    package var freeLogBytes = Int.max
    /// Whether the host application uses the leader lease for anything but reads, such as holding virtual addresses. If
    /// not, a single-node cluster needs no periodic heartbeats and renews the lease for each read instead.
    package var hostNeedsLease = true
    /// Whether the host application would hold virtual addresses without a quorum.
    package var hostMayHoldAlone: Bool = false
    package var hostHasCostlyRenewals: Bool = false
    var readsAwaitingApply: [ConfirmedLinearizableRead] = []
    var output = RaftReady()

    /// - Parameter resumeState: The state of the process that this one replaces, or nil for a normal start.
    package init(
        _ settings: RaftSettings, recovered: RecoveredRaftState, resuming resumeState: RaftResumeState? = nil,
        at now: Instant
    ) {
        self.settings = settings
        (timing, longestLease) = (settings.timing, settings.timing.leaseDuration)
        shortestLease = longestLease
        slowdowns = SlowdownDetector(settings.timing)
        random = RandomSource(seed: settings.seed)
        boot = settings.seed
        self.now = now
        hardState = recovered.hardState
        log = RaftLog(recovered: recovered)
        let recorded = log.commit(recorded: recovered.commit)
        commit = recorded ?? log.base.index
        writes = LogDurabilityTracker(recovered: hardState, log: log, commit: commit)
        if !recovered.isDurable {
            storage = .failed
            writes.distrustRecoveredState()
        }
        let recoveredEnd = log.last
        recoveredThrough = recoveredEnd.index
        startedAt = now
        applying = log.base.index
        applied = log.base.index
        following = FollowerState(matched: commit)
        contact = LeaderContact(leader: nil, term: nil, at: now)
        electionDeadline = now
        if hardState.promisedTerm > .zero {
            let lastPromise: Instant = recovered.writerEndedBy ?? now
            promise = LongLeasePromise(term: hardState.promisedTerm, until: lastPromise + timing.longLeaseWaitTime)
        } else if settings.previousLeaseWaitTime > timing.leaseWaitTime {
            promise = LongLeasePromise(term: hardState.term, until: now + settings.previousLeaseWaitTime)
        }
        electionDeadline = randomElectionDeadline()
        if let resumeState { resume(resumeState) }
        replayTarget = recorded == nil ? recoveredEnd : commitPosition
    }

    package var id: NodeID { settings.id }
    var limits: RaftLimits { settings.limits }
    package var term: Term { hardState.term }
    package var membership: Membership {
        _read { yield log.membership }
    }
    package var last: LogPosition { log.last }
    package var snapshotIndex: LogIndex { log.snapshot?.index ?? .zero }

    package var role: RaftRole {
        if leadership != nil { return .leader }
        switch campaign?.kind {
        case .preVote: return .preCandidate
        case .vote: return .candidate
        case nil: return .follower
        }
    }

    package var nextDeadline: Instant {
        if applying < commit { return now }
        if let leadership {
            let deadline = leadership.nextDeadline(now: now, commit: commit, last: log.last.index)
            return leadership.peers.isEmpty && !hostNeedsLease ? deadline : min(deadline, leadership.heartbeatDue)
        }
        guard runsElections else { return leader == nil ? .distantFuture : electionDeadline }
        return min(electionDeadline, campaign?.retryAt ?? .distantFuture)
    }

    /// Processes a message from another node. The caller is responsible for authenticating `sender`.
    package mutating func step(_ message: RaftMessage, from sender: NodeID, at now: Instant) {
        advanceClock(to: now)
        guard sender != id, checkPlausibility(message, from: sender) else { return }
        if isVoteAcrossConflict(message, from: sender) { return }
        if let term = message.adoptedTerm, term > self.term { becomeFollower(in: term, of: nil) }
        switch message {
        case .preVoteRequest(let request): handlePreVoteRequest(request, from: sender)
        case .preVoteReply(let reply): handleVoteReply(reply, kind: .preVote, from: sender)
        case .voteRequest(let request): handleVoteRequest(request, from: sender)
        case .voteReply(let reply): handleVoteReply(reply, kind: .vote, from: sender)
        case .heartbeat(let heartbeat): handleHeartbeat(heartbeat, from: sender)
        case .heartbeatReply(let reply): handleHeartbeatReply(reply, from: sender)
        case .appendRequest(let request): handleAppendRequest(request, from: sender)
        case .appendReply(let reply): handleAppendReply(reply, from: sender)
        case .snapshotChunk(let chunk): handleSnapshotChunk(chunk, from: sender)
        case .snapshotReply(let reply): handleSnapshotReply(reply, from: sender)
        case .newerTerm: break
        case .leaseReleased(let released): handleLeaseReleased(released, from: sender)
        case .timeoutNow(let order): handleTimeoutNow(order, from: sender)
        case .longLeaseRequest(let request): handleLongLeaseRequest(request, from: sender)
        case .longLeaseGrant(let grant): handleLongLeaseGrant(grant, from: sender)
        case .proposal(let proposal): handleForwardedProposal(proposal, from: sender)
        case .proposalRefused(let refusal): fail(refusal.id, refusal.reason)
        case .readRequest(let request): handleReadRequest(request, from: sender)
        case .readReply(let reply): handleReadReply(reply)
        }
    }

    /// Advances the clock and runs the timers that are due. Calling this early is harmless.
    package mutating func tick(at now: Instant) {
        advanceClock(to: now)
        expireLoans()
        if leadership != nil {
            tickLeader()
        } else if runsElections {
            tickElection()
        } else if now >= electionDeadline {
            // A learner never campaigns, but must not count on a quorum that it no longer hears of.
            leader = nil
        }
    }

    /// Reports that all writes up to and including `ticket` are durable.
    package mutating func didPersist(_ ticket: RaftDiskWrite.ID, at now: Instant) {
        advanceClock(to: now)
        writes.recordCompletion(through: ticket)
        sendPendingVote()
        sendPendingLongLeaseGrant()
        countOwnPromise()
        countLocalVote()
        advanceCommit()
        continueStepDown()
    }

    /// Reports that the state machine has applied all entries up to `index`.
    package mutating func didApply(through index: LogIndex, at now: Instant) {
        advanceClock(to: now)
        applied = max(applied, min(index, applying))
        serveAppliedReads()
    }

    /// Returns the work that has accumulated since the previous call.
    package mutating func ready() -> RaftReady {
        if leadership != nil {
            sendHeartbeatsIfNeeded()
            sendAppends()
        } else {
            acknowledgeAppends()
        }
        checkCatchUpRead()
        output.write = nextWrite()
        let through = min(commit, LogIndex(applying.number + UInt64(limits.maxCommittedPerReady)))
        output.committed = Array(log.entries(applying.next, through: through))
        applying = through
        // Do not install a received snapshot if the commit index has since caught up with it or this node has become
        // leader.
        if let snapshot = output.restore, snapshot.index <= commit || leadership != nil { output.restore = nil }
        assertInvariant(brokenInvariant == nil, "\(brokenInvariant ?? "")")
        defer { output = RaftReady() }
        return output
    }

    /// A description of the first violated invariant of the core's state, or nil if all hold. Debug builds and tests
    /// assert this, and the simulator checks it after every event.
    package var brokenInvariant: StaticString? {
        if term < log.last.term { return "the log has an entry from a future term" }
        if applied < log.base.index { return "unapplied entries were compacted" }
        if applied > applying || applying > commit { return "uncommitted entries were applied" }
        if commit > log.last.index { return "the commit index is beyond the log" }
        if (leader == id) != (leadership != nil) { return "leader and leadership disagree" }
        if leadership != nil, campaign != nil { return "a leader is campaigning" }
        if role == .leader || role == .candidate, hardState.vote != id { return "has not voted for itself" }
        return nil
    }

    mutating func advanceClock(to now: Instant) { self.now = max(self.now, now) }

    mutating func send(_ message: RaftMessage, to node: NodeID) {
        output.messages.append(OutgoingMessage(to: node, message: message))
    }

    mutating func fail(_ proposal: ProposalID, _ reason: ProposalFailure) {
        output.failedProposals.append(FailedProposal(id: proposal, reason: reason))
    }

    /// Advances the commit index. It never decreases and never passes the end of the log.
    mutating func commit(through index: LogIndex) {
        commit = max(commit, min(index, log.last.index))
    }
}
