import Posix
import Synchronization

/// Limits the number of open client connections across all workers, both in total and per client address.
package final class ClientConnectionLimiter: Sendable {
    /// Keeps slots from new clients until the connections that migrate here have been admitted or discarded.
    package final class Reservation: Sendable {
        private let limiter: ClientConnectionLimiter
        private let count: Int

        fileprivate init(_ count: Int, in limiter: ClientConnectionLimiter) {
            self.limiter = limiter
            self.count = count
            limiter.reserved.add(count, ordering: .sequentiallyConsistent)
        }

        deinit { limiter.reserved.subtract(count, ordering: .sequentiallyConsistent) }
    }

    package enum Occupancy: Sendable {
        case low, high, full
    }

    private let limit: Int
    private let reserved = Atomic<Int>(0)
    private let total = Atomic<Int>(0)
    private let addresses: ConnectionsPerClientIPSketch

    package init(limit: Int, seed: UInt64) {
        self.limit = limit
        addresses = ConnectionsPerClientIPSketch(seed: seed)
    }

    package var occupancy: Occupancy {
        let free: Int = limit - total.load(ordering: .relaxed)
        return free < min(limit / 32, 4 + limit / 512) ? .full : free < limit / 32 ? .high : .low
    }

    /// Counts a new connection against the total limit. Returns false if the limit is reached.
    package func tryAcquire(isReserved: Bool) -> Bool {
        let count = total.add(1, ordering: .sequentiallyConsistent).newValue
        if count + (isReserved ? 0 : reserved.load(ordering: .sequentiallyConsistent)) <= limit { return true }
        release()
        return false
    }

    /// Returns nil if there is no room for `count` more connections.
    package func reserve(_ count: Int) -> Reservation? {
        let reservation = Reservation(count, in: self)
        let needed = reserved.load(ordering: .sequentiallyConsistent) + total.load(ordering: .sequentiallyConsistent)
        return needed <= limit ? reservation : nil
    }

    func release() { total.subtract(1, ordering: .relaxed) }

    /// Counts a new connection against the limit of its client address. Returns false if the limit is reached.
    func tryAcquire(from address: IPAddress, limit: Int) -> Bool { addresses.add(address, limit: limit) }

    func release(from address: IPAddress) { addresses.remove(address) }
}
