import Posix

/// The mechanism that stops a node from serving a virtual address after its lease expires. The cases go from strongest
/// to weakest.
package enum VirtualIPFenceKind: UInt8, Hashable, Sendable, CaseIterable, CustomStringConvertible {
    /// The kernel drops packets for the virtual address once the lease has expired, even if none of the node's
    /// processes is running.
    case kernel = 1
    /// The guard, a small separate process that outlives the gateway, removes the virtual address when the lease
    /// expires.
    case `guard` = 2
    /// The gateway process itself releases the address when its lease expires.
    case lease = 3

    /// How long before the lease expires the address is released, because the release may run late.
    package var safetyMargin: Nanoseconds {
        switch self {
        case .kernel: .zero
        case .guard, .lease: .milliseconds(5)
        }
    }

    package var description: String {
        switch self {
        case .kernel: "kernel"
        case .guard: "guard"
        case .lease: "lease"
        }
    }
}
