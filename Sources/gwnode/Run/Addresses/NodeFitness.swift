import Gateway
import Posix
import Raft
import VirtualIP

/// How well each node serves clients, as this one knows it. Released programs say nothing of it, and are left out.
struct NodeFitness {
    private(set) var nodes: [NodeID: Shortcomings] = [:]
    /// Those that could lead.
    private(set) var candidates: Set<NodeID> = []
    private let directory: MemberDirectory

    /// `reach` is that of the state in `view`.
    init(of view: ClusterView, _ reach: UpstreamReach, _ node: NodeConfiguration, _ serving: Serving, at now: Instant) {
        directory = MemberDirectory(of: view, node)
        func note(_ id: NodeID, _ supplement: NodeSupplement) {
            nodes[id] = Shortcomings(
                closedPorts: Int(supplement.closedPorts),
                lostUpstreams: reach.lost(by: id).count,
                refusedAddresses: Int(supplement.refusedAddresses))
            guard let member = directory[id], member.standing == .voter, member.transition != .leaving else { return }
            if !member.isDrained && !reach.isUnknown(to: id) { candidates.insert(id) }
        }
        note(node.node.id, serving.supplement.current)
        for id in view.connected {
            guard let sighting = view.sightings[id], now - sighting.at < StatusSources.silenceLimit,
                sighting.supplement.newestLevel > FeatureLevel.released.rawValue
            else { continue }
            note(id, sighting.supplement)
        }
    }

    /// Why `target` should not get leadership, and the virtual addresses with it: `leader` serves clients better. Whether it
    /// can hold an address now that it could not hold once is found out by trying.
    func objection(toLeader target: NodeID, after leader: NodeID?) -> String? {
        guard let leader, var present = nodes[leader], var next = nodes[target] else { return nil }
        (present.refusedAddresses, next.refusedAddresses) = (0, 0)
        guard present < next else { return nil }
        return "\(name(target)) cannot serve clients as well as \(name(leader)): \(next); see `gwnode status`"
    }

    func name(_ node: NodeID) -> String { directory[node]?.name ?? "node \(node)" }
}
