import Posix

/// The work that the Raft core asks its driver to do, like `RaftReady` in etcd/raft.
///
/// The required order is: withdraw everything tied to `surrenderedLease`, send `messages`, queue `write`, apply
/// `committed`, install `restore`, and complete reads and proposals. No step waits for the disk. The core holds back
/// messages that depend on a write until `Raft.didPersist` reports that write.
package struct RaftReady: Hashable, Sendable {
    package var messages: [OutgoingMessage] = []
    package var write: RaftDiskWrite?
    /// The committed entries to apply, in order and without gaps. Call `Raft.didApply(through:at:)` afterwards.
    package var committed: [LogEntry] = []
    /// A snapshot from the leader that has not been stored yet. Either replace the applied state with it and call
    /// `Raft.didRestore`, or keep the current state and call `Raft.didReject`.
    package var restore: RaftSnapshot?
    package var servedReads: [ConfirmedLinearizableRead] = []
    package var failedReads: [FailedLinearizableRead] = []
    package var failedProposals: [FailedProposal] = []
    /// The term whose leader lease this node has just surrendered. Withdraw everything tied to the lease, such as
    /// virtual addresses, then call `Raft.didWithdrawLease(_:at:)`.
    package var surrenderedLease: Term?
    /// Set once this leader should leave, and a successor could be elected. Call `Raft.transferLeadership`.
    package var abdication: Abdication?
    package var standingEvents: [DataStanding.Event] = []

    package init() {}

    package var isEmpty: Bool { self == RaftReady() }
}

package struct OutgoingMessage: Hashable, Sendable {
    package var to: NodeID
    package var message: RaftMessage

    package init(to: NodeID, message: RaftMessage) {
        self.to = to
        self.message = message
    }
}

/// A request to make Raft state durable. Tickets must be written in ID order, and a crash may only lose what follows
/// the last valid record. Several tickets may be in flight, and one call of `Raft.didPersist` for the newest durable
/// ticket covers them all.
package struct RaftDiskWrite: Hashable, Sendable {
    package struct ID: Hashable, Comparable, Sendable {
        package var number: UInt64
        package init(_ number: UInt64) { self.number = number }
        package static func < (left: ID, right: ID) -> Bool { left.number < right.number }
    }

    package var id: ID
    /// The new hard state, or nil if it is unchanged.
    package var hardState: HardState?
    /// A snapshot received from the leader. It replaces the whole log, and `entries` follow it.
    package var snapshot: RaftSnapshot?
    /// The entries to append. They overwrite the log from the index of the first one onward.
    package var entries: [LogEntry]
    /// The commit index to persist. It is written last, so that it never points beyond the durable log.
    package var commit: LogPosition?

    package init(
        id: ID, hardState: HardState?, snapshot: RaftSnapshot?, entries: [LogEntry], commit: LogPosition? = nil
    ) {
        self.commit = commit
        self.id = id
        self.hardState = hardState
        self.snapshot = snapshot
        self.entries = entries
    }
}

/// A read that is now linearizable, because the local state machine has applied at least `index`.
package struct ConfirmedLinearizableRead: Hashable, Sendable {
    package var id: LinearizableReadID
    package var index: LogIndex

    package init(id: LinearizableReadID, index: LogIndex) {
        self.id = id
        self.index = index
    }
}

package struct FailedLinearizableRead: Hashable, Sendable {
    package var id: LinearizableReadID
    package var reason: LinearizableReadFailure

    package init(id: LinearizableReadID, reason: LinearizableReadFailure) {
        self.id = id
        self.reason = reason
    }
}

package struct FailedProposal: Hashable, Sendable {
    package var id: ProposalID
    package var reason: ProposalFailure

    package init(id: ProposalID, reason: ProposalFailure) {
        self.id = id
        self.reason = reason
    }
}

/// The reason why a proposal failed. In every case except `superseded` the command was not appended, so retrying is
/// safe.
package enum ProposalFailure: Error, Hashable, Sendable {
    /// The node is not the leader. `leader` is the leader that it knows of, if any.
    case notLeader(leader: NodeID?)
    /// Too many bytes are waiting to be committed. Retry later.
    case overloaded
    /// The leader's disk has no space for the command. Retry once space has been freed.
    case diskFull
    /// The leader cannot write to its disk, and neither can a quorum without it. Retry once the disks have recovered.
    case storageFailed
    /// The command exceeds `RaftLimits.maxProposalBytes`.
    case tooLarge
    /// A leadership transfer is in progress. Retry soon.
    case handingOver
    /// Another leader's entry overwrote the proposal in the local log. The outcome is unknown, because another node may
    /// still have the entry.
    case superseded
}

package enum LinearizableReadFailure: Error, Hashable, Sendable {
    case notLeader(leader: NodeID?)
    /// More than `RaftLimits.maxPendingReads` reads are waiting. Retry later.
    case overloaded
}

/// The Raft state that a node reads from its disk at startup.
package struct RecoveredRaftState: Sendable {
    package var hardState: HardState
    package var snapshot: RaftSnapshot?
    /// The log entries, without gaps. They may include entries that the snapshot covers.
    package var entries: [LogEntry]
    /// The last persisted commit index. It is nil if its file was lost, or if an older release that does not maintain
    /// the file was the last to use the data directory.
    package var commit: LogPosition?
    /// The membership to use if neither the snapshot nor the entries contain one. It is identical on all founding
    /// nodes, and has no voters on a node that joins a running cluster.
    package var initialMembership: Membership
    /// False if the disk could only be read, so that the newest writes may exist only in the page cache.
    package var isDurable: Bool
    /// A time by which the process that stored this state had ended, if one is known. Loading can take seconds.
    package var writerEndedBy: Instant?

    package init(
        hardState: HardState = HardState(), snapshot: RaftSnapshot? = nil, entries: [LogEntry] = [],
        commit: LogPosition? = .zero, initialMembership: Membership, isDurable: Bool = true,
        writerEndedBy: Instant? = nil
    ) {
        self.writerEndedBy = writerEndedBy
        self.isDurable = isDurable
        self.commit = commit
        self.hardState = hardState
        self.snapshot = snapshot
        self.entries = entries
        self.initialMembership = initialMembership
    }
}
