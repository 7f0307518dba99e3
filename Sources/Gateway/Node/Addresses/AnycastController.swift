import Admin
import Model
import Posix
import Raft
import State
import VirtualIP

/// Runs the `AnycastPolicy`, and tells the operator why this node does or does not announce. Confined to the control
/// thread.
final class AnycastController {
    private static let subject = "anycast"

    private let node: NodeConfiguration
    private let view: SharedClusterStateView
    private let dataPlane: DataPlaneState
    private let mover: VirtualIPMover
    private var policy = AnycastPolicy()
    private var hasConfiguration = false
    private var reportedSummary: String?

    init(node: NodeConfiguration, view: SharedClusterStateView, dataPlane: DataPlaneState, mover: VirtualIPMover) {
        self.node = node
        self.view = view
        self.dataPlane = dataPlane
        self.mover = mover
        if isSupported { dataPlane.vitals.update { $0.anycastStanding = .withdrawn } }
    }

    private var isOn: Bool { mover.anycast != .off }
    /// With other providers, the node holds no address while the cluster uses anycast.
    private var isSupported: Bool { node.convergenceTime != nil }

    /// Switches anycast on or off. Call it before the configuration's addresses are passed to the consensus thread.
    func adopt(_ configuration: GatewayConfiguration) {
        // A process that was killed during a withdrawal has left its routes behind.
        if !hasConfiguration, isSupported { LocalRoutes.remove(configuration.virtualAddresses) }
        hasConfiguration = true
        guard configuration.isAnycast != isOn else { return }
        Log.info("vip: anycast is \(configuration.isAnycast ? "on" : "off")")
        policy = AnycastPolicy()
        mover.request { $0.setAnycast(configuration.isAnycast) }
        if !configuration.isAnycast { report(isSupported ? .withdrawn : nil, problem: nil) }
    }

    /// Announces or withdraws if that is due. Call it periodically.
    func update(_ view: ClusterStateView, _ fitness: ReadinessTable, hasCheckedBackends: Bool, at now: Instant) {
        guard hasConfiguration, isOn else { return }
        guard isSupported else { return report(nil, problem: providerProblem) }
        let conditions = conditions(view, fitness, hasCheckedBackends: hasCheckedBackends, at: now)
        let reason = reasonToWithdraw(conditions)
        if mover.anycast != .withdrawing {
            switch (conditions.isAnnouncing, policy.shouldAnnounce(conditions, at: now)) {
            case (false, true):
                guard mover.request({ $0.startAnnouncing() }) else { break }
                Log.info("vip: announcing the virtual addresses", [.event("anycast-announced")])
            case (true, false):
                guard mover.request({ $0.startWithdrawal() }) else { break }
                Log.info(
                    "vip: withdrawing the virtual addresses, because \(reason)",
                    [.event("anycast-withdrawn"), .reason(reason)])
            case (false, false), (true, true): break
            }
        }
        let standing: AnycastStanding =
            mover.anycast != .announcing ? .withdrawn : conditions.node.isLastResort ? .lastResort : .regular
        report(standing, problem: problem(standing, conditions))
    }

    private func conditions(
        _ view: ClusterStateView, _ fitness: ReadinessTable, hasCheckedBackends: Bool, at now: Instant
    ) -> AnycastPolicy.Conditions {
        let id = node.node.id
        let peers = fitness.nodes.compactMap { peer, impairments -> AnycastPolicy.Node? in
            guard let last = view.lastReports[peer], !last.report.heldAddresses.isEmpty,
                impairments.first(preventing: .allRequests) == nil,
                let standing = last.vitals.anycastStanding, standing != .withdrawn
            else { return nil }
            let isLastResort = standing == .lastResort || view.state.drained.contains(peer)
            return AnycastPolicy.Node(id: peer, isLastResort: isLastResort, impairments: impairments)
        }
        let isDrained = view.state.drained.contains(id)
        let leaderCommit = view.raft.leader.flatMap { view.lastReports[$0]?.report.commitIndex } ?? view.raft.commit
        let isCurrent =
            view.raft.hasQuorum && view.raft.applied >= max(leaderCommit, view.raft.commit)
            && dataPlane.withState { $0.revision } == view.state.revision
        return AnycastPolicy.Conditions(
            node: AnycastPolicy.Node(
                id: id, isLastResort: isDrained || view.isStale, impairments: fitness.nodes[id] ?? NodeImpairments()),
            isAnnouncing: mover.anycast == .announcing, isDrained: isDrained,
            isReady: isCurrent && hasCheckedBackends, peers: peers)
    }

    private func reasonToWithdraw(_ conditions: AnycastPolicy.Conditions) -> String {
        if conditions.isDrained { return "it is drained" }
        return conditions.node.isLastResort ? "it lacks the cluster's latest changes" : "\(conditions.node.impairments)"
    }

    private func problem(_ standing: AnycastStanding, _ conditions: AnycastPolicy.Conditions) -> ClusterProblem? {
        switch standing {
        case .regular: return nil
        case .lastResort:
            return ClusterProblem(
                Self.subject, .warning,
                summary: "it announces the virtual addresses although \(reasonToWithdraw(conditions))",
                effect: "it serves clients until it hears another node announce them", since: .now())
        case .withdrawn:
            guard !conditions.isDrained, conditions.node.isLastResort || conditions.hasFitterPeer else { return nil }
            return ClusterProblem(
                Self.subject, .degraded,
                summary: "it does not announce the virtual addresses, because \(reasonToWithdraw(conditions))",
                effect: "the other nodes serve its share of the clients", since: .now())
        }
    }

    private var providerProblem: ClusterProblem? {
        if case .none = node.virtualAddress { return nil }
        return ClusterProblem(
            Self.subject, .degraded, summary: "the cluster uses anycast, which needs the provider \"routed\"",
            effect: "it holds no virtual address; set virtualAddress.provider in its node file, and restart it",
            since: .now())
    }

    private func report(_ standing: AnycastStanding?, problem: ClusterProblem?) {
        dataPlane.vitals.update { $0.anycastStanding = standing }
        guard problem?.summary != reportedSummary else { return }
        reportedSummary = problem?.summary
        dataPlane.vitals.update { $0.problems.replace(Self.subject, with: problem.map { [$0] } ?? []) }
    }
}
