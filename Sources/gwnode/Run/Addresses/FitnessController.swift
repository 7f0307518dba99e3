import Gateway
import Posix
import Raft
import VirtualIP

/// Moves the virtual addresses to the node that can serve clients best. Confined to the control thread.
final class FitnessController {
    private static let interval = Nanoseconds.milliseconds(500)
    private static let subject = "reach of upstream "

    private let node: NodeConfiguration
    private let view: SharedClusterView
    private let serving: DataPlaneState
    /// Passes the set of unfit nodes to the consensus thread, which then avoids them as leaders and borrowers.
    private let avoid: (Set<NodeID>) -> Void
    private let mover: AddressMover
    private let troubles: AddressProblemReporter
    let succession: SuccessionController
    private var judge = FitnessEvaluator()
    /// The evaluator used for problem reports. Its comparison includes witnesses: they cannot take over, but they show
    /// that an upstream is reachable.
    private var reportingJudge = FitnessEvaluator()
    private var avoided: Set<NodeID> = []
    private var nextLook = Instant.zero
    /// The upstreams that each node can reach, cached for the last applied log index.
    private var reach = (applied: LogIndex.zero, nodes: UpstreamReachability([:]))

    init(
        node: NodeConfiguration, view: SharedClusterView, serving: DataPlaneState, mover: AddressMover,
        troubles: AddressProblemReporter, succession: SuccessionController, avoid: @escaping (Set<NodeID>) -> Void
    ) {
        self.node = node
        self.view = view
        self.serving = serving
        self.mover = mover
        self.troubles = troubles
        self.succession = succession
        self.avoid = avoid
    }

    /// Re-evaluates the nodes' fitness. Call after every event and periodically.
    func update() {
        let now = Instant.now()
        guard let view = view.current else { return }
        succession.update(view, own: serving.supplement.current, at: now)
        guard now >= nextLook else { return }
        nextLook = now + Self.interval
        compareLevel(view)
        troubles.update(held: view.heldAddresses, configured: serving.configuration?.virtualAddresses ?? [])
        if reach.applied != view.raft.applied { reach = (view.raft.applied, UpstreamReachability(view.state.backends)) }
        let fitness = NodeFitness(of: view, reach.nodes, node, serving, at: now)
        judge.judge(fitness.nodes, candidates: fitness.candidates, leader: view.raft.leader, at: now)
        reportingJudge.judge(fitness.nodes, candidates: fitness.voters, leader: view.raft.leader, at: now)
        noteLostUpstreams(view)
        if judge.unfit != avoided {
            avoided = judge.unfit
            avoid(avoided)
        }
        guard view.raft.role == .leader, !view.heldAddresses.isEmpty else { return }
        handOver(fitness, at: now)
    }

    private func handOver(_ fitness: NodeFitness, at now: Instant) {
        let own = node.node.id
        guard let nextHolder = judge.nextHolder(of: own, among: fitness.nodes, fitness.candidates, at: now),
            let shortcomings = fitness.nodes[own]
        else { return }
        Log.warning(
            "vip: moving the virtual addresses to \(fitness.name(nextHolder)), which can serve clients better: "
                + "here, \(shortcomings)",
            [.event("addresses-handed-over"), .node(nextHolder.number), .reason("\(shortcomings)")])
        // If the handover fails, it is retried after this delay.
        nextLook = now + FitnessEvaluator.patience
        mover.handOver(to: nextHolder)
    }

    private func compareLevel(_ view: ClusterView) {
        let (level, applied) = (view.state.level, view.raft.applied)
        let hasSkipped = view.sightings.values.contains {
            $0.supplement.levelCheckpoint?.isMissed(byLevel: level, applied: applied) == true
        }
        serving.supplement.change { supplement in
            supplement.hasSkippedChanges = hasSkipped
            if supplement.levelCheckpoint?.level != level.rawValue {
                supplement.levelCheckpoint = FeatureLevelCheckpoint(level: level, index: applied)
            }
        }
        let subject = "skipped changes"
        guard hasSkipped else { return serving.supplement.settle(subject) }
        serving.supplement.note(
            subject, .degraded, what: "its data lacks changes that an older version skipped",
            effect: "it serves clients with outdated routes and access rules; replace it with a new member",
            command: "gwnode members remove \(node.node.name)")
    }

    /// Reports the upstreams that only this node cannot reach, which the cluster's majority verdict would hide. The
    /// report is delayed because this node's health checks may just be the first to notice an outage.
    private func noteLostUpstreams(_ view: ClusterView) {
        let own = node.node
        let isLasting = reportingJudge.unfit.contains(own.id)
        let lost = isLasting ? reach.nodes.lost(by: own.id) : []
        let isKnown = serving.supplement.current.problems.all.contains { $0.subject.hasPrefix(Self.subject) }
        if lost.isEmpty && !isKnown { return }
        let problems = lost.map { name in
            Problem(
                "\(Self.subject)\(name)", .degraded,
                what: "\(own.name) cannot reach any backend of upstream \(name), but other nodes can",
                effect: "its requests fail on \(own.name)", command: "gwnode backend list", since: .now())
        }
        serving.supplement.change { $0.problems.replace(Self.subject, with: problems) }
    }
}
