import Posix

/// Decides whether the consensus loop has to run the application (`RaftApplication.turn`) or only has to tell it that
/// the leader lease was extended. Most wakeups consist of nothing but heartbeats.
package struct RaftApplicationTurnScheduler {
    /// The maximum time between two calls of `RaftApplication.turn`. It bounds how stale the application's view of
    /// values that heartbeats update can get, such as a peer's last contact time.
    package static let refreshInterval = Nanoseconds.milliseconds(250)

    /// The latest time at which the consensus loop must call the application (`RaftApplication.turn`) again.
    package private(set) var deadline = Instant.zero
    private var lease: LeaderLease?
    private var connectionChanges: UInt64 = 0
    private var isIdle = false
    private var refreshDue = Instant.zero

    package init() {}

    /// Returns whether the consensus loop can skip calling the application (`RaftApplication.turn`), given that only
    /// heartbeats have arrived.
    ///
    /// - Parameter connectionChanges: A counter that increases whenever a peer connection opens or closes.
    package func canSkipTurn(_ lease: LeaderLease?, _ connectionChanges: UInt64, at now: Instant) -> Bool {
        isIdle && now < deadline && now < refreshDue && connectionChanges == self.connectionChanges
            && (lease == nil) == (self.lease == nil)
    }

    package mutating func recordTurn(
        _ lease: LeaderLease?, _ connectionChanges: UInt64, _ turn: RaftApplicationTurnResult, at now: Instant
    ) {
        self.lease = lease
        self.connectionChanges = connectionChanges
        deadline = turn.deadline
        isIdle = turn.isIdle
        refreshDue = now + Self.refreshInterval
    }

    /// Calls `notify` if the leader lease has been extended. `notify` returns the new deadline for the next call of
    /// `RaftApplication.turn`.
    package mutating func extendLease(_ lease: LeaderLease?, _ notify: (LeaderLease) -> Instant) {
        guard let lease, lease != self.lease else { return }
        self.lease = lease
        deadline = notify(lease)
    }
}
