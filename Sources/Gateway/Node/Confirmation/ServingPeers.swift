import Admin
import Posix
import Raft

/// The peers that may serve clients, and must therefore confirm a change.
package struct ServingPeers: Sendable {
    /// A change begins to wait for these peers.
    let reachable: [NodeID]
    /// A change keeps waiting for these peers, because a large one can delay their reports.
    let present: [NodeID]

    package init(reachable: [NodeID], present: [NodeID]) { (self.reachable, self.present) = (reachable, present) }

    /// While a peer is upgraded in place, it has no connection and sends no reports, but its old process still serves.
    package init(_ view: ClusterStateView, at now: Instant) {
        let upgrading: [NodeID] = view.lastReports.filter { _, last in
            last.vitals.isUpgrading && now - last.at < UpgradeStateMachine.Timeout.rollback
        }.map(\.key)
        self.init(reachable: view.reachable(at: now) + upgrading, present: view.connected + upgrading)
    }
}
