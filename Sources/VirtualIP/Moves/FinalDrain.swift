import Posix
import Raft

/// Decides how long a stopping node keeps voting while the requests to its own addresses finish. It accepts no clients
/// any more, so it hurries if no other node serves the virtual addresses.
package struct FinalDrain: Sendable {
    /// How long a drain continues while it may be what keeps the virtual addresses from being served.
    private static let outageTolerance: Nanoseconds = .seconds(1)

    private let startedAt: Instant
    private var lastBusy: Instant
    private var lastServed: Instant

    package init(at now: Instant) { (startedAt, lastBusy, lastServed) = (now, now, now) }

    /// The time until which the remaining requests may continue without Raft, on a node that could serve the addresses.
    package var hurriedEnd: Instant { lastServed + Self.outageTolerance }

    /// - Parameter servesAddresses: Whether the cluster has virtual addresses that this node is able to hold.
    package mutating func isOver(_ cluster: AddressView, servesAddresses: Bool, isIdle: Bool, at now: Instant) -> Bool {
        if servesAddresses, cluster.raft.role == .leader { return true }
        let hasOtherHolder: Bool = cluster.connectedPeers.contains {
            cluster.reports[$0]?.heldAddresses.isEmpty == false
        }
        if !servesAddresses || hasOtherHolder { lastServed = now }
        if now >= hurriedEnd { return true }
        if !isIdle { lastBusy = now }
        let drainTime: Nanoseconds = lastBusy - startedAt
        let delay: Nanoseconds = drainTime < Self.outageTolerance ? .zero : cluster.stopDelay(afterDraining: drainTime)
        return isIdle && now >= lastBusy + delay
    }
}
