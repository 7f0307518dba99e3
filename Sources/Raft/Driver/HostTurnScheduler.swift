import Posix

/// Remembers what the host saw in its last turn, in order to decide whether it needs a full turn or only a lease
/// extension. Most turns consist of nothing but heartbeats.
package struct HostTurnScheduler {
    /// The maximum staleness of the host's view of values that heartbeats update, such as a peer's last contact time.
    package static let refreshPause = Nanoseconds.milliseconds(250)

    /// The latest time at which the host needs its next turn.
    package private(set) var deadline = Instant.zero
    private var lease: Lease?
    private var turnover: UInt64 = 0
    private var isSettled = false
    private var refreshDue = Instant.zero

    package init() {}

    /// Returns whether the host's turn can be skipped, given that only heartbeats have arrived.
    ///
    /// - Parameter connectionChanges: A counter that increases whenever a connection opens or closes.
    package func isCalm(_ lease: Lease?, _ turnover: UInt64, at now: Instant) -> Bool {
        isSettled && now < deadline && now < refreshDue && turnover == self.turnover
            && (lease == nil) == (self.lease == nil)
    }

    package mutating func saw(_ lease: Lease?, _ turnover: UInt64, _ turn: HostTurnResult, at now: Instant) {
        self.lease = lease
        self.turnover = turnover
        deadline = turn.deadline
        isSettled = turn.isSettled
        refreshDue = now + Self.refreshPause
    }

    /// Calls `notify` if the lease has been extended. `notify` returns the new deadline for the host's next turn.
    package mutating func extend(_ lease: Lease?, _ tell: (Lease) -> Instant) {
        guard let lease, lease != self.lease else { return }
        self.lease = lease
        deadline = tell(lease)
    }
}
