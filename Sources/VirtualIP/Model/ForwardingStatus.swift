import Posix
import Raft

/// A node's part in forwarding: connections stay with their owner after a move, and the holder forwards their packets.
package struct ForwardingStatus: Equatable, Sendable {
    /// Why this node takes no part in forwarding, as a clause, or nil if it does.
    package var obstacle: String?
    /// The number of TCP connections that this node still serves for addresses that it no longer holds.
    package var ownedConnections = 0
    /// The time at which the last of `ownedConnections` will be ended, on the clock of the process that has this value.
    package var endsAt: Instant?
    /// The nodes whose forwarded test frames do not arrive here, so that moves to them close what cannot migrate.
    package var blockedPeers: [NodeID] = []
    /// Why the connections could not stay on this node in its last planned move, as a clause, or nil if they could.
    package var lastFallback: String?

    package init() {}
}
