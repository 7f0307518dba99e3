import Admin
import Model
import Posix
import Raft
import State

/// Raises the cluster's feature level when `LevelGate` says so, and reports what prevents that. Confined to the control
/// thread.
struct LevelController {
    private static let subject: String = "upgrade"

    private let context: NodeContext
    private let proposals: InFlightProposals<FeatureLevel>
    /// A restart begins the period again, which only keeps the way back for longer.
    private var upgradedSince: Instant?
    /// The files are parsed only once for each revision and level.
    private var sensitive: (revision: ConfigurationRevision, level: FeatureLevel, settings: [String])?

    init(_ context: NodeContext, _ submitter: AutomaticProposalSubmitter) {
        self.context = context
        proposals = InFlightProposals(submitter)
    }

    mutating func update() {
        guard let view = context.view.current, view.state.level < .newest else { return resolveProblem() }
        let now: Instant = .now()
        let gate: LevelGate = LevelGate(
            view.state, view.memberReleases(context.configuration), sensitiveSettings: sensitiveSettings(view.state))
        upgradedSince = gate.areAllUpgraded ? upgradedSince ?? now : nil
        guard isResponsible(view) else { return resolveProblem() }
        if let obstacle = gate.obstacle { return report(obstacle, at: view.state.level) }
        resolveProblem()
        guard let level = gate.dueLevel(upgradedFor: now - (upgradedSince ?? now)), !proposals.mustWait(for: level)
        else { return }
        proposals.propose(.raiseLevel(level, author: context.configuration.node.name, at: .now()), for: level)
    }

    /// The previous release raises no level by itself, so upgraded followers act for such a leader.
    private func isResponsible(_ view: ClusterStateView) -> Bool {
        // With the leader's election applied, this node knows the files and members of all earlier terms.
        guard view.raft.hasQuorum, !view.raft.isReplaying, view.state.leader?.term == view.raft.term,
            let leader = view.raft.leader
        else { return false }
        guard leader != view.raft.id else { return true }
        return view.lastReports[leader].flatMap { last in Release(version: last.report.version) } == .previous
    }

    private mutating func sensitiveSettings(_ state: ClusterState) -> [String] {
        if let sensitive, sensitive.revision == state.revision, sensitive.level == state.level {
            return sensitive.settings
        }
        let settings: [String] = state.sensitiveSettings(reusing: context.dataPlane.files)
        sensitive = (state.revision, state.level, settings)
        return settings
    }

    private func report(_ obstacle: LevelObstacle, at level: FeatureLevel) {
        let command: String =
            switch obstacle {
            case .members: "gwnode members list"
            case .settings: "gwnode config edit"
            }
        context.dataPlane.vitals.recordProblem(
            Self.subject, .degraded, summary: "the upgrade cannot finish: \(obstacle)",
            effect: "clients are served as before, but many changes are refused"
                + (level < .third ? ", and no certificates are ordered" : ""),
            command: command)
    }

    private func resolveProblem() { context.dataPlane.vitals.resolveProblem(Self.subject) }
}

extension ClusterStateView {
    func memberReleases(_ node: NodeConfiguration) -> MemberReleases {
        var running: [NodeID: String?] = [raft.id: gwnodeVersion]
        for peer in connected { running.updateValue(lastReports[peer]?.report.version, forKey: peer) }
        return MemberReleases(MemberDirectory(of: self, node), state, running: running)
    }
}
