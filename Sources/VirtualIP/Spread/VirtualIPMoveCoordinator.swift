import Posix
import Raft
import Synchronization

/// A set of virtual addresses that move to another node without a change of leadership.
package struct VirtualIPMove: Equatable, Sendable {
    package var addresses: Set<IPAddress>
    package var nextHolder: NodeID?

    package init(_ addresses: Set<IPAddress> = [], to nextHolder: NodeID? = nil) {
        self.addresses = addresses
        self.nextHolder = nextHolder
    }
}

/// Coordinates moves of virtual addresses that involve no change of leadership. The consensus thread requests a move.
/// The mover thread performs it, and reports when the clients have been migrated or told to reconnect.
package final class VirtualIPMoveCoordinator: Sendable {
    private struct State {
        var requested = VirtualIPMove()
        var isInProgress = false
        var hasFailed = false
        var evacuated: Set<IPAddress> = []
        /// The virtual addresses whose clients have been moved away, but which have not yet left this machine
        /// themselves.
        var remaining: Set<IPAddress> = []
    }

    private let state = Lock(State())

    package init() {}

    package var isInProgress: Bool { state.withLock { $0.isInProgress } }

    /// The addresses whose clients have been migrated, or were told to reconnect and had time to do so.
    package var evacuated: Set<IPAddress> { state.withLock { $0.evacuated } }

    /// Whether every virtual address whose clients were moved away has left this machine at some point, even if it has
    /// since come back.
    package var haveEvacuatedAddressesLeft: Bool { state.withLock { $0.remaining.isEmpty } }

    /// Sets which virtual addresses should move to another node. Call it on every iteration of the consensus loop, so
    /// that even a brief absence from `held` is noticed. Returns true if the mover thread has a move to start.
    package func request(_ departure: VirtualIPMove, held: [IPAddress]) -> Bool {
        state.withLock { state in
            if state.requested != departure { state.hasFailed = false }
            state.requested = departure
            state.remaining.formIntersection(held)
            return !departure.addresses.isEmpty && !state.isInProgress
        }
    }

    /// Marks the requested move of virtual addresses to another node as in progress, and returns it. Returns nil if
    /// none is requested or one is already in progress.
    package func start() -> VirtualIPMove? {
        state.withLock { state in
            guard !state.requested.addresses.isEmpty, !state.isInProgress else { return nil }
            state.isInProgress = true
            return state.requested
        }
    }

    package func isStillRequested(_ departure: VirtualIPMove) -> Bool {
        state.withLock { state in
            state.requested.nextHolder == departure.nextHolder
                && departure.addresses.isSubset(of: state.requested.addresses)
        }
    }

    /// Notes that the connections could not migrate. Returns true if the addresses should stay for now, because the
    /// move is no longer requested or gets a second attempt.
    package func defersAfterFailure(of departure: VirtualIPMove) -> Bool {
        guard isStillRequested(departure) else { return true }
        return state.withLock { state in
            defer { state.hasFailed = true }
            return !state.hasFailed
        }
    }

    package func record(evacuated addresses: Set<IPAddress>) {
        state.withLock { ($0.evacuated, $0.remaining) = (addresses, addresses) }
    }

    package func finish() {
        state.withLock { state in
            state.isInProgress = false
            (state.evacuated, state.remaining) = ([], [])
        }
    }
}
