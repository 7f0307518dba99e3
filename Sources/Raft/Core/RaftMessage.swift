import Posix

/// A Raft message between two nodes. The `term` of a message is always the sender's current term.
package enum RaftMessage: Hashable, Sendable {
    /// Asks whether the receiver would vote for the sender in the sender's next term. It changes no state at the
    /// receiver (Raft thesis section 9.6).
    case preVoteRequest(VoteRequest)
    case preVoteReply(VoteReply)
    case voteRequest(VoteRequest)
    case voteReply(VoteReply)
    case heartbeat(Heartbeat)
    case heartbeatReply(HeartbeatReply)
    case appendRequest(AppendRequest)
    case appendReply(AppendReply)
    case snapshotChunk(SnapshotChunk)
    case snapshotReply(SnapshotReply)
    /// The reply to a leader of an older term, which makes that leader step down.
    case newerTerm(NewerTermNotice)
    case leaseReleased(LeaseReleased)
    case timeoutNow(TimeoutNow)
    case longLeaseRequest(LongLeaseRequest)
    case longLeaseGrant(LongLeaseGrant)
    case proposal(ForwardedProposal)
    case proposalRefused(ProposalRefused)
    case readRequest(ReadIndexRequest)
    case readReply(ReadIndexReply)

    /// The connection that carries a message. Bulk messages have their own connection, so that heartbeats never queue
    /// behind them.
    package enum Lane: Equatable, Sendable {
        case control
        case bulk
    }

    package var lane: Lane {
        switch self {
        case .appendRequest, .snapshotChunk, .proposal: .bulk
        case .preVoteRequest, .preVoteReply, .voteRequest, .voteReply, .heartbeat, .heartbeatReply, .appendReply,
            .snapshotReply, .newerTerm, .leaseReleased, .timeoutNow, .longLeaseRequest, .longLeaseGrant,
            .proposalRefused,
            .readRequest, .readReply:
            .control
        }
    }
}

package struct VoteRequest: Hashable, Sendable {
    package var term: Term
    /// A random campaign ID that the reply echoes. Votes are requested while the candidate's own vote is still being
    /// written, so a candidate that crashed and lost that write must not count replies to its earlier campaign.
    package var attempt: UInt64
    /// The position of the candidate's last log entry.
    package var last: LogPosition
    /// The term up to which the candidate knows that all leaders have released their leases, so that voters need not
    /// wait for those to expire.
    package var releasedThrough: Term

    package init(term: Term, attempt: UInt64, last: LogPosition, releasedThrough: Term) {
        self.term = term
        self.attempt = attempt
        self.last = last
        self.releasedThrough = releasedThrough
    }
}

package struct VoteReply: Hashable, Sendable {
    package var term: Term
    package var attempt: UInt64
    package var granted: Bool
    /// The voter's last contact with a leader, from which the new leader computes how long an old lease can last.
    package var contact: LeaderContactAge

    package init(term: Term, attempt: UInt64, granted: Bool, contact: LeaderContactAge) {
        self.term = term
        self.attempt = attempt
        self.granted = granted
        self.contact = contact
    }
}

/// Describes how long ago a voter last heard from a leader, measured on the voter's clock.
package struct LeaderContactAge: Hashable, Sendable {
    /// The term of the leader that the voter last heard from, or nil if it has heard from none since it started. A
    /// restart may have erased a contact, so `age` is then the voter's uptime.
    package var term: Term?
    package var age: Nanoseconds
    /// The term whose leader the voter promised a long lease, or zero if there is no such promise.
    package var promisedTerm: Term
    /// The maximum remaining duration of that long lease. A new leader must wait for it to expire.
    package var promiseRemaining: Nanoseconds
    /// The newest term in which the voter was leader or heard from one since it started.
    package var newestLeaderTerm: Term
    package var uptime: Nanoseconds

    package init(
        term: Term?, age: Nanoseconds, promisedTerm: Term = .zero, promiseRemaining: Nanoseconds = .zero,
        newestLeaderTerm: Term = .zero,
        uptime: Nanoseconds = .zero
    ) {
        self.term = term
        self.age = age
        self.promisedTerm = promisedTerm
        self.promiseRemaining = promiseRemaining
        self.newestLeaderTerm = newestLeaderTerm
        self.uptime = uptime
    }
}

/// Identifies a heartbeat round and its send time on the leader's clock. Followers echo it unchanged.
package struct HeartbeatStamp: Hashable, Comparable, Sendable {
    /// The heartbeat's sequence number, which starts at 1 in each term and increases with each broadcast to the
    /// followers.
    package var round: UInt64
    package var sentAt: Instant

    package init(round: UInt64, sentAt: Instant) {
        self.round = round
        self.sentAt = sentAt
    }

    package static let never = HeartbeatStamp(round: 0, sentAt: .zero)
    package static func < (left: HeartbeatStamp, right: HeartbeatStamp) -> Bool { left.round < right.round }
}

package struct Heartbeat: Hashable, Sendable {
    package var term: Term
    package var stamp: HeartbeatStamp
    package var commit: LogIndex
    /// The virtual addresses that the leader lends to the follower that receives this heartbeat, or nil if there are no
    /// loans.
    package var grant: LoanGrantToFollower?

    package init(term: Term, stamp: HeartbeatStamp, commit: LogIndex, grant: LoanGrantToFollower? = nil) {
        self.term = term
        self.stamp = stamp
        self.commit = commit
        self.grant = grant
    }
}

/// A follower's reply to a heartbeat, sent without waiting for the disk. Its only promise is not to help elect another
/// leader during the lease, which a restarted node honors without any stored state.
package struct HeartbeatReply: Hashable, Sendable {
    package var term: Term
    package var stamp: HeartbeatStamp
    /// The highest index at which the follower's log is durable and matches the leader's.
    package var matched: LogIndex
    /// The follower's report on borrowing virtual addresses from the leader, or nil if it has borrowed none and does
    /// not take part in lending.
    package var borrower: LoanStatusReport?

    package init(term: Term, stamp: HeartbeatStamp, matched: LogIndex, borrower: LoanStatusReport? = nil) {
        self.term = term
        self.stamp = stamp
        self.matched = matched
        self.borrower = borrower
    }
}

package struct AppendRequest: Hashable, Sendable {
    package var term: Term
    /// The position of the entry just before `entries` (prevLogIndex and prevLogTerm in the Raft paper).
    package var previous: LogPosition
    package var entries: [LogEntry]
    package var commit: LogIndex

    package init(term: Term, previous: LogPosition, entries: [LogEntry], commit: LogIndex) {
        self.term = term
        self.previous = previous
        self.entries = entries
        self.commit = commit
    }
}

package struct AppendReply: Hashable, Sendable {
    package var term: Term
    package var outcome: Outcome

    package enum Outcome: Hashable, Sendable {
        /// The follower's log is durable and matches the leader's up to this index. The acknowledgement is cumulative.
        case matched(LogIndex)
        /// The follower's log matches up to this index, but only in memory. This serves flow control alone, and counts
        /// toward no commit.
        case buffered(LogIndex)
        /// The follower's log lacks the request's `previous` entry, whose index was `rejected`. `hint` is the last
        /// position at which the logs can match.
        case conflict(rejected: LogIndex, hint: LogPosition)
    }

    package init(term: Term, outcome: Outcome) {
        self.term = term
        self.outcome = outcome
    }
}

package struct SnapshotChunk: Hashable, Sendable {
    package var term: Term
    /// The position of the last entry that the snapshot covers.
    package var last: LogPosition
    package var membership: Membership
    package var totalBytes: UInt64
    package var offset: UInt64
    package var bytes: [UInt8]

    package init(
        term: Term, last: LogPosition, membership: Membership, totalBytes: UInt64, offset: UInt64, bytes: [UInt8]
    ) {
        self.term = term
        self.last = last
        self.membership = membership
        self.totalBytes = totalBytes
        self.offset = offset
        self.bytes = bytes
    }
}

package struct SnapshotReply: Hashable, Sendable {
    package var term: Term
    /// The last log position of the snapshot that this reply refers to.
    package var last: LogPosition
    /// The number of snapshot bytes that the follower has received. A restart resets it to 0.
    package var received: UInt64

    package init(term: Term, last: LogPosition, received: UInt64) {
        self.term = term
        self.last = last
        self.received = received
    }
}

package struct NewerTermNotice: Hashable, Sendable {
    package var term: Term
    package init(term: Term) { self.term = term }
}

/// Announces that the leader of `term` has permanently surrendered its lease and withdrawn everything tied to it, such
/// as virtual addresses, so that a successor need not wait for the lease to expire.
package struct LeaseReleased: Hashable, Sendable {
    package var term: Term
    package init(term: Term) { self.term = term }
}

/// Tells the target of a leadership transfer to campaign immediately, without a pre-vote (Raft thesis section 3.10). It
/// implies that the sender's lease is released.
package struct TimeoutNow: Hashable, Sendable {
    package var term: Term
    package init(term: Term) { self.term = term }
}

/// A leader's request for a long lease.
package struct LongLeaseRequest: Hashable, Sendable {
    package var term: Term
    /// The time on the leader's clock from which the lease runs.
    package var sentAt: Instant
    /// The length of the lease, or nil for `RaftTiming.longLeaseDuration`. Only a voter that has announced it can read a
    /// step.
    package var step: Nanoseconds?

    package init(term: Term, sentAt: Instant, step: Nanoseconds?) {
        self.term = term
        self.sentAt = sentAt
        self.step = step
    }
}

/// A voter's promise to honor the long lease that the leader requested. It echoes the request, once the promise is
/// durable.
package struct LongLeaseGrant: Hashable, Sendable {
    package var term: Term
    package var sentAt: Instant
    package var step: Nanoseconds?

    package init(term: Term, sentAt: Instant, step: Nanoseconds?) {
        self.term = term
        self.sentAt = sentAt
        self.step = step
    }
}

package struct ForwardedProposal: Hashable, Sendable {
    package var id: ProposalID
    package var command: [UInt8]

    package init(id: ProposalID, command: [UInt8]) {
        self.id = id
        self.command = command
    }
}

package struct ProposalRefused: Hashable, Sendable {
    package var id: ProposalID
    package var reason: ProposalFailure

    package init(id: ProposalID, reason: ProposalFailure) {
        self.id = id
        self.reason = reason
    }
}

package struct ReadIndexRequest: Hashable, Sendable {
    package var id: LinearizableReadID
    package init(id: LinearizableReadID) { self.id = id }
}

package struct ReadIndexReply: Hashable, Sendable {
    package var id: LinearizableReadID
    package var outcome: Outcome

    package enum Outcome: Hashable, Sendable {
        /// The read index. The read is linearizable once the requesting node has applied this index.
        case index(LogIndex)
        case refused(LinearizableReadFailure)
    }

    package init(id: LinearizableReadID, outcome: Outcome) {
        self.id = id
        self.outcome = outcome
    }
}
