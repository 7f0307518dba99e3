import Model
import Posix
import Raft
import State

/// Compares this node's health verdicts with those in the replicated state, and decides which changes to propose.
///
/// Changes are batched briefly into one command and are proposed again until the state reflects them. A verdict that
/// reverts in the meantime is never proposed.
package struct HealthReporter: Sendable {
    /// The delay before a changed verdict is proposed, so that changes close together become one command.
    package static let batchingDelay = Nanoseconds.milliseconds(20)
    /// The time after which a change is proposed again if the replicated state does not reflect it yet.
    package static let retryInterval = Nanoseconds.seconds(1)
    /// The minimum interval between full comparisons of this node's health verdicts with the replicated state. They are
    /// needed because other nodes change that state too.
    package static let sweepInterval = Nanoseconds.seconds(2)
    /// The maximum number of verdict changes in one command. The rest go into the next command.
    package static let maximumChanges = 1_000

    package let node: NodeID
    /// This node's verdict on each backend. A checked backend has no entry until its first verdict, so that the report
    /// from before a restart remains valid, unless an address needs the backend.
    private var localVerdicts: [BackendKey: HealthVerdict] = [:]
    private var backends: [(key: BackendKey, isChecked: Bool)] = []
    private var checked: Set<BackendKey> = []
    /// The time at which to recheck each backend whose verdict may differ from the replicated state.
    private var pending: [BackendKey: Instant] = [:]
    private var nextSweep = Instant.zero
    /// Requests a full comparison of this node's health verdicts with the replicated state. The caller sets it when
    /// that state may have changed since the last call to `report`.
    package var stateHasChanged = true
    /// False while there is no leader with a quorum that could accept a health report.
    package var canPropose = true

    /// Whether the node's reports may date from before a reboot, and no configuration has been adopted since.
    private var hasRestarted: Bool

    package init(node: NodeID, hasRestarted: Bool = false) {
        self.node = node
        self.hasRestarted = hasRestarted
    }

    /// The time at which `report` must next be called to propose pending health verdicts or to compare them with the
    /// replicated state.
    package var nextDeadline: Instant {
        guard canPropose else { return .distantFuture }
        return pending.values.reduce(stateHasChanged ? nextSweep : .distantFuture) { min($0, $1) }
    }

    /// Switches to the backends of a new configuration, keeping the verdicts on those that are still checked.
    package mutating func replaceBackends(of configuration: GatewayConfiguration) {
        let previous = backends
        backends = configuration.upstreams.flatMap { upstream in
            let isChecked = upstream.health != nil
            return upstream.backends.map { (BackendKey(upstream: upstream.name, address: $0.address), isChecked) }
        }
        let difference = BackendListDifference(from: previous, to: backends, backend: { $0.key }) {
            $0.isChecked == $1.isChecked
        }
        let removed = Set(difference.removed.map(\.key))
        checked.subtract(removed)
        for backend in removed.subtracting(difference.added.map(\.key)) { localVerdicts[backend] = nil }
        for (backend, isChecked) in difference.added {
            if isChecked { checked.insert(backend) } else { localVerdicts[backend] = .unknown }
        }
        if hasRestarted { withdrawPasses(of: configuration.neededUpstreams) }
        hasRestarted = false
        pending = pending.filter { localVerdicts[$0.key] != nil }
        nextSweep = .zero
        stateHasChanged = true
    }

    /// An old pass would attract an address before its service has started.
    private mutating func withdrawPasses(of upstreams: Set<String>) {
        for backend in checked where upstreams.contains(backend.upstream) { localVerdicts[backend] = .unknown }
    }

    /// Records a new local verdict. A late verdict on a backend that is no longer checked is ignored.
    package mutating func observe(_ verdict: HealthVerdict, on backend: BackendKey, at now: Instant) {
        let isKnown = verdict.status != .unknown && localVerdicts[backend] == verdict
        if isKnown || !checked.contains(backend) { return }
        localVerdicts[backend] = verdict
        pending[backend] = now + HealthReporter.batchingDelay
    }

    /// Returns the backend health verdicts that differ from the replicated `state` and are due to be proposed, or nil
    /// if there are none.
    package mutating func report(
        comparedWith state: ClusterState, at now: Instant, stamp: WallTime
    ) -> HealthReportChange? {
        if stateHasChanged, nextSweep <= now {
            stateHasChanged = false
            nextSweep = now + HealthReporter.sweepInterval
            for backend in localVerdicts.keys where pending[backend] == nil && differs(backend, from: state) {
                pending[backend] = now
            }
        }
        let due = pending.filter { $0.value <= now }.keys.sorted()
        var changes: [HealthReportChange.Change] = []
        for backend in due {
            guard let verdict = localVerdicts[backend], differs(backend, from: state) else {
                pending[backend] = nil
                continue
            }
            if changes.count == HealthReporter.maximumChanges { break }
            changes.append(HealthReportChange.Change(backend, verdict))
            pending[backend] = now + HealthReporter.retryInterval
        }
        return changes.isEmpty ? nil : HealthReportChange(node: node, changes: changes, at: stamp)
    }

    private func differs(_ backend: BackendKey, from state: ClusterState) -> Bool {
        guard let verdict = localVerdicts[backend], let record = state.backends[backend] else { return false }
        let awaitsFirstCheck = verdict == .unknown && checked.contains(backend)
        if awaitsFirstCheck { return record.verdict(of: node)?.status == .up }
        return record.verdict(of: node).map { $0 != verdict } ?? (verdict.status != .unknown)
    }
}
