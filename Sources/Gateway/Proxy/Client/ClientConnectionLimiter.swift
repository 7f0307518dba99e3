import Posix
import Synchronization

/// Limits the number of open client connections across all workers, both in total and per client address.
final class ClientConnectionLimiter: Sendable {
    private let limit: Int
    private let total = Atomic<Int>(0)
    private let addresses: ConnectionsPerClientIPSketch

    init(limit: Int, seed: UInt64) {
        self.limit = limit
        addresses = ConnectionsPerClientIPSketch(seed: seed)
    }

    /// Counts a new connection against the total limit. Returns false if the limit is reached.
    func tryAcquire() -> Bool {
        if total.add(1, ordering: .relaxed).newValue <= limit { return true }
        release()
        return false
    }

    func release() { total.subtract(1, ordering: .relaxed) }

    /// Counts a new connection against the limit of its client address. Returns false if the limit is reached.
    func tryAcquire(from address: IPAddress, limit: Int) -> Bool { addresses.add(address, limit: limit) }

    func release(from address: IPAddress) { addresses.remove(address) }
}
