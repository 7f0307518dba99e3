import Posix
import Proxy
import VirtualIP

/// The wait for requests that precedes every planned move, whether or not connections migrate.
extension VirtualIPMover {
    /// The part of `maxHoldTime` in which a connection that cannot migrate may still start its last request. The rest
    /// is for the response.
    private static let maxHeldIdleTime = Nanoseconds.milliseconds(400)
    /// If the requests in flight finish within this time, those that have started since can be expected to finish while
    /// new connections are held back.
    private static let shortWait = Nanoseconds.milliseconds(250)

    /// Announces the move to the workers, and waits for requests in flight without holding anybody back. After a long
    /// wait, it also waits for the requests that have started in the meantime, for `timeout` in total.
    func awaitRequests(to addresses: Set<IPAddress>, migrates: Bool, migratesTLS: Bool = false) -> (
        DepartingConnections, startedAt: Instant
    ) {
        let startedAt = Instant.now()
        let deadline = startedAt + timeout
        while true {
            let roundStartedAt = Instant.now()
            let departing = workers.announceDeparture(from: addresses, migrates: migrates, migratesTLS: migratesTLS)
            _ = wait(until: deadline) {
                departing.isDrained || addresses.isDisjoint(with: view.current?.heldAddresses ?? [])
            }
            let now = Instant.now()
            if now >= deadline || now - roundStartedAt < Self.shortWait { return (departing, startedAt) }
        }
    }

    /// Holds new connections back, and only then lets the workers end tunnels and the requests that have outlasted
    /// `timeout`. Their clients reconnect at once, and must not reach this node again.
    func holdNewConnections(_ departing: DepartingConnections, announcedAt: Instant) {
        setHold(.newConnections, for: departing.addresses)
        let now = Instant.now()
        let overdueSince = now - announcedAt >= timeout ? announcedAt : .zero
        workers.depart(departing, DepartureLimits(overdueSince: overdueSince, idleDeadline: now + Self.maxHeldIdleTime))
    }

    /// Counts the requests that a move has cut. Call it before the addresses leave, so that every status report that
    /// shows the move also has the count.
    func reportCutRequests(_ count: Int) {
        guard count > 0 else { return }
        workers.moves.addLost(count)
        Log.warning("vip: the move cuts requests that are still in flight: \(count); moveTimeout is \(timeout)")
    }
}
