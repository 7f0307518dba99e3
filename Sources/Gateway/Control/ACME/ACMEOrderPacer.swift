import Model
import Posix
import State

/// A pause that is timed by the monotonic clock, so that no jump of the wall clock shortens it.
struct ACMEPause {
    let start: Instant
    let length: Nanoseconds
    let revision: ConfigurationRevision

    init(_ length: Nanoseconds, _ inputs: ACMEInputs) {
        (start, self.length, revision) = (inputs.now, length, inputs.revision)
    }

    /// A new configuration may have removed the cause, so it shortens the pause to the minimum.
    func isOver(_ inputs: ACMEInputs, isShortened: Bool = false) -> Bool {
        inputs.now >= start + (inputs.revision == revision && !isShortened ? length : ACMEBackoff.minimum)
    }
}

/// Enforces the minimum time between two orders for a name, and the maximum number of orders per hour.
///
/// Every node counts the orders that it sees in the replicated state by its monotonic clock, so the limits hold across
/// a change of leader. The replicated count also survives restarts.
struct ACMEOrderPacer {
    private var recentOrders = ACMEOrderWindow()
    private var lastOrders: [String: Instant] = [:]
    private var seen: ReplicatedACMEState?
    private var lastNumber: UInt64 = 0

    /// - Parameter isOwn: Whether this node is working on a name, and so has counted its order already.
    mutating func observe(_ inputs: ACMEInputs, isOwn: (String) -> Bool) {
        defer { seen = inputs.state }
        guard let seen else { return }
        let (total, counted) = (inputs.state.recentOrders.total, max(seen.recentOrders.total, lastNumber))
        // A larger step means that this node is catching up on old entries.
        if total > counted, total - counted <= ACMEManager.Limit.activeJobs {
            recentOrders.add(total - counted, atMinute: inputs.now.minutes)
        }
        for name in inputs.state.orders.changedKeys(since: seen.orders) where !isOwn(name) {
            guard let order = inputs.state.orders[name], order.url != seen.orders[name]?.url else { continue }
            lastOrders[name] = inputs.now
        }
    }

    mutating func forgetOldOrders(at now: Instant) { lastOrders = lastOrders.filter { now < $1 + ACMEBackoff.minimum } }

    func isTooSoon(for name: String, at now: Instant) -> Bool {
        lastOrders[name].map { now < $0 + ACMEBackoff.minimum } ?? false
    }

    func ordersInLastHour(_ inputs: ACMEInputs) -> Int {
        let replicated = inputs.state.recentOrders
        let unapplied = Int(clamping: max(lastNumber, replicated.total) - replicated.total)
        let byWallClock = replicated.count(atMinute: inputs.wallTime.minutesSince1970) + unapplied
        return max(recentOrders.count(atMinute: inputs.now.minutes), byWallClock)
    }

    /// Counts an order, and returns its number for `ACMEStateChange.Change.countOrder`.
    mutating func reserve(for name: String, _ inputs: ACMEInputs) -> UInt64 {
        lastOrders[name] = inputs.now
        recentOrders.add(atMinute: inputs.now.minutes)
        lastNumber = max(lastNumber, inputs.state.recentOrders.total) + 1
        return lastNumber
    }

    /// Lets a name order again at once, because the server has rejected the account instead of creating the order.
    mutating func release(_ name: String) { lastOrders[name] = nil }

    mutating func stopLeading() { lastNumber = 0 }
}

extension Instant {
    fileprivate var minutes: Int64 { Int64(nanoseconds / 60_000_000_000) }
}
