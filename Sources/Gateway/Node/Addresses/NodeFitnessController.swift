import Admin
import Control
import Model
import Posix
import Raft
import State
import Synchronization
import TLS
import VirtualIP

/// The nodes that are leaving, or serve clients worse than others.
struct AvoidedNodes: Equatable, Sendable {
    var asHolders: Set<NodeID> = []
    var asSuccessors: Set<NodeID> = []
}

/// Moves the virtual addresses to the node that can serve clients best. Confined to the control thread.
final class NodeFitnessController {
    private static let interval = Nanoseconds.milliseconds(500)
    private static let subjectPrefix = "reach of upstream "

    private let node: NodeConfiguration
    private let view: SharedClusterStateView
    private let dataPlane: DataPlaneState
    /// Tells the consensus thread which nodes are leaving or serve clients worse than others, so that it avoids making them leader or
    /// lending them virtual addresses.
    private let avoid: (AvoidedNodes) -> Void
    private let mover: VirtualIPMover
    private let addressProblems: VirtualIPProblemReporter
    let succession: LeaderEligibilityController
    private let anycast: AnycastController
    private var evaluator = NodeFitnessEvaluator()
    /// Compares how many upstreams the nodes reach, for problem reports only. It includes witnesses and learners, which cannot
    /// take over the virtual addresses but show that an upstream is reachable.
    private var reportingEvaluator = NodeFitnessEvaluator()
    private var flaps: UpstreamFlapDetector = UpstreamFlapDetector()
    private var fileDifferences: FileDifferenceTimer = FileDifferenceTimer()
    private var guardProcess: GuardMonitor?
    private var hooks: AddressHookMonitor?
    private var bgp: BGPConnectionMonitor?
    private var carrier: CarrierMonitor?
    private var avoided: AvoidedNodes = AvoidedNodes()
    private var nextEvaluation = Instant.zero
    /// The upstreams that each node can reach, cached for the last applied log index.
    private var reach = (applied: LogIndex.zero, ignored: Set<String>(), nodes: UpstreamReachability([:]))

    init(
        node: NodeConfiguration, view: SharedClusterStateView, dataPlane: DataPlaneState, mover: VirtualIPMover,
        addressProblems: VirtualIPProblemReporter, succession: LeaderEligibilityController, anycast: AnycastController,
        avoid: @escaping (AvoidedNodes) -> Void
    ) {
        self.node = node
        self.view = view
        self.dataPlane = dataPlane
        self.mover = mover
        self.addressProblems = addressProblems
        self.succession = succession
        self.anycast = anycast
        self.avoid = avoid
        guardProcess = node.virtualAddress.guardTarget == nil ? nil : GuardMonitor()
        hooks = AddressHookMonitor(node)
        bgp = BGPConnectionMonitor(node)
        carrier = CarrierMonitor(node)
    }

    var unfit: Set<NodeID> { avoided.asHolders }

    /// Re-evaluates how well each node can serve clients, and hands leadership to a better node if necessary. Call
    /// after every event and periodically.
    func update() {
        let now = Instant.now()
        guard let view = view.current else { return }
        succession.update(view, local: dataPlane.vitals.current, at: now)
        carrier?.update(dataPlane, at: now)
        guard now >= nextEvaluation else { return }
        nextEvaluation = now + Self.interval
        let hasClockSkew: Bool = view.reachableReports(at: now).values.contains { $0.clockOffsetSeconds != nil }
        dataPlane.hasClockSkew.store(hasClockSkew, ordering: .relaxed)
        guardProcess?.update(dataPlane.vitals, isRunning: view.guardIdentity != nil, at: now)
        hooks?.update(dataPlane.vitals, isHolder: !view.heldAddresses.isEmpty)
        bgp?.update(dataPlane, view, at: now)
        addressProblems.update(
            held: view.heldAddresses, configured: dataPlane.configuration?.virtualAddresses ?? [],
            withoutInterface: carrier?.unusableAddresses ?? [])
        if case let ignored = dataPlane.configuration?.upstreamsOutsideFitness ?? [],
            reach.applied != view.raft.applied || reach.ignored != ignored
        {
            let nodes = UpstreamReachability(
                view.state.backends, selected: view.state.selectedBackends, ignoring: ignored,
                locality: view.state.backendLocality)
            reach = (view.raft.applied, ignored, nodes)
        }
        let dampened: UpstreamReachability = flaps.dampen(reach.nodes, at: now)
        let fitness = ReadinessTable(of: view, dampened, node, dataPlane, at: now)
        evaluator.evaluate(fitness.nodes, candidates: fitness.candidates, leader: view.raft.leader, at: now)
        let upstreamsOnly: [NodeID: NodeImpairments] = fitness.nodes.keys.reduce(into: [:]) { nodes, id in
            nodes[id] = NodeImpairments([reach.nodes.impairment(of: id)])
        }
        reportingEvaluator.evaluate(upstreamsOnly, candidates: fitness.checked, leader: view.raft.leader, at: now)
        reportUnreachableUpstreams(dampened: dampened)
        reportDifferingFiles(fitness, isLeader: view.raft.role == .leader, at: now)
        anycast.update(view, fitness, hasCheckedBackends: fitness.checked.contains(node.node.id), at: now)
        // A node that is being removed returns its borrowed addresses in a planned move first.
        let nodes: AvoidedNodes = AvoidedNodes(
            asHolders: evaluator.unfit.union(fitness.leaving).union(unprovenStandbys(fitness, view)),
            asSuccessors: evaluator.lastToSucceed.union(fitness.leaving))
        if nodes != avoided {
            avoided = nodes
            avoid(avoided)
        }
        let failsAsLeader = fitness.nodes[node.node.id]?.first(preventing: .changes) != nil
        let isResponsible = view.raft.role == .leader && (!view.exclusiveAddresses.isEmpty || failsAsLeader)
        follow(isResponsible ? evaluator.decision(for: node.node.id, at: now) : .stay, fitness, at: now)
    }

    /// No address fails back or is spread to these nodes yet, but they still take over from a holder that fails.
    private func unprovenStandbys(_ table: ReadinessTable, _ view: ClusterStateView) -> Set<NodeID> {
        guard view.raft.hasQuorum else { return [] }
        return table.unproven.filter { id in
            id != view.raft.leader && !view.state.loans.all.values.contains { $0.node == id }
        }
    }

    private func follow(_ decision: NodeFitnessEvaluator.Decision, _ fitness: ReadinessTable, at now: Instant) {
        let subject = "postponed move"
        switch decision {
        case .stay: dataPlane.vitals.resolveProblem(subject)
        case .handOver(let nextHolder):
            dataPlane.vitals.resolveProblem(subject)
            handOver(to: nextHolder, fitness, at: now)
        case .postpone(let nextHolder, let backoff):
            let name = fitness.name(nextHolder)
            dataPlane.vitals.recordProblem(
                subject, .degraded,
                summary: "it keeps the virtual addresses, although \(name) can serve clients better",
                effect:
                    "to avoid flapping, they move only \(Int(backoff.milliseconds) / 1000) s after the previous move; "
                    + "you can move them now",
                command: "gwnode leader transfer --to \(name)")
        }
    }

    private func handOver(to nextHolder: NodeID, _ fitness: ReadinessTable, at now: Instant) {
        guard let shortcomings = fitness.nodes[node.node.id] else { return }
        Log.warning(
            "vip: moving the virtual addresses to \(fitness.name(nextHolder)), which can serve clients better: "
                + "here, \(shortcomings)",
            [.event("addresses-handed-over"), .node(nextHolder.number), .reason("\(shortcomings)")])
        // Postpone the next evaluation, so that a failed leadership transfer is retried only after this delay.
        nextEvaluation = now + NodeFitnessEvaluator.gracePeriod
        mover.makeWay(for: nextHolder)
    }

    private func reportDifferingFiles(_ table: ReadinessTable, isLeader: Bool, at now: Instant) {
        let listeners: [Listener] = dataPlane.configuration?.listeners ?? []
        let clientTrust: Set<String> = Set(listeners.flatMap { $0.tls?.settings.clientCertificates?.paths ?? [] })
        let problems: [ClusterProblem] = fileDifferences.problems(
            with: table.differingFiles, clientTrust: clientTrust, at: now)
        dataPlane.vitals.update {
            $0.problems.replace(FileDifferenceTimer.subjectPrefix, with: isLeader ? problems : [])
        }
    }

    /// Reports the upstreams that only this node cannot reach, which the cluster's majority verdict would hide. The
    /// report is delayed because this node's health checks may just be the first to notice an outage.
    /// A flapping upstream is a problem too, but no condition, since that would move the addresses.
    private func reportUnreachableUpstreams(dampened: UpstreamReachability) {
        let local = node.node
        let isPersistent = reportingEvaluator.unfit.contains(local.id)
        let lost = isPersistent ? reach.nodes.unreachableUpstreams(from: local.id) : []
        let problems = lost.map { name in
            ClusterProblem(
                "\(Self.subjectPrefix)\(name)", .degraded,
                summary: "\(local.name) cannot reach any backend of upstream \(name), but other nodes can",
                effect: "its requests fail on \(local.name)", command: "gwnode backend list", since: .now())
        }
        dataPlane.vitals.record(
            .unreachableUpstream, count: isPersistent ? dampened.unreachableUpstreams(from: local.id).count : 0,
            problems: problems, replacing: Self.subjectPrefix)
    }
}
