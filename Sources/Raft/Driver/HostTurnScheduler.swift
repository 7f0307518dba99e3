import Posix

/// Remembers what the host saw in its last turn, in order to decide whether it needs a full turn or only a lease
/// extension. Most turns consist of nothing but heartbeats.
package struct HostTurnScheduler {
    /// The maximum staleness of the host's view of values that heartbeats update, such as a peer's last contact time.
    package static let refreshInterval = Nanoseconds.milliseconds(250)

    /// The latest time at which the host needs its next turn.
    package private(set) var deadline = Instant.zero
    private var lease: Lease?
    private var connectionChanges: UInt64 = 0
    private var isIdle = false
    private var refreshDue = Instant.zero

    package init() {}

    /// Returns whether the host's turn can be skipped, given that only heartbeats have arrived.
    ///
    /// - Parameter connectionChanges: A counter that increases whenever a connection opens or closes.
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

    /// Calls `notify` if the lease has been extended. `notify` returns the new deadline for the host's next turn.
    package mutating func extendLease(_ lease: Lease?, _ notify: (Lease) -> Instant) {
        guard let lease, lease != self.lease else { return }
        self.lease = lease
        deadline = notify(lease)
    }
}
