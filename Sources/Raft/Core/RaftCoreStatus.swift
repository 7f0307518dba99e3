import Posix

package enum RaftRole: Equatable, Sendable {
    case follower
    /// The node is running a pre-vote, which tests whether it could win without disrupting the cluster.
    case preCandidate
    case candidate
    case leader
}

/// The period during which a leader may act alone, for example to hold a virtual address or serve reads.
package struct LeaderLease: Equatable, Sendable {
    package var term: Term
    /// The end of the leader lease on the local clock. Compare it with the current time before every use.
    package var validUntil: Instant
    /// The time until which an earlier leader's lease may be valid. The new leader must not claim virtual addresses or
    /// serve reads before it.
    package var claimableFrom: Instant

    package init(term: Term, validUntil: Instant, claimableFrom: Instant) {
        self.term = term
        self.validUntil = validUntil
        self.claimableFrom = claimableFrom
    }

    package func isHeld(at now: Instant) -> Bool { claimableFrom <= now && now < validUntil }
}

/// A copy of the externally visible state of the Raft core.
package struct RaftCoreStatus: Sendable {
    package var id: NodeID
    package var role: RaftRole
    package var term: Term
    package var leader: NodeID?
    /// The last leader that this node has heard, which it remembers through elections.
    package var leaderContact: (node: NodeID?, at: Instant)
    package var commit: LogIndex
    package var applied: LogIndex
    package var last: LogPosition
    /// The highest index that is durable in the local log.
    package var durable: LogIndex
    package var snapshot: LogIndex
    /// The commit index that is durable on the local disk.
    package var recordedCommit: LogIndex
    package var storage: StorageState
    package var standing: DataStanding.Record
    /// The commit index that this node's disk may keep it from reaching, or zero.
    package var commitAwaitingStorage: LogIndex
    /// The commit index in the first message that this process got from a leader.
    package var firstLeaderCommit: LogIndex?
    /// Whether the applied state may still be older than one that this node served before it restarted.
    package var isReplaying: Bool
    /// The effective membership, which may not be committed yet.
    package var membership: Membership
    package var committedMembership: Membership
    /// The leader lease, or nil if this node is not the leader, has not obtained a lease yet or has surrendered it.
    package var lease: LeaderLease?
    /// The end of the newest long lease that a majority has promised this leader, if any.
    package var longLeaseEnd: Instant?
    /// The length for which this leader has last requested the long lease, or zero.
    package var longLeaseDuration: Nanoseconds
    /// Nil unless this node leads and keeps renewing the long lease.
    package var longLeaseReason: LongLeaseReason?
    /// How long a majority took to acknowledge this leader's last heartbeat.
    package var roundTrip: Nanoseconds
    /// The end of the long lease that this node has promised to honor, unless that is over.
    package var promisedUntil: Instant?
    /// The longest lease duration in the timing of this node or a peer.
    package var longestLease: Nanoseconds
    /// On a leader, whether a quorum has replied recently enough. On other nodes, whether a leader is known.
    package var hasQuorum: Bool
    /// The status of the other members. The list is empty unless this node is the leader.
    package var peers: [PeerReplicationStatus]
    /// The resources (virtual addresses) that a leader has lent to this node, as opposed to those that it holds as the
    /// leader itself.
    package var borrowed: LoansFromLeader?
    package var lending: LeaderLendingStatus
    /// The voter to which this leader would transfer leadership, or nil on other nodes.
    package var nextLeader: NodeID?
    /// Whether the host application has reported that it may be holding virtual addresses without a quorum.
    package var holdsAlone: Bool
    /// Whether a vote for another node waits until the host application has released those addresses.
    package var isVoteWithheld: Bool

    /// Whether the committed membership includes this node. This is how a node learns that it was removed.
    package var isMember: Bool { committedMembership.contains(id) }

    /// Returns whether everything that this node holds or has lent stays valid beyond `instant` without a heartbeat, as
    /// the pause of an upgrade requires.
    package func hasLeases(beyond instant: Instant) -> Bool {
        guard role == .leader else { return borrowed.map { $0.resources.isEmpty || $0.validUntil > instant } ?? true }
        return (longLeaseEnd ?? .zero) > instant && peers.allSatisfy { $0.granted.isEmpty || $0.hasLongGrant }
    }
}

package struct PeerReplicationStatus: Sendable {
    package var id: NodeID
    /// The highest index at which the peer's log is durable and matches the leader's.
    package var matched: LogIndex
    package var lastContact: Instant
    package var isReceivingSnapshot: Bool
    /// Whether the peer responds more than a short lease later than the majority.
    package var isSlow: Bool
    /// Whether the peer has reported in this term that it is willing to borrow virtual addresses from the leader.
    package var acceptsLoans: Bool
    /// The lent resources (virtual addresses) that the peer wants to give back to the leader.
    package var returned: [LendableResourceID]
    /// The resources (virtual addresses) that the peer may be using now or is about to be lent. Only this term's loans
    /// are included. See `LeaderLendingStatus` for earlier terms.
    package var claims: [LendableResourceID]
    /// The resources (virtual addresses) that the leader has already lent to the peer in a heartbeat. Unlike `claims`,
    /// this excludes those that are merely about to be lent.
    package var granted: [LendableResourceID]
    package var wantsLongGrant: Bool
    /// Whether the peer has acknowledged a loan of virtual addresses that is long enough to cover an in-place upgrade.
    package var hasLongGrant: Bool
    /// The time by which this term's long loans of virtual addresses to the peer, which cover an in-place upgrade, have
    /// all expired.
    package var longGrantsEnd: Instant

    package init(
        id: NodeID, matched: LogIndex, lastContact: Instant, isReceivingSnapshot: Bool, acceptsLoans: Bool = false,
        returned: [LendableResourceID] = [], claims: [LendableResourceID] = [], granted: [LendableResourceID] = [],
        wantsLongGrant: Bool = false,
        hasLongGrant: Bool = false, longGrantsEnd: Instant = .zero, isSlow: Bool = false
    ) {
        self.isSlow = isSlow
        self.wantsLongGrant = wantsLongGrant
        self.hasLongGrant = hasLongGrant
        self.longGrantsEnd = longGrantsEnd
        self.id = id
        self.matched = matched
        self.lastContact = lastContact
        self.isReceivingSnapshot = isReceivingSnapshot
        self.acceptsLoans = acceptsLoans
        self.returned = returned
        self.claims = claims
        self.granted = granted
    }
}

extension [PeerReplicationStatus] {
    /// The peer that can take over soonest.
    package var bestSuccessor: NodeID? {
        let prompt = filter { !$0.isSlow }
        return (prompt.isEmpty ? self : prompt).max { ($0.matched, $1.id) < ($1.matched, $0.id) }?.id
    }
}

/// The information that the application on top of Raft needs in order to lend virtual addresses safely, in particular
/// about the loans of earlier leaders.
package struct LeaderLendingStatus: Sendable {
    /// Whether this node is the leader and has applied everything that was committed in earlier terms.
    package var hasAppliedEarlierTerms: Bool
    /// Whether this node has applied every entry that was in its log at startup.
    package var hasReplayed: Bool
    /// The time until which followers may still use virtual addresses that earlier leaders lent them for the regular
    /// duration. It is `distantFuture` unless this node is the leader.
    package var inheritedGrantsEnd: Instant
    /// The time until which followers may still use virtual addresses that earlier leaders lent them for the longer
    /// duration of an in-place upgrade. It is `distantFuture` unless this node is the leader.
    package var inheritedLongGrantsEnd: Instant
    /// Whether this leader inherited its term from the node's previous process in an in-place upgrade, instead of
    /// winning an election.
    package var isResumed: Bool
    /// The maximum time, on any node's clock, that a regular loan of virtual addresses lasts unless it is renewed.
    package var maxGrantDuration: Nanoseconds
    package var maxLongGrantDuration: Nanoseconds
    /// The previous leader, which no longer uses its old virtual addresses once its lease has ended
    /// (`LeaderLease.claimableFrom`). Nil if it is not known.
    package var formerLeader: NodeID?
    /// The random ID by which the leader identifies this process when it lends virtual addresses to it.
    package var boot: UInt64
}

package enum MembershipChange: Equatable, Sendable {
    case addLearner(NodeID)
    /// Adds a node that starts as a non-voter and is promoted automatically once it has caught up.
    case addVoter(NodeID)
    /// Promotes a learner that has caught up to a voter.
    case promote(NodeID)
    /// Makes a voter a learner.
    case demote(NodeID)
    case remove(NodeID)
}

package enum MembershipChangeError: Error, Equatable, Sendable, CustomStringConvertible {
    case notLeader(leader: NodeID?)
    /// Another membership change is in progress, or no entry of this term has been committed yet. Retry soon.
    case changeInProgress
    case alreadyMember
    case notMember
    case tooManyMembers
    /// The learner's log is still too far behind. Retry soon.
    case notCaughtUp
    case lastVoter

    package var description: String {
        switch self {
        case .notLeader: "this node is not the leader"
        case .changeInProgress: "another membership change is in progress"
        case .alreadyMember: "it is already a member"
        case .notMember: "it is not a member"
        case .tooManyMembers: "the cluster has reached its maximum number of members"
        case .notCaughtUp: "its log has not caught up yet"
        case .lastVoter: "it is the last voter"
        }
    }
}

package enum LeadershipTransferError: Error, Equatable, Sendable, CustomStringConvertible {
    case notLeader(leader: NodeID?)
    case alreadyInProgress
    /// Leadership cannot be transferred, because there is no other voter or the requested target is not a voter.
    case noTarget
    case rolledBack

    package var description: String {
        switch self {
        case .notLeader: "this node is not the leader"
        case .alreadyInProgress: "a handover is already in progress"
        case .noTarget: "there is no voter to hand over to"
        case .rolledBack: "this node was rolled back to an older copy, and would vote for no successor"
        }
    }
}

extension Raft {
    /// Returns the log entry at `index`, or nil if it is beyond the log or has been compacted.
    package func entry(at index: LogIndex) -> LogEntry? { log.entry(at: index) }

    var peerStatuses: [PeerReplicationStatus] {
        (leadership?.peers ?? []).filter { $0.removal == nil || $0.loans.isActive }.map { peer in
            var isReceivingSnapshot = false
            if case .snapshot = peer.mode { isReceivingSnapshot = true }
            return PeerReplicationStatus(
                id: peer.id, matched: peer.matched, lastContact: peer.lastContact,
                isReceivingSnapshot: isReceivingSnapshot,
                acceptsLoans: peer.loans.report?.acceptsLoans == true, returned: peer.loans.report?.returned ?? [],
                claims: peer.loans.claims, granted: peer.loans.inUse.map(\.resource),
                wantsLongGrant: peer.loans.report?.wantsLongGrant == true,
                hasLongGrant: peer.loans.holdsLongGrant(asOf: peer.acknowledged.round),
                longGrantsEnd: peer.loans.longGrantsEnd, isSlow: isSlowerThanMajority(peer))
        }
    }

    package var status: RaftCoreStatus {
        let peers = peerStatuses
        return RaftCoreStatus(
            id: id, role: role, term: term, leader: leader, leaderContact: (contact.leader, contact.at),
            commit: commit, applied: applied, last: log.last,
            durable: writes.durable, snapshot: snapshotIndex, recordedCommit: recordedCommit, storage: storage,
            standing: standing.record,
            commitAwaitingStorage: commitAwaitingStorage, firstLeaderCommit: firstLeaderCommit,
            isReplaying: isReplaying,
            membership: membership,
            committedMembership: log.membership(at: commit), lease: lease,
            longLeaseEnd: longLeaseEnd, longLeaseDuration: leadership?.longLease.duration ?? .zero,
            longLeaseReason: longLeaseReason, roundTrip: leadership?.roundTrip ?? .zero,
            promisedUntil: activePromise?.until, longestLease: longestLease,
            hasQuorum: leadership != nil ? hasActiveQuorum : leader != nil, peers: peers, borrowed: borrowed,
            lending: lendingStatus, nextLeader: mostUpToDateVoter(among: peers), holdsAlone: loneHold != nil,
            isVoteWithheld: isVoteWithheld)
    }

    private var lendingStatus: LeaderLendingStatus {
        LeaderLendingStatus(
            hasAppliedEarlierTerms: leadership.map { applied >= $0.firstIndexOfTerm.previous } ?? false,
            hasReplayed: applied >= recoveredThrough,
            inheritedGrantsEnd: leadership.map { $0.lastInheritedGrantAt + timing.leaseWaitTime } ?? .distantFuture,
            inheritedLongGrantsEnd: leadership.map { $0.lastInheritedGrantAt + timing.longLeaseWaitTime }
                ?? .distantFuture,
            isResumed: leadership?.isResumed ?? false, maxGrantDuration: timing.leaseWaitTime,
            maxLongGrantDuration: timing.longLeaseWaitTime,
            formerLeader: leadership?.formerLeader, boot: boot)
    }
}
