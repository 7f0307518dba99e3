import Posix

/// The application that runs on top of Raft: a replicated state machine, and whatever acts under the leader's lease.
/// Methods are called on the consensus thread and must not block, because that would delay heartbeats.
package protocol RaftApplication: AnyObject, SendableMetatype {
    associatedtype Outcome: Sendable

    /// Throws unless `apply` can decode the command. Every command passes this check before it enters the log. It may
    /// be called from any thread.
    static func validate(_ command: [UInt8]) throws(BinaryDecodingError)
    /// The newest applied entry whose effect must survive a restart without a quorum (see `ServedStateSelector`).
    var lastDurableChange: LogIndex { get }
    /// Called at startup if no commit index was found on disk, with the log entries that follow the snapshot, so that
    /// the application can serve them provisionally until a leader confirms what is committed.
    func assumeCommitted(_ entries: [LogEntry])
    /// Applies a committed command. Every node applies the same commands in the same order. An undecodable command must
    /// change nothing and throw. The node then stops, because other nodes may have applied the command.
    func apply(_ command: [UInt8], at position: LogPosition) throws(UnreadableEntryError) -> Outcome
    /// Takes a cheap copy of the applied state and returns a closure that encodes it later on the snapshot thread.
    func snapshotEncoder() -> SnapshotEncoder
    /// Replaces the applied state with one that `snapshotEncoder` produced on this or another node. If it throws, the
    /// state must be unchanged.
    func restore(_ state: [UInt8], through index: LogIndex) throws(SnapshotRestoreError)
    /// Lets the application act on the current Raft state. It is called at the end of each iteration of the consensus
    /// loop, and no later than the deadline that the previous call returned. After a result with `isIdle` set, it is
    /// only called periodically and when something other than a lease expiry has changed.
    func turn(_ view: RaftApplicationTurnContext) -> RaftApplicationTurnResult
    /// Called instead of the more expensive `turn` when the application is idle and heartbeats have merely extended the
    /// leader lease. Returns the deadline for the next call of `turn`.
    func didExtendLease(_ lease: LeaderLease) -> Instant
    /// Called when this node surrenders the leader lease of `term`. The application must withdraw everything tied to
    /// it, such as virtual addresses, and then call `RaftNode.didWithdrawLease`.
    func didSurrender(lease term: Term)
    /// Called on a leader that should leave, once `successor` could be elected. The application should move its clients
    /// there and call `RaftNode.transferLeadership`. For a bad disk, the call is repeated while the node leads.
    func handOver(to successor: NodeID)
    /// Delivers the latest data that another node published with `RaftNode.publish(info:)`.
    func didReceive(info: [UInt8], from node: NodeID, at now: Instant)
    /// Delivers a message that another node sent with `RaftNode.send(peerMessage:to:)`. An idle application gets no
    /// `turn` for it, unless it calls `RaftNode.perform`.
    func didReceive(peerMessage: [UInt8], from node: NodeID)
    /// Sends a copy of a message without retransmissions. The peer's application authenticates it, and passes it to
    /// `RaftNode.receiveDatagram`.
    func sendDatagram(_ message: RaftMessage, from node: NodeID, to address: SocketAddress)
    /// Passes the application an unauthenticated connection to the Raft port that is not meant for consensus, such as a
    /// peer cache fetch (see `NonRaftConnectionPreface`). The application takes ownership of the descriptor.
    func didReceive(hostConnection: Int32, _ tag: UInt64)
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

/// The requests that the application on top of Raft returns from `RaftApplication.turn` in an iteration of the
/// consensus loop.
package struct RaftApplicationTurnResult: Sendable {
    /// The latest time at which the consensus loop must call the application (`RaftApplication.turn`) again.
    package var deadline: Instant
    /// The resources (virtual addresses) that this node lends to each peer while it is the leader. This is always the
    /// complete set, so an omitted resource is recalled.
    package var lent: [NodeID: [LendableResourceID]]
    package var longGrantees: Set<NodeID>
    /// This node's preferences for borrowing virtual addresses from the leader, or nil if it does not take part in
    /// lending.
    package var borrowerRequest: LoanPreferences?
    /// Whether the consensus loop may skip calling `RaftApplication.turn` while heartbeats merely extend the leader
    /// lease.
    package var isIdle: Bool
    /// False if the application does nothing that requires the leader lease, such as holding virtual addresses. A
    /// single-node cluster then skips periodic heartbeats.
    package var needsLease: Bool
    /// Whether the application may be holding virtual addresses without a quorum. The node then helps no other node to
    /// a lease.
    package var holdsAlone: Bool
    package var mayHoldAlone: Bool
    package var hasCostlyRenewals: Bool = false

    package init(
        deadline: Instant, lent: [NodeID: [LendableResourceID]] = [:], longGrantees: Set<NodeID> = [],
        borrowerRequest: LoanPreferences? = nil,
        isIdle: Bool = false, needsLease: Bool = true, holdsAlone: Bool = false, mayHoldAlone: Bool = false
    ) {
        self.deadline = deadline
        self.lent = lent
        self.longGrantees = longGrantees
        self.borrowerRequest = borrowerRequest
        self.isIdle = isIdle
        self.needsLease = needsLease
        self.holdsAlone = holdsAlone
        self.mayHoldAlone = mayHoldAlone
    }
}

extension Raft {
    /// Call this before the next heartbeat can renew a loan, because the application has already started to use the
    /// addresses that it no longer lends.
    package mutating func apply(_ result: RaftApplicationTurnResult, at now: Instant) {
        lend(result.lent, longGrantees: result.longGrantees, at: now)
        borrow(result.borrowerRequest, at: now)
        hostNeedsLease = result.needsLease
        hostMayHoldAlone = result.mayHoldAlone
        hostHasCostlyRenewals = result.hasCostlyRenewals
        setHoldsAlone(result.holdsAlone, at: now)
    }
}

/// The consensus state that is passed to the application (`RaftApplication.turn`) at the end of an iteration of the
/// consensus loop.
package struct RaftApplicationTurnContext: Sendable {
    package let now: Instant
    package let raft: RaftCoreStatus
    package let connected: [NodeID]
    /// The total number of peer connections opened so far. An increase may mean that a peer has a new process that has
    /// not received anything yet.
    package let openedConnections: UInt64
    /// The problems that currently keep this node or its peers from taking part in the cluster.
    package let problems: [ConsensusProblem]
    /// Whether a write to this node's disk has stalled within the last seconds.
    package let isDiskSlow: Bool
    /// Whether nothing is being committed although there is a quorum.
    package let isLogStalled: Bool
}
