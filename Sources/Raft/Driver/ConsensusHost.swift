import Posix

/// The application that runs on top of Raft: a replicated state machine, and whatever acts under the leader's lease.
/// Methods are called on the consensus thread and must not block, because that would delay heartbeats.
package protocol ConsensusHost: AnyObject, SendableMetatype {
    associatedtype Outcome: Sendable

    /// Throws unless `apply` can decode the command. Every command passes this check before it enters the log. It may
    /// be called from any thread.
    static func validate(_ command: [UInt8]) throws(BinaryDecodingError)
    /// The newest applied entry whose effect must survive a restart without a quorum (see `ServedState`).
    var lastDurableChange: LogIndex { get }
    /// Called before the first turn if the commit index is unknown, with the entries that follow the restored snapshot.
    func assumeCommitted(_ entries: [LogEntry])
    /// Applies a committed command. Every node applies the same commands in the same order. An undecodable command must
    /// change nothing and throw. The node then stops, because other nodes may have applied the command.
    func apply(_ command: [UInt8], at position: LogPosition) throws(UnreadableEntryError) -> Outcome
    /// Takes a cheap copy of the applied state and returns a closure that encodes it later on the snapshot thread.
    func snapshotEncoder() -> SnapshotEncoder
    /// Replaces the applied state with one that `snapshotEncoder` produced on this or another node. If it throws, the
    /// state must be unchanged.
    func restore(_ state: [UInt8], through index: LogIndex) throws(SnapshotRestoreError)
    /// Called at the end of each turn of the consensus loop, and no later than the deadline that the previous call
    /// returned. After a result with `isIdle` set, it is only called periodically and when something other than a lease
    /// expiry has changed.
    func turn(_ view: HostTurnContext) -> HostTurnResult
    /// Called instead of `turn` when the host is idle and the lease has merely been extended. Returns the deadline for
    /// the next `turn`.
    func leaseExtended(_ lease: Lease) -> Instant
    /// Called when the lease of `term` is surrendered. The host must withdraw everything tied to it and then call
    /// `RaftNode.leaseWithdrawn`.
    func surrendered(lease term: Term)
    /// Delivers the latest data that another node published with `RaftNode.publish(info:)`.
    func received(info: [UInt8], from node: NodeID, at now: Instant)
    /// Delivers a message that another node sent with `RaftNode.send(peerMessage:to:)`.
    func received(peerMessage: [UInt8], from node: NodeID)
    /// Hands over an unauthenticated connection to the Raft port that is not meant for consensus (see
    /// `HostConnectionPreface`). The host takes ownership of the descriptor.
    func received(hostConnection: Int32, _ tag: UInt64)
}

package struct UnreadableEntryError: Error, Equatable, Sendable, CustomStringConvertible {
    package let reason: String
    package init(_ reason: String) { self.reason = reason }
    package var description: String { reason }
}

package struct SnapshotRestoreError: Error, Equatable, Sendable, CustomStringConvertible {
    package let reason: String
    package init(_ reason: String) { self.reason = reason }
    package var description: String { reason }
}

/// The host's requests to Raft at the end of a turn.
package struct HostTurnResult: Sendable {
    /// The latest time at which the host needs its next turn.
    package var deadline: Instant
    /// The resources that this node lends to each peer while it is the leader. Every turn returns the complete set.
    package var lent: [NodeID: [LendableResource]]
    package var longGrantees: Set<NodeID>
    /// The host's borrowing preferences, or nil if it does not take part in lending.
    package var borrowerRequest: BorrowerRequest?
    /// Whether the host can skip turns in which nothing happens except lease extensions.
    package var isIdle: Bool
    /// False if the host does nothing that requires the leader lease.
    package var needsLease: Bool

    package init(
        deadline: Instant, lent: [NodeID: [LendableResource]] = [:], longGrantees: Set<NodeID> = [],
        borrowerRequest: BorrowerRequest? = nil,
        isIdle: Bool = false, needsLease: Bool = true
    ) {
        self.deadline = deadline
        self.lent = lent
        self.longGrantees = longGrantees
        self.borrowerRequest = borrowerRequest
        self.isIdle = isIdle
        self.needsLease = needsLease
    }
}

/// The consensus state that is passed to the host at the end of a turn.
package struct HostTurnContext: Sendable {
    package let now: Instant
    package let raft: RaftCoreStatus
    package let connected: [NodeID]
    /// The total number of peer connections opened so far. An increase may mean that a peer has a new process that has
    /// not received anything yet.
    package let openedConnections: UInt64
    /// The problems that currently keep this node or its peers from taking part in the cluster.
    package let problems: [ConsensusProblem]
}
