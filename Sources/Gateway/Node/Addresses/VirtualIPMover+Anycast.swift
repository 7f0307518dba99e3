import Posix
import Proxy
import VirtualIP

/// The planned withdrawal of anycast addresses. Once the route has changed, the packets of this node's connections reach
/// other nodes, which reset them.
///
/// 1. The next response on each connection announces the close, and requests in flight get `timeout` to finish.
/// 2. The addresses leave `lo`, but local routes keep them working until the routers have converged. Tunnels and overdue
/// requests are ended now, so that their clients reconnect to other nodes.
/// 3. Whatever is still open is ended.
extension VirtualIPMover {
    private static let releaseTimeout = Nanoseconds.seconds(1)

    /// The longest time that a withdrawal takes after step 1.
    var withdrawalTime: Nanoseconds {
        anycast.convergenceTime.map { $0 + Self.releaseTimeout + Self.maxHoldTime } ?? .zero
    }

    /// Withdraws on a new thread. Returns false if a move or an upgrade is in progress.
    func startWithdrawal() -> Bool {
        guard tryReserve() else { return false }
        anycast.change(from: .announcing, to: .withdrawing)
        do throws(SystemError) {
            try Posix.Thread(name: "mover", stackBytes: 256 << 10) { [self] in
                withdraw()
                releaseReservation()
            }.detach()
        } catch {
            Log.error("vip: cannot tell clients to reconnect before the withdrawal: \(error)")
            anycast.change(from: .withdrawing, to: .withdrawn)
            releaseReservation()
        }
        return true
    }

    /// Returns false if a withdrawal, a move, an upgrade or the shutdown is in progress.
    func announce() -> Bool {
        guard tryReserve() else { return false }
        defer { releaseReservation() }
        return anycast.change(from: .withdrawn, to: .announcing)
    }

    /// Blocks until the routers have had time to follow. The caller must have reserved the mover.
    func withdraw() {
        anycast.change(from: .announcing, to: .withdrawing)
        guard anycast.mode == .withdrawing, let convergenceTime = anycast.convergenceTime else { return }
        let addresses = Set(view.current?.heldAddresses ?? [])
        let (departing, startedAt) = awaitRequests(to: addresses, migrates: false)
        LocalRoutes.add(addresses)
        defer {
            workers.endDeparture()
            LocalRoutes.remove(addresses)
        }
        guard anycast.change(from: .withdrawing, to: .withdrawn), !addresses.isEmpty else { return }
        let overdueSince = Instant.now() - startedAt >= timeout ? startedAt : .zero
        _ = wait(until: .now() + Self.releaseTimeout) { view.current?.heldAddresses.isEmpty == true }
        let convergedAt = Instant.now() + convergenceTime
        workers.depart(departing, DepartureLimits(overdueSince: overdueSince, idleDeadline: convergedAt))
        // If anycast is switched off meanwhile, this node may hold the addresses again as the leader.
        if wait(until: convergedAt, { anycast.mode == .off }) { return }
        workers.depart(departing, DepartureLimits(overdueSince: overdueSince, idleDeadline: convergedAt))
        let isComplete = waitForConnectionCount(addresses, until: .now() + Self.maxHoldTime) { $0 == 0 }
        reportCutRequests(departing.interruptedCount)
        if !isComplete, anycast.mode != .off { workers.dropConnections(addresses) }
    }
}
