import Posix
import State
import Synchronization

/// The state that other threads share with `ProblemController`.
final class SharedProblemState: Sendable {
    private static let maxEvents: Int = 64

    /// A node that has left the cluster to stop would take all others for dead.
    let isStopping: Atomic<Bool> = Atomic(false)
    /// One test at a time bounds the threads that tests start.
    let isTesting: Atomic<Bool> = Atomic(false)
    private let events: Lock<[ClusterEventEntry]> = Lock([])

    /// The changes of problems that the log could not store, oldest first.
    var localEvents: [ClusterEventEntry] { events.withLock { events in events } }

    func record(_ entry: ClusterEventEntry) {
        events.withLock { events in events = events.suffix(Self.maxEvents - 1) + [entry] }
    }
}
