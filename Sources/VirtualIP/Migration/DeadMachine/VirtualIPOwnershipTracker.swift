import Posix

/// Tracks the addresses that this node holds, and those that it has lost but may still have open connections to.
package struct VirtualIPOwnershipTracker: Sendable {
    package private(set) var held: Set<IPAddress> = []
    private var lost: Set<IPAddress> = []

    package init() {}

    /// Sets the addresses that this node holds and returns the newly gained ones.
    package mutating func setHeld(_ addresses: Set<IPAddress>) -> Set<IPAddress> {
        defer { held = addresses }
        lost = lost.union(held).subtracting(addresses)
        return addresses.subtracting(held)
    }

    /// Records that another node holds the virtual `addresses`, which is evident because it reports client connections
    /// to them.
    ///
    /// - Returns: The addresses that this node used to hold and whose connections it must now drop. Each is returned
    ///   only once.
    package mutating func concede(_ addresses: some Sequence<IPAddress>) -> Set<IPAddress> {
        if lost.isEmpty { return [] }
        let conceded = lost.intersection(addresses)
        lost.subtract(conceded)
        return conceded
    }
}
