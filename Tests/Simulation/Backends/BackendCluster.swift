import Control
import Model
import Posix
import Raft
import Simulation
import State

/// Three nodes and their backends. Raft has a simulator of its own, so here a proposal simply commits in the next step.
final class BackendCluster {
    enum Quorum: Equatable {
        case whole
        case without(node: Int)
        /// With `hold`, the last leader keeps the virtual addresses.
        case lost(holds: Bool)
        /// The leader keeps its lease, but nothing commits.
        case stalled
    }

    static let ids: [NodeID] = [NodeID(1), NodeID(2), NodeID(3)]
    /// The tick of the control thread.
    static let step: Nanoseconds = .milliseconds(250)

    let plan: BackendPlan
    var random: RandomSource
    var report: ScenarioReport = ScenarioReport()
    private(set) var now: Instant = .zero + .seconds(100)
    private(set) var state: ClusterState = ClusterState()
    private(set) var nodes: [BackendNode] = []
    private(set) var leader: Int = 0
    private(set) var quorum: Quorum = .whole
    /// The time of the last election, restart or change of the quorum.
    private(set) var stableSince: Instant = .zero
    /// Since when each backend has treated each node as it does now, by node and backend.
    private(set) var unchangedSince: [[Instant]] = Array(repeating: [.zero, .zero, .zero], count: 3)
    private var behaviours: [Behaviour] = [.serving, .serving, .serving]
    /// What a node meets instead of the backend's behaviour, by node and backend.
    private var obstacles: [[Behaviour?]] = Array(repeating: [nil, nil, nil], count: 3)
    private var proposals: [ClusterStateCommand] = []
    private var absences: AbsentNodeTracker = AbsentNodeTracker()

    init(seed: UInt64) {
        random = RandomSource(seed: seed)
        plan = BackendPlan(using: &random)
        note(plan.source)
        commit(.raiseLevel(.newest, author: "test", at: .simulated))
        commit(
            .applyConfiguration(
                ConfigurationChange(
                    source: plan.source, configuration: plan.configuration, expectedRevision: nil, author: "test",
                    at: .simulated)))
        nodes = Self.ids.map { BackendNode($0, plan, state, seed: random.next(), at: now) }
        set(.whole, leader: 0)
    }

    /// The nodes that can commit and learn changes.
    var voters: [Int] {
        switch quorum {
        case .whole: [0, 1, 2]
        case .without(let node): [0, 1, 2].filter { $0 != node }
        case .lost, .stalled: []
        }
    }

    var primary: Int? { plan.keys.firstIndex { $0.address == state.selectedBackends[$0.upstream] } }

    func behaviour(of backend: Int, for node: Int) -> Behaviour { obstacles[node][backend] ?? behaviours[backend] }

    func mode(of backend: Int, on node: Int) -> BackendAdminMode? {
        nodes[node].state.backends[plan.keys[backend]]?.mode
    }

    func note(_ text: String) { report.transcript.append("\(now.nanoseconds / 1_000_000) ms: \(text)") }

    func count(_ event: String) { report.counts[event, default: 0] += 1 }

    // MARK: - Faults and commands

    func set(_ behaviour: Behaviour, of backend: Int) {
        guard behaviours[backend] != behaviour else { return }
        note("backend \(backend) is \(behaviour)")
        behaviours[backend] = behaviour
        for node in nodes.indices { unchangedSince[node][backend] = now }
    }

    func set(obstacle: Behaviour?, between node: Int, and backend: Int) {
        guard obstacles[node][backend] != obstacle else { return }
        note("for node \(node), backend \(backend) is \(obstacle.map { "\($0)" } ?? "as for all")")
        obstacles[node][backend] = obstacle
        unchangedSince[node][backend] = now
    }

    func set(_ quorum: Quorum, leader: Int) {
        note("the quorum is \(quorum), and the last leader is node \(leader)")
        (self.quorum, self.leader, stableSince, proposals) = (quorum, leader, now, [])
        guard !voters.isEmpty else { return }
        let term: Term = Term((state.leader?.term.number ?? 0) + 1)
        commit(.leaderElected(LeaderRecord(node: Self.ids[leader], term: term, at: .simulated)))
    }

    func set(_ mode: BackendAdminMode, of backend: Int) {
        guard !voters.isEmpty, state.backends[plan.keys[backend]]?.mode != mode else { return }
        note("backend \(backend) is \(mode)")
        commit(.setBackendMode(BackendModeChange(backend: plan.keys[backend], mode: mode, author: "", at: .simulated)))
        for node in nodes.indices { unchangedSince[node][backend] = now }
    }

    func select(_ backend: Int) {
        guard !voters.isEmpty, plan.isFailover else { return }
        note("the operator selects backend \(backend)")
        commit(.selectBackend(.manual(plan.keys[backend], author: "", at: .simulated)))
    }

    func restart(_ node: Int) {
        note("node \(node) restarts")
        nodes[node] = BackendNode(Self.ids[node], plan, nodes[node].state, seed: random.next(), at: now)
        stableSince = now
    }

    // MARK: - Time

    func advance() {
        now = now + Self.step
        for command in proposals { commit(command) }
        proposals = []
        for (index, node) in nodes.enumerated() {
            if voters.contains(index) { node.state = state }
            node.runChecks(at: now) { behaviour(of: plan.keys.firstIndex(of: $0)!, for: index) }
            let before: [Int] = node.routed
            proposals += node.control(as: role(of: index), at: now)
            if node.routed != before { note("node \(index) routes to \(node.routed)") }
            if index == leader { node.sendRequest(at: now, using: &random) { behaviour(of: $0, for: index) } }
        }
        absences.update(for: Self.ids, present: (voters.isEmpty ? [0, 1, 2] : voters).map { Self.ids[$0] }, now: now)
        let absent: [NodeID] = absences.absentNodesWithReports(in: state, now: now)
        if !absent.isEmpty { proposals.append(.removeHealthReports(of: absent, at: .simulated)) }
    }

    private func role(of node: Int) -> FailoverSelector.Role {
        if voters.contains(node) { return node == leader ? .leader : .follower }
        if quorum == .stalled, node == leader { return .soleHolderWithoutLog }
        return .withoutQuorum(holdsAddresses: quorum == .lost(holds: true) && node == leader)
    }

    /// A command passes through its encoding, which keeps only the text of a verdict.
    private func commit(_ command: ClusterStateCommand) {
        _ = state.apply(try! ClusterStateCommand(decoding: command.encoded()))
    }
}
