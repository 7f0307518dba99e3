import Gateway
import Posix
import Raft
import Synchronization

/// Decides on the leader how many backends each upstream needs, and runs the scaling hook for each decision. Confined
/// to the control thread.
///
/// Decisions and hook results are replicated, so a new leader knows both. If it finds an earlier leader's decision
/// without a hook result, it waits for the hook's timeout and then runs the hook. Hooks thus run at least once, and
/// receive the decision's number to detect duplicates.
final class ScalingController {
    private static let timeout = Nanoseconds.seconds(2)
    private static let interval = Nanoseconds.milliseconds(500)
    /// The additional time to wait for a previous leader's hook result to arrive.
    private static let grace = Nanoseconds.seconds(5)

    /// A scaling hook that is running, or whose result is not yet replicated.
    private struct ActiveHook {
        let upstream: String
        let number: UInt64
        var run: ScalingHookProcess?
        var result: ScalingHookResult?
    }

    private let node: NodeConfiguration
    private let services: NodeAdminServices
    private let propose: (ClusterCommand, Nanoseconds, @escaping @Sendable () -> Void) -> Void
    private let pending = InFlightUpstreams()
    private var judges: [String: (policy: ScalingPolicy, judge: ScalingEvaluator)] = [:]
    private var leadsSince: (term: Term, at: Instant)?
    private var duty: ActiveHook?
    private var nextLook = Instant.zero

    init(
        node: NodeConfiguration, services: NodeAdminServices,
        propose: @escaping (ClusterCommand, Nanoseconds, @escaping @Sendable () -> Void) -> Void
    ) {
        self.node = node
        self.services = services
        self.propose = propose
    }

    /// Polls the running hook and, on the leader, makes scaling decisions. Call after every event and periodically.
    func update() {
        guard let view = services.view.current else { return }
        let now = Instant.now()
        attend(view, at: now)
        guard view.raft.role == .leader, view.raft.hasQuorum else {
            leadsSince = nil
            judges = [:]
            return
        }
        if leadsSince?.term != view.raft.term { leadsSince = (view.raft.term, now) }
        guard now >= nextLook else { return }
        nextLook = now + Self.interval
        decide(view, at: now)
        beginHook(view, at: now)
    }

    private func decide(_ view: ClusterView, at now: Instant) {
        let scaled = (services.serving.configuration?.upstreams ?? []).filter { $0.scaling != nil }
        judges = judges.filter { entry in scaled.contains { $0.name == entry.key } }
        if scaled.isEmpty { return }
        let sources = services.sources(of: view, isStale: true)
        for upstream in scaled {
            guard let policy = upstream.scaling else { continue }
            let record = view.state.scaling.entries[upstream.name]
            var judge =
                judges[upstream.name].flatMap { $0.policy == policy ? $0.judge : nil }
                ?? ScalingEvaluator(policy, desired: record?.desired, now: now)
            let decided = judge.observe(sources.scalingLoad(of: upstream), desired: record?.desired, at: now)
            judges[upstream.name] = (policy, judge)
            guard let decided, !pending.contains(upstream.name) else { continue }
            Log.info(
                "scaling: upstream \(upstream.name) needs \(decided) backends",
                [.event("scaling-decided"), .upstream(upstream.name), .backends(decided)])
            submit(
                .decideScaling(
                    ScalingDecision(
                        upstream: upstream.name, desired: decided, replaces: record?.number ?? 0,
                        term: view.raft.term, at: .now())), about: upstream.name)
        }
    }

    private func beginHook(_ view: ClusterView, at now: Instant) {
        guard duty == nil, let hook = node.scalingHook, let leadsSince else { return }
        let configured = services.serving.configuration?.upstreams ?? []
        for (upstream, record) in view.state.scaling.entries.sorted(by: { $0.value.number < $1.value.number })
        where record.hook == nil && configured.contains(where: { $0.name == upstream && $0.scaling != nil }) {
            let mayStillRun = record.term != leadsSince.term && now - leadsSince.at < hook.timeout + Self.grace
            if mayStillRun { continue }
            var begun = ActiveHook(upstream: upstream, number: record.number)
            do throws(SystemError) {
                begun.run = try ScalingHookProcess(
                    hook.path, [upstream, "\(record.desired)", "\(record.number)"], until: now + hook.timeout)
            } catch {
                begun.result = ScalingHookResult(hasSucceeded: false, text: "\(error)")
                Log.error("scaling: cannot run the hook: \(error)", [.event("scaling-hook-failed")])
            }
            duty = begun
            return
        }
    }

    /// Polls the running hook, then proposes its result until that is replicated. This continues after a loss of
    /// leadership, because only this node knows the result.
    private func attend(_ view: ClusterView, at now: Instant) {
        guard var duty else { return }
        if let run = duty.run, let end = run.poll(at: now) {
            note(end, duty)
            duty.run = nil
            duty.result = ScalingHookResult(hasSucceeded: end.hasSucceeded, text: end.text)
        }
        self.duty = duty
        guard let result = duty.result else { return }
        let record = view.state.scaling.entries[duty.upstream]
        guard record?.number == duty.number, record?.hook == nil else {
            self.duty = nil
            return
        }
        guard view.raft.hasQuorum, view.raft.leader != nil, !pending.contains(duty.upstream) else { return }
        submit(
            .acknowledgeScaling(
                ScalingAcknowledgement(upstream: duty.upstream, number: duty.number, result: result, at: .now())),
            about: duty.upstream)
    }

    private func note(_ end: ScalingHookOutcome, _ duty: ActiveHook) {
        let fields: [LogField] = [
            .event(end.hasSucceeded ? "scaling-hook-ended" : "scaling-hook-failed"), .upstream(duty.upstream),
            .reason(end.text),
        ]
        for line in end.output { Log.info("scaling: hook output: \(line)", [.upstream(duty.upstream)]) }
        if end.hasSucceeded {
            Log.info("scaling: hook succeeded for upstream \(duty.upstream), decision \(duty.number)", fields)
        } else {
            Log.error(
                "scaling: hook failed for upstream \(duty.upstream), decision \(duty.number): \(end.text)", fields
            )
        }
    }

    private func submit(_ command: ClusterCommand, about upstream: String) {
        pending.insert(upstream)
        let pending = pending
        propose(command, Self.timeout) { pending.remove(upstream) }
    }
}

/// The upstreams that have a scaling proposal in flight. The thread that completes a proposal removes its upstream.
private final class InFlightUpstreams: Sendable {
    private let names = Mutex<Set<String>>([])

    func contains(_ name: String) -> Bool { names.withLock { $0.contains(name) } }
    func insert(_ name: String) { _ = names.withLock { $0.insert(name) } }
    func remove(_ name: String) { _ = names.withLock { $0.remove(name) } }
}
