import Glibc
import Posix
import Synchronization

/// The approximate number of open connections per client address, across all workers. Lock-free and of fixed size.
///
/// This is a count-min sketch (Cormode, Muthukrishnan 2005) with two rows. Addresses that collide in both rows share a
/// count, so an estimate is never too low. The seed keeps attackers from searching for collisions. IPv6 addresses are
/// counted per /64, the smallest prefix that a single client can be assumed to own.
package final class ConnectionsPerClientIPSketch: Sendable {
    private static let rowLength: UInt64 = 1 << 15

    private nonisolated(unsafe) let counts: UnsafeMutablePointer<Atomic<Int>>
    private let seed: UInt64

    package init(seed: UInt64) {
        self.seed = seed
        let count = Int(ConnectionsPerClientIPSketch.rowLength * 2)
        // calloc does not touch the pages of a large allocation, and all-zero bytes are a valid atomic with value 0.
        counts = calloc(count, MemoryLayout<Atomic<Int>>.stride)!.bindMemory(to: Atomic<Int>.self, capacity: count)
    }

    deinit { free(counts) }

    /// Counts a new connection from `address`. Returns false, without counting, if the address already has `limit`
    /// connections.
    package func add(_ address: IPAddress, limit: Int) -> Bool {
        let (first, second) = indices(address)
        let firstCount = counts[first].add(1, ordering: .relaxed).oldValue
        let secondCount = counts[second].add(1, ordering: .relaxed).oldValue
        if min(firstCount, secondCount) < limit { return true }
        remove(address)
        return false
    }

    package func remove(_ address: IPAddress) {
        let (first, second) = indices(address)
        counts[first].subtract(1, ordering: .relaxed)
        counts[second].subtract(1, ordering: .relaxed)
    }

    private func indices(_ address: IPAddress) -> (Int, Int) {
        let network = address.isIPv4 ? address.low : address.high
        let hash = mix(network ^ mix(seed))
        let mask = ConnectionsPerClientIPSketch.rowLength - 1
        return (Int(hash & mask), Int(ConnectionsPerClientIPSketch.rowLength + (hash >> 32 & mask)))
    }
}
