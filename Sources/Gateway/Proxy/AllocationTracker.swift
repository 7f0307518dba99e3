import Posix

/// The addresses that a pool has handed out. It detects double frees and leaks, which AddressSanitizer cannot see in
/// pooled memory. The set changes only inside assertions, so it stays empty while they are off.
struct AllocationTracker {
    private var addresses: Set<UnsafeRawPointer> = []

    var count: Int { addresses.count }

    mutating func recordAcquired(_ address: UnsafeRawPointer) {
        assertInvariant(addresses.insert(address).inserted, "pooled memory was handed out twice")
    }

    mutating func recordReleased(_ address: UnsafeRawPointer) {
        assertInvariant(addresses.remove(address) != nil, "double free of pooled memory")
    }
}
