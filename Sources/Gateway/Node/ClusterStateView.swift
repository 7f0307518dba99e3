import Admin
import Glibc
import Posix
import Raft
import State
import Synchronization
import VirtualIP

/// A snapshot of the cluster as this node's consensus thread saw it at the end of its latest event loop iteration.
package struct ClusterStateView: Sendable {
    var state: ClusterState
    /// The replicated state that clients are served from. It trails the applied `state` until the commit index is on
    /// disk, and is nil until the Raft log is replayed and `StartupCatchUp` has ended.
    var served: ClusterState?
    /// The log index up to which `served` has all changes.
    var servedThrough: LogIndex
    /// Whether committed changes have failed to take effect on this node for too long.
    var isStale: Bool
    /// Whether this node's disk keeps it from learning what the newest commits contain.
    var mayLackRevocations: Bool = false
    /// Whether nothing is being committed although there is a quorum.
    var isLogStalled: Bool = false
    var raft: RaftCoreStatus
    /// The peers with an open connection.
    var connected: [NodeID]
    /// The number of peer connections opened so far. A change means that a peer may have missed messages.
    var openedConnections: UInt64
    var heldAddresses: [IPAddress]
    var isAnycast: Bool
    /// The kind of incoming packets for the virtual addresses that are currently held back while the addresses move to
    /// another node.
    var ingressBlock: IngressBlockLevel
    var fence: VirtualIPFenceKind
    var guardIdentity: GuardPIDAndVersion?
    /// The key with which this node's guard process signs the notices that tell peers that its virtual addresses were
    /// released.
    var noticeKey: ReleaseNoticeSigningKey
    /// The counts of client connections migrated to and from this node.
    var movedConnections: MigratedConnectionCounts
    /// The counts of client connections that this node rebuilt after another node died.
    var rebuiltConnections: RebuiltConnectionCounts
    var lastReports: [NodeID: ClusterStatusInputs.LastReport]
    /// The last roster from each peer.
    var rosters: [NodeID: MemberRoster]

    /// Whether the replicated health and selections of backends follow the nodes' checks.
    var isLogCurrent: Bool { raft.hasQuorum && !isLogStalled }

    /// The held addresses that no other node holds, and that therefore move with leadership or a loan.
    var exclusiveAddresses: [IPAddress] { isAnycast ? [] : heldAddresses }

    var holdsAllAddresses: Bool {
        !exclusiveAddresses.isEmpty && exclusiveAddresses.count == state.configuration?.virtualAddresses.count
    }

    var addressView: AddressView {
        AddressView(
            raft: raft, loans: state.loans, isDrained: state.drained.contains(raft.id), connectedPeers: connected,
            heldAddresses: heldAddresses, isAnycast: isAnycast, ingressBlock: ingressBlock, fence: fence,
            reports: lastReports.mapValues { ($0.report.heldAddresses, $0.at) },
            stops: lastReports.compactMapValues(\.vitals.stoppingFor))
    }

    /// The replicated state to show to operators. While the commit index is unknown after a restart, this is the result
    /// of the entire Raft log, which is also what clients are served from.
    var displayed: (state: ClusterState, applied: LogIndex) {
        guard raft.isReplaying, let served else { return (state, raft.applied) }
        return (served, raft.last.index)
    }
}

extension ClusterStateView {
    /// Creates the view of a node that serves `state` and holds no addresses.
    package init(_ state: ClusterState, _ raft: RaftCoreStatus, peers: [NodeID: ClusterStatusInputs.LastReport]) {
        self.init(
            state: state, served: state, servedThrough: raft.applied, isStale: false, raft: raft,
            connected: peers.keys.sorted(),
            openedConnections: 0,
            heldAddresses: [], isAnycast: false, ingressBlock: .nothing, fence: .lease, guardIdentity: nil,
            noticeKey: .random(), movedConnections: .init(), rebuiltConnections: .init(), lastReports: peers,
            rosters: [:])
    }
}

/// Shares the latest `ClusterStateView` between threads, and calls `wake` when a change requires action.
package final class SharedClusterStateView: Sendable {
    private let latest = Lock<ClusterStateView?>(nil)
    private let wake: @Sendable () -> Void

    package init(wake: @escaping @Sendable () -> Void) { self.wake = wake }

    /// The latest snapshot of the cluster, or nil until the consensus thread has published its first.
    var current: ClusterStateView? { latest.withLock { $0 } }

    /// Updates only the lease on the virtual addresses in the latest cluster snapshot, without waking the control
    /// thread.
    func extend(_ lease: LeaderLease) { latest.withLock { $0?.raft.lease = lease } }

    package func publish(_ view: ClusterStateView, stateHasChanged: Bool) {
        let hasChanged = latest.withLock { latest -> Bool in
            defer { latest = view }
            guard let before = latest, !stateHasChanged else { return true }
            return before.raft.role != view.raft.role || before.raft.term != view.raft.term
                || before.raft.leader != view.raft.leader || before.raft.hasQuorum != view.raft.hasQuorum
                || before.connected != view.connected || before.openedConnections != view.openedConnections
                || before.raft.membership != view.raft.membership || before.isAnycast != view.isAnycast
                || before.raft.committedMembership != view.raft.committedMembership
                || before.isLogStalled != view.isLogStalled
        }
        if hasChanged { wake() }
    }
}

extension NodeReport {
    /// Builds the status report that this node sends to its peers about itself.
    init(
        of view: ClusterStateView?, dataPlane: DataPlaneState, renewals: [UInt64] = [],
        sample: NodeTrafficInterval? = nil
    ) {
        self.init(
            pid: getpid(), version: gwnodeVersion, role: view.map { NodeRole($0.raft.role) } ?? .follower,
            term: view?.raft.term ?? .zero, commitIndex: view?.raft.commit ?? .zero,
            appliedIndex: view?.displayed.applied ?? .zero, heldAddresses: view?.heldAddresses ?? [],
            fence: view?.fence ?? .lease, guardIdentity: view?.guardIdentity, engine: dataPlane.engine.withLock { $0 },
            noticeKey: view?.noticeKey ?? ReleaseNoticeSigningKey(first: 0, second: 0),
            activeRequests: dataPlane.activeRequests,
            movedConnections: view?.movedConnections ?? MigratedConnectionCounts(),
            rebuiltConnections: view?.rebuiltConnections ?? RebuiltConnectionCounts(),
            ejected: dataPlane.ejectedBackends(at: .now()),
            queues: dataPlane.queues, renewals: renewals,
            problems: dataPlane.problems, sample: sample)
    }
}
