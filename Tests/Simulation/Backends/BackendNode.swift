import Admin
import Control
import HTTP
import Model
import Posix
import Proxy
import Raft
import State
import VirtualIPModel

/// The health and control threads of one process, with the production code that they drive.
final class BackendNode {
    let id: NodeID
    /// The replicated state as this node has last heard it.
    var state: ClusterState
    private(set) var role: FailoverSelector.Role = .withoutQuorum(holdsAddresses: false)
    private(set) var table: RoutingTable?
    /// The cutoffs that the workers have been given.
    private(set) var cutoffs: [BackendKey: TunnelClosingSchedule.Cutoff] = [:]
    /// The cutoffs of the last turn.
    private(set) var newCutoffs: [BackendKey: TunnelClosingSchedule.Cutoff] = [:]

    private let plan: BackendPlan
    private var prober: HealthProbeScheduler
    private var reporter: HealthReporter
    private var verdicts: [BackendKey: HealthVerdict] = [:]
    private var selector: FailoverSelector = FailoverSelector()
    private var standings: BackendStandings = BackendStandings()
    private var closing: TunnelClosingSchedule = TunnelClosingSchedule()
    private var registry: CrossReloadStateRegistry = CrossReloadStateRegistry(roundRobinOffset: 0, workers: 1)

    init(_ id: NodeID, _ plan: BackendPlan, _ state: ClusterState, seed: UInt64, at now: Instant) {
        (self.id, self.plan, self.state) = (id, plan, state)
        prober = HealthProbeScheduler(seed: seed)
        reporter = HealthReporter(node: id, hasRestarted: true)
        var targets: [HealthProbeTarget] = plan.configuration.probeTargets()
        for index in targets.indices {
            targets[index].wasUp = state.backends[targets[index].backend]?.verdict(of: id)?.status == .up
        }
        _ = prober.replaceTargets(targets, at: now)
        reporter.replaceBackends(of: plan.configuration)
        selector.adopt(plan.configuration)
    }

    var isLogCurrent: Bool { role == .leader || role == .follower }

    /// The indices of the backends to which the workers may send requests.
    var routed: [Int] { plan.keys.indices.filter { table?.upstreams[0].backends[$0].isUsable == true } }

    func runChecks(at now: Instant, _ behaviour: (BackendKey) -> Behaviour) {
        for action in prober.turn(at: now, activity: { activity(of: $0, at: now) }) {
            switch action {
            case .start(let probe, let target):
                guard let result = plan.probeResult(of: behaviour(target.backend)) else { continue }
                for check in prober.finish(probe, result, at: now) { record(check, at: now) }
            case .report(let check): record(check, at: now)
            case .avoid(let key, let end): registry.runtime(key)?.avoid(until: end, because: .responseTimedOut)
            case .abandon: break
            }
        }
    }

    private func activity(of key: BackendKey, at now: Instant) -> BackendActivity {
        guard let counters = registry.runtime(key)?.counters else { return .none }
        return BackendActivity(
            lastResponse: counters.pointee.lastResponse(), lastSlowResponse: counters.pointee.lastSlowResponse(),
            mayHaveFullBacklog: counters.pointee.mayHaveFullBacklog(at: now))
    }

    private func record(_ check: EvaluatedProbeResult, at now: Instant) {
        selector.record(check)
        if check.result.isSuccess == true { registry.runtime(check.backend)?.counters.pointee.stopAvoiding() }
        if check.isStopped { registry.recordStopped(check.backend, at: now) }
        guard check.isChange, let verdict = check.verdict else { return }
        verdicts[check.backend] = verdict
        reporter.observe(verdict, on: check.backend, at: now)
    }

    /// Runs one turn of the control thread, and returns its proposals.
    func control(as role: FailoverSelector.Role, at now: Instant) -> [ClusterStateCommand] {
        self.role = role
        let previous: BackendStandings = standings
        judge(after: previous)
        selector.update(state, standings, as: role, at: now)
        if selector.selected != previous.selected { judge(after: previous) }
        closing.update(plan.configuration, standings, at: now)
        newCutoffs = closing.takeChanges(at: now)
        cutoffs.merge(newCutoffs) { $1 }
        if table == nil || standings.usable != previous.usable {
            let generation: UInt64 = (table?.generation ?? 0) + 1
            table = RoutingTable(
                plan.configuration, generation: generation, registry: &registry, oldestAdopted: generation, now: now,
                lastResortBackends: standings.lastResortBackends, isUsable: standings.usable.contains)
        }
        return isLogCurrent ? proposals(at: now) : []
    }

    private func judge(after previous: BackendStandings) {
        standings = BackendStandings(
            plan.configuration, state.backends, own: verdicts, isLogCurrent: isLogCurrent, selected: selector.selected,
            locality: state.backendLocality, after: previous)
    }

    private func proposals(at now: Instant) -> [ClusterStateCommand] {
        var commands: [ClusterStateCommand] = []
        let replacements = selector.replacements(in: state, isLeader: role == .leader)
        if !replacements.isEmpty { commands.append(.selectBackend(.automatic(replacements, at: .simulated))) }
        reporter.stateHasChanged = true
        if let report = reporter.report(comparedWith: state, at: now, stamp: .simulated) {
            commands.append(.reportHealth(report))
        }
        return commands
    }

    /// Returns the backends as `gwnode status --stale` shows them on this node.
    func status(hasQuorum: Bool, at now: Instant) -> [StatusDocument.Backend] {
        let voters: Membership = Membership(voters: BackendCluster.ids)
        let file: NodeConfiguration = NodeConfiguration(
            cluster: "test", node: .init(id: id, name: "gw\(id)"), dataDirectory: "data",
            admin: .tcp(HostPort(host: "127.0.0.1", port: 8091)), peers: [])
        let report: NodeReport = NodeReport(
            pid: 1, version: "", role: .follower, term: .zero, commitIndex: .zero, appliedIndex: .zero,
            heldAddresses: [], fence: .lease, engine: .epoll, noticeKey: .init(first: 0, second: 0),
            activeRequests: [:])
        var inputs: ClusterStatusInputs = ClusterStatusInputs(
            cluster: "test", now: now, node: id,
            directory: MemberDirectory(node: file, state: state, membership: voters, committed: voters), leader: nil,
            hasQuorum: hasQuorum, isStale: true, localReport: report, lastReports: [:], connected: [], state: state,
            configuration: plan.configuration, localBackends: [:])
        for (key, standing) in standings.all {
            inputs.localBackends[key] = .init(
                standing, avoidance: registry.avoidance(key, at: now),
                isSelected: selector.selected[key.upstream] == key.address)
        }
        return inputs.documentWithoutProblems().upstreams[0].backends
    }
}

extension WallTime {
    static let simulated: WallTime = WallTime(millisecondsSince1970: 0)
}
