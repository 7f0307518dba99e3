import Admin
import Control
import Model
import Posix
import Proxy
import Raft
import State
import Synchronization

extension DataPlaneState {
    /// Decides which backend each `failover` upstream uses. Returns true if a selection has changed.
    func selectBackends(_ view: ClusterStateView) -> Bool {
        let standing: FailoverSelector.Standing =
            !view.raft.hasQuorum
            ? .withoutQuorum(holdsAddresses: reportExtension.current.holdsAloneSince != nil)
            : view.raft.role == .leader ? .leader : .follower
        return withState { state in
            let before = state.failover.selected
            state.failover.update(view.displayed.state, local: state.verdicts, as: standing)
            for (upstream, address) in state.failover.selected where before[upstream] != address {
                let source = view.raft.hasQuorum ? "" : ", without a quorum"
                Log.info(
                    "health: \(upstream) \(address) is selected\(source)",
                    [.event("backend-selected"), .upstream(upstream), .address("\(address)")])
            }
            return state.failover.selected != before
        }
    }

    /// Returns the command that changes the cluster's selections, if one is due.
    func backendSelectionCommand(_ view: ClusterStateView) -> ClusterStateCommand? {
        let replacements = withState { state in
            // An older configuration may lack an upstream, whose selection would then be discarded.
            state.revision == view.state.revision
                ? state.failover.replacements(in: view.state, isLeader: view.raft.role == .leader) : []
        }
        guard !replacements.isEmpty, view.state.level >= .third else { return nil }
        return .selectBackend(
            .automatic(Array(replacements.prefix(BackendSelectionChange.maxReplacements)), at: .now()))
    }

    /// Records with each lost backend which of its tunnels must be closed. Returns true if there may be any.
    func markTunnelsToClose() -> Bool {
        withState { state in
            let changes = state.tunnelClosing.takeChanges(at: .now())
            state.replacedProcesses.send(changes, of: state.tunnelClosing)
            return state.markTunnels(changes)
        }
    }

    func addReplacedProcess(_ link: ReplacedProcesses.Link) {
        withState { $0.replacedProcesses.add(link, $0.tunnelClosing) }
    }
}

extension DataPlaneState.Storage {
    /// Returns true if the cutoffs may affect any tunnel.
    func markTunnels(_ cutoffs: ReplacedProcesses.Cutoffs) -> Bool {
        var mayHaveTunnels = false
        for (backend, cutoff) in cutoffs {
            guard let runtime = registry.runtime(backend) else { continue }
            runtime.counters.pointee.closeTunnels(
                startedBefore: cutoff.time, includingWebSockets: cutoff.includesWebSockets)
            let active = runtime.counters.pointee.activeRequests.load(ordering: .sequentiallyConsistent)
            if cutoff != .none, active > 0 { mayHaveTunnels = true }
        }
        return mayHaveTunnels

    }
}
