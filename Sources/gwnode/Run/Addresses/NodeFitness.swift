import Gateway
import Posix
import Raft
import VirtualIP

/// This node's view of how well each node can serve clients. Nodes of the first release do not report their fitness and
/// are left out.
struct NodeFitness {
    private(set) var nodes: [NodeID: NodeImpairments] = [:]
    /// The voters that are not drained and have health-checked the backends.
    private(set) var voters: Set<NodeID> = []
    /// The voters that are eligible to become the leader.
    var candidates: Set<NodeID> { voters.subtracting(eligibility.ineligible) }
    private let eligibility: LeaderEligibility
    private let directory: MemberDirectory

    /// Collects the nodes' fitness. `reach` must have been computed from the state in `view`.
    init(of view: ClusterView, _ reach: UpstreamReachability, _ node: NodeConfiguration, _ serving: DataPlaneState, at now: Instant) {
        directory = MemberDirectory(of: view, node)
        let own = serving.supplement.current
        eligibility = LeaderEligibility(of: view, own: own)
        func note(_ id: NodeID, _ supplement: ReportExtension) {
            nodes[id] = NodeImpairments(
                closedPorts: Int(supplement.closedPorts),
                lostUpstreams: reach.lost(by: id).count,
                refusedAddresses: Int(supplement.refusedAddresses))
            guard let member = directory[id], member.standing == .voter, member.transition != .leaving else { return }
            if !member.isDrained && !reach.isUnknown(to: id) { voters.insert(id) }
        }
        note(node.node.id, own)
        for id in view.reachable(at: now) {
            guard let sighting = view.sightings[id], sighting.supplement.newestLevel > FeatureLevel.released.rawValue
            else { continue }
            note(id, sighting.supplement)
        }
    }

    /// Returns why leadership and the virtual addresses should not move to `target`, or nil if they may. The target is
    /// refused if it is ineligible or serves clients worse than `leader`. Earlier failures to claim an address are
    /// ignored, because only a new attempt shows whether they persist.
    func objection(toLeader target: NodeID?, after leader: NodeID?) -> String? {
        guard let target else {
            let others = directory.members.filter { $0.standing == .voter && $0.id != leader }.map(\.id)
            let reasons = others.compactMap(ineligibility)
            return reasons.count == others.count ? reasons.first : nil
        }
        if let reason = ineligibility(of: target) { return reason }
        guard let leader, var present = nodes[leader], var next = nodes[target] else { return nil }
        (present.refusedAddresses, next.refusedAddresses) = (0, 0)
        guard present < next else { return nil }
        return "\(name(target)) cannot serve clients as well as \(name(leader)): \(next); see `gwnode status`"
    }

    private func ineligibility(of node: NodeID) -> String? {
        if eligibility.outdated.contains(node) {
            return "\(name(node)) is below the cluster's feature level; see `gwnode status`"
        }
        guard eligibility.witnesses.contains(node) else { return nil }
        return "\(name(node)) is a witness: its provider is \"none\", so it cannot hold the virtual addresses"
    }

    func name(_ node: NodeID) -> String { directory[node]?.name ?? "node \(node)" }
}
