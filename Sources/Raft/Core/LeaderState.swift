import Posix

/// The volatile state of a leader in its term.
struct LeaderState: Hashable, Sendable {
    /// The replication state of all other members, sorted by ID, followed by removed members that are still being
    /// notified of their removal.
    var peers: [ReplicationProgress]
    /// The sequence number and send time of the newest heartbeat that this leader has broadcast.
    var stamp = HeartbeatStamp.never
    var heartbeatDue: Instant
    /// Whether the next `ready()` must send a heartbeat round, for example because reads are waiting or this node was
    /// just elected.
    var needsHeartbeat = true
    /// The deadline for sending the newest commit index to the members.
    var commitNoticeDue = Instant.distantFuture
    let electedAt: Instant
    var checksQuorumFrom: Instant
    /// When the last reply arrived that completed a majority, and how long that had taken.
    private(set) var majorityHeardAt: Instant
    private(set) var roundTrip: Nanoseconds = .zero
    /// False until a reinstatement has proved useful, or a leader that gets no lease could return for ever.
    private(set) var mayBeReinstated: Bool = true
    /// The time until which an earlier leader's lease may be valid. Before it, this leader does not commit, claim
    /// virtual addresses or serve reads.
    var claimableFrom: Instant
    /// The reason for `claimableFrom`, or nil after an upgrade.
    var earlierLeases: EarlierLeases?
    /// The previous leader, if it is known that no other node led in between. That node has stopped using its virtual
    /// addresses by the time its lease ends (`claimableFrom`), so this leader need not wait any longer for those.
    let formerLeader: NodeID?
    /// The latest time at which an earlier leader, or a previous process of this node, can have granted or renewed a
    /// loan of virtual addresses. It determines how long such loans may still be in use.
    var lastInheritedGrantAt: Instant
    /// Whether this process inherited leadership from the node's previous process in an in-place upgrade, instead of
    /// winning an election.
    var isResumed = false
    /// Whether this leader has given up its lease in order to step down or transfer leadership. The lease is never
    /// regained in the same term.
    var leaseSurrendered = false
    /// The index of the no-op entry that starts the term. No read is served before it is committed (etcd#7331).
    let firstIndexOfTerm: LogIndex
    var uncommittedSize: Int
    var handover: LeadershipHandover?
    var stepDown: StepDownState = StepDownState()
    var longLease: LongLease = LongLease()
    /// The reads that are waiting for leadership to be confirmed, ordered by heartbeat round.
    var unconfirmedReads: [UnconfirmedLinearizableRead] = []

    init(log: RaftLog, commit: LogIndex, self id: NodeID, claimableFrom: Instant, formerLeader: NodeID?, now: Instant) {
        firstIndexOfTerm = log.last.index.next
        peers = log.membership.allMembers.filter { $0 != id }.map {
            ReplicationProgress(id: $0, next: log.last.index.next)
        }
        heartbeatDue = now
        electedAt = now
        checksQuorumFrom = now
        majorityHeardAt = now
        self.claimableFrom = claimableFrom
        self.formerLeader = formerLeader
        lastInheritedGrantAt = claimableFrom
        uncommittedSize = log.entries(commit.next, through: log.last.index).reduce(0) { $0 + $1.size }
    }

    /// Returns the leader's earliest deadline other than the next heartbeat round.
    func nextDeadline(now: Instant, commit: LogIndex, last: LogIndex) -> Instant {
        var deadline = commitNoticeDue
        if commit < last && claimableFrom > now { deadline = min(deadline, claimableFrom) }
        if let handover { deadline = min(deadline, handover.deadline) }
        for peer in peers { deadline = min(deadline, peer.loans.nextExpiry) }
        return deadline
    }

    mutating func recordMajority(roundTrip: Nanoseconds, at now: Instant) {
        (self.roundTrip, majorityHeardAt) = (roundTrip, now)
        mayBeReinstated = true
    }

    mutating func reinstate(at now: Instant) {
        (majorityHeardAt, checksQuorumFrom) = (now, now)
        (mayBeReinstated, needsHeartbeat) = (false, true)
    }

    func index(of peer: NodeID) -> Int? { peers.indices.first { peers[$0].id == peer } }

    func progress(of peer: NodeID) -> ReplicationProgress? { peers.first { $0.id == peer } }

    /// Returns the newest heartbeat round that `node` has acknowledged. The leader implicitly acknowledges each round
    /// that it sends.
    func acknowledged(by node: NodeID, self id: NodeID) -> HeartbeatStamp {
        node == id ? stamp : index(of: node).map { peers[$0].acknowledged } ?? .never
    }
}

/// The leader's timers: heartbeats, check-quorum and other deadlines.
extension Raft {
    mutating func tickLeader() {
        clearExpiredPromise()
        renewLongLeaseIfDue()
        guard hasActiveQuorum else { return stepDownWithoutQuorum() }
        if let handover = leadership?.handover, now >= handover.deadline { return handleOverdueHandover(handover) }
        if let due = leadership?.heartbeatDue, now >= due { leadership?.needsHeartbeat = true }
        if let peers = leadership?.peers {
            for position in peers.indices where peers[position].isOverdue(at: now) {
                leadership?.peers[position].probe(from: peers[position].received.next)
            }
        }
        dropRemovedPeers()
        continueStepDown()
        advanceCommit()
        continueMembershipChange()
        serveConfirmedReads()
    }

    /// Whether a majority acknowledged a heartbeat that was sent within the minimum election timeout (check-quorum). A
    /// leader that can only send, or that is only reachable through other nodes, steps down (openraft#2080).
    var hasActiveQuorum: Bool {
        guard let leadership else { return false }
        if leadership.peers.isEmpty || hasRequestedLongLease { return true }
        return now - max(acknowledgedByMajority.sentAt, leadership.checksQuorumFrom) <= timing.minElectionTimeout
    }

    var acknowledgedByMajority: HeartbeatStamp {
        guard let leadership else { return .never }
        return membership.majorityValue { leadership.acknowledged(by: $0, self: id) } ?? .never
    }

    mutating func sendHeartbeatsIfNeeded() {
        guard var leadership, leadership.needsHeartbeat else { return }
        leadership.needsHeartbeat = false
        leadership.heartbeatDue = now + timing.heartbeatInterval
        leadership.stamp = HeartbeatStamp(round: leadership.stamp.round + 1, sentAt: now)
        for position in leadership.peers.indices { leadership.peers[position].sentCommit = commit }
        self.leadership = leadership
        for (position, peer) in leadership.peers.enumerated() {
            let grant = issueGrant(to: position, round: leadership.stamp.round)
            let heartbeat = Heartbeat(term: term, stamp: leadership.stamp, commit: commit, grant: grant)
            send(.heartbeat(heartbeat), to: peer.id)
        }
        serveConfirmedReads()
    }

    mutating func handleHeartbeatReply(_ reply: HeartbeatReply, from sender: NodeID) {
        if deposedLeadership != nil, reply.term == term { countReplyToDeposedLeader(from: sender) }
        guard let position = leadership?.index(of: sender), reply.term == term else { return }
        guard let sent = leadership?.stamp, reply.stamp <= sent else { return }
        if let report = reply.borrower {
            recordDelay(of: report, fromPeerAt: position)
            leadership?.peers[position].loans.handleReport(report, at: now)
        }
        recordAcknowledgement(reply.stamp, ofPeerAt: position)
        leadership?.peers[position].detectRestart(matched: reply.matched)
        recordMatch(reply.matched, of: position, byAppend: false)
        serveConfirmedReads()
    }
}
