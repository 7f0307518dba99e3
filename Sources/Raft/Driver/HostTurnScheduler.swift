import Posix

/// Decides whether the consensus loop has to run the application (`ConsensusHost.turn`) or only has to tell it that the
/// leader lease was extended. Most wakeups consist of nothing but heartbeats.
package struct HostTurnScheduler {
    /// The maximum time between two calls of `ConsensusHost.turn`. It bounds how stale the application's view of values
    /// that heartbeats update can get, such as a peer's last contact time.
    package static let refreshInterval = Nanoseconds.milliseconds(250)

    /// The latest time at which the consensus loop must call the application (`ConsensusHost.turn`) again.
    package private(set) var deadline = Instant.zero
    private var lease: Lease?
    private var connectionChanges: UInt64 = 0
    private var isIdle = false
    private var refreshDue = Instant.zero

    package init() {}

    /// Returns whether the consensus loop can skip calling the application (`ConsensusHost.turn`), given that only
    /// heartbeats have arrived.
    ///
    /// - Parameter connectionChanges: A counter that increases whenever a peer connection opens or closes.
    package func canSkipTurn(_ lease: Lease?, _ connectionChanges: UInt64, at now: Instant) -> Bool {
        isIdle && now < deadline && now < refreshDue && connectionChanges == self.connectionChanges
            && (lease == nil) == (self.lease == nil)
    }

    package mutating func recordTurn(
        _ lease: Lease?, _ connectionChanges: UInt64, _ turn: HostTurnResult, at now: Instant
    ) {
        self.lease = lease
        self.connectionChanges = connectionChanges
        deadline = turn.deadline
        isIdle = turn.isIdle
        refreshDue = now + Self.refreshInterval
    }

    /// Calls `notify` if the leader lease has been extended. `notify` returns the new deadline for the next call of
    /// `ConsensusHost.turn`.
    package mutating func extendLease(_ lease: Lease?, _ notify: (Lease) -> Instant) {
        guard let lease, lease != self.lease else { return }
        self.lease = lease
        deadline = notify(lease)
    }
}
