import Admin
import Control
import Model
import Posix
import Raft
import State
import VirtualIP

/// The conditions of all reachable nodes, and the nodes among which a holder can be chosen.
package struct ReadinessTable {
    package private(set) var nodes: [NodeID: NodeImpairments] = [:]
    /// The nodes that have health-checked the backends.
    private(set) var checked: Set<NodeID> = []
    /// The nodes that could take over: eligible voters that are not drained and have health-checked the backends.
    package private(set) var candidates: Set<NodeID> = []
    private var reports: [NodeID: NodeVitals]
    private let eligibility: LeaderEligibility
    private let directory: MemberDirectory

    var leaving: [NodeID] { directory.members.filter { $0.transition == .leaving }.map(\.id) }

    var differingFiles: [StatusDocument.DifferingFile] {
        FileDigests.differences(among: reports.map { id, report in (name(id), report.fileDigests) })
    }

    /// `reach` must have been computed from the state in `view`.
    package init(
        of view: ClusterStateView, _ reach: UpstreamReachability, _ node: NodeConfiguration,
        _ dataPlane: DataPlaneState, at now: Instant
    ) {
        let local: NodeVitals = dataPlane.vitals.current
        directory = MemberDirectory(of: view, node)
        eligibility = LeaderEligibility(of: view, local: local)
        reports = view.reachableReports(at: now).filter { id, _ in view.lastReports[id]?.hasVitals == true }
        reports[node.node.id] = local
        // Followers try to watch Kubernetes only when the leader cannot, and must then show that they can.
        let needsWatcher: Bool = view.raft.leader.flatMap { reports[$0]?.canWatchKubernetes } == false
        for (id, report) in reports {
            var impairments: NodeImpairments = report.impairments
            if !(report.canWatchKubernetes ?? !needsWatcher) { impairments.set(NodeImpairment(.cannotWatchKubernetes)) }
            impairments.addFailingRoutes(of: id, reach, dataPlane)
            nodes[id] = impairments
            // A node that abstains from a check never reports its result.
            if !reach.hasPendingChecks(on: id) || impairments.contains(.missingCheckProgram) { checked.insert(id) }
            // Raft finds out whether disks that are merely slow can store an election.
            if mayLead(id), id == view.raft.leader || ineligibility(of: id) == nil { candidates.insert(id) }
        }
    }

    /// The nodes that have just started, and have yet to show that they serve as well as the others.
    package var unproven: Set<NodeID> {
        let starting: [NodeID: NodeVitals] = reports.filter {
            $0.value.portProbes.isStarting
        }
        if starting.isEmpty { return [] }
        let results: [ClientPortProbes.Result] = reports.values.flatMap(\.portProbes.results)
        let services: Set<SocketAddress> = Set(results.map(\.service))
        let best: NodeImpairments.Severity? = nodes.filter { candidates.contains($0.key) }.map(\.value.severity).min()
        let doubtful: [NodeID: NodeVitals] = starting.filter { id, report in
            if let best, let own = nodes[id]?.severity, best < own { return true }
            return report.portProbes.rounds == 0 || services.contains { results.isReachedOnlyElsewhere($0, than: id) }
        }
        return Set(doubtful.keys)
    }

    private func mayLead(_ node: NodeID) -> Bool {
        guard let member = directory[node], member.votingRole == .voter, !member.losesVote else { return false }
        return !member.isDrained && checked.contains(node) && !eligibility.witnesses.contains(node)
    }

    /// Returns why leadership and the virtual addresses should not move to `target`, or nil if they may. The target is
    /// refused if it is ineligible or serves clients worse than `leader`. Without a target, some voter must qualify.
    package func refusalReason(toLeader target: NodeID?, after leader: NodeID?) -> String? {
        // Such a leader would vote for no successor.
        if let leader, let reason = rollback(of: leader) { return reason }
        guard let target else {
            let others: [NodeID] = directory.members.filter { $0.votingRole == .voter && $0.id != leader }.map(\.id)
            let reasons: [String] = others.compactMap { refusalReason(toLeader: $0, after: leader) }
            return reasons.count == others.count ? reasons.first : nil
        }
        if let reason = ineligibility(of: target) { return reason }
        guard let leader, let current = nodes[leader]?.measured, let next = nodes[target]?.measured,
            current.isImprovement(over: next)
        else { return nil }
        return "\(name(target)) cannot serve clients as well as \(name(leader)): \(next); see `gwnode status`"
    }

    private func ineligibility(of node: NodeID) -> String? {
        if let impairment = reports[node]?.impairments.first(preventing: .votes) {
            return "\(name(node)) \(impairment.summary); see `gwnode status`"
        }
        if let reason = rollback(of: node) { return reason }
        guard eligibility.witnesses.contains(node) else { return nil }
        return "\(name(node)) is a witness: its provider is \"none\", so it cannot hold the virtual addresses"
    }

    private func rollback(of node: NodeID) -> String? {
        reports[node]?.isRolledBack == true
            ? "\(name(node)) was rolled back to an older copy; see `gwnode status`" : nil
    }

    func name(_ node: NodeID) -> String { directory[node]?.name ?? "node \(node)" }
}

extension UpstreamReachability {
    func impairment(of node: NodeID) -> NodeImpairment {
        let names: [String] = unreachableUpstreams(from: node)
        return NodeImpairment(.unreachableUpstream, count: names.count, subject: names.joined(separator: " "))
    }
}

extension NodeImpairments {
    /// The replicated health reports show unreachable upstreams before a node reports them.
    fileprivate mutating func addFailingRoutes(
        of node: NodeID, _ reach: UpstreamReachability, _ dataPlane: DataPlaneState
    ) {
        let unreachable: NodeImpairment = reach.impairment(of: node)
        if unreachable.count > 0 { set(unreachable) }
        guard contains(.unreachableUpstream) || contains(.missingFileRoot),
            let configuration = dataPlane.configuration,
            reach.failsAllRoutes(on: node, lacksFiles: contains(.missingFileRoot), of: configuration)
        else { return }
        set(NodeImpairment(.allRoutesFail))
    }
}
