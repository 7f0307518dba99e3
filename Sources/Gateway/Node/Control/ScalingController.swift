import Admin
import Control
import Model
import Posix
import Raft
import State

/// Decides on the leader how many backends each upstream needs, and runs the scaling hook for each decision. Confined
/// to the control thread.
///
/// Decisions and hook results are replicated, so a new leader knows both. If it finds an earlier leader's decision
/// without a hook result, it waits for the hook's timeout and then runs the hook. Hooks thus run at least once, and
/// receive the decision's number to detect duplicates. The leader also repeats a hook while the number of working
/// backends differs from the decision.
final class ScalingController {
    private static let interval = Nanoseconds.milliseconds(500)
    /// How long a new leader waits, beyond the scaling hook's timeout, for the previous leader's hook result before it
    /// runs the hook again.
    private static let hookReportGracePeriod = Nanoseconds.seconds(5)
    private static let problemPrefix: String = "missing backends of "
    private static let maxProblems: Int = 4

    /// A scaling hook that is running, or whose result is not yet replicated.
    private struct ActiveHook {
        let upstream: String
        let number: UInt64
        let isRepeated: Bool
        var process: HookProcess?
        var result: ScalingHookResult?
    }

    private let context: NodeContext
    private let reporter: NodeStatusReporter
    /// The proposals in flight, by upstream.
    private let pending: InFlightProposals<String>
    private var autoscalers: [String: Autoscaler] = [:]
    private var leaderSince: (term: Term, at: Instant)?
    private var activeHook: ActiveHook?
    private var nextEvaluation = Instant.zero

    init(_ context: NodeContext, _ reporter: NodeStatusReporter, _ proposer: AutomaticProposalSubmitter) {
        self.context = context
        self.reporter = reporter
        pending = InFlightProposals(proposer)
    }

    /// Polls the operator's scaling hook if it is running and, on the leader, decides how many backends each upstream
    /// needs. Call after every event and periodically.
    func update() {
        guard let view = context.view.current else { return }
        let now = Instant.now()
        pollHook(view, at: now)
        if view.raft.role != .leader || !view.raft.hasQuorum {
            leaderSince = nil
        } else if leaderSince?.term != view.raft.term {
            leaderSince = (view.raft.term, now)
        }
        guard now >= nextEvaluation else { return }
        nextEvaluation = now + Self.interval
        startHookOfNextDecision(view, at: now)
        if view.raft.hasQuorum { evaluate(view, at: now) }
        reportShortfalls(at: now)
    }

    /// Ends a running hook, because nobody would enforce its timeout, and the next process or leader runs it again.
    func stop() {
        guard let hook = activeHook.take(), let process = hook.process else { return }
        process.kill()
        Log.info("scaling: killed the hook for upstream \(hook.upstream), because this process ends; it will run again")
    }

    private func evaluate(_ view: ClusterStateView, at now: Instant) {
        let scaled = (context.dataPlane.configuration?.upstreams ?? []).filter { $0.scaling != nil }
        let previous = autoscalers
        autoscalers = [:]
        if scaled.isEmpty { return }
        let sources = reporter.sources(of: view, isStale: true, includesLocalBackends: false)
        for upstream in scaled {
            guard let policy = upstream.scaling else { continue }
            let (name, working) = (upstream.name, sources.workingBackends(of: upstream))
            var decision = sources.scalingDecision(for: name)
            if activeHook?.upstream == name { decision?.hook = nil }
            var autoscaler =
                previous[name].flatMap { $0.policy == policy ? $0 : nil }
                ?? Autoscaler(policy, desired: decision?.desired, now: now)
            let action = autoscaler.update(
                sources.load(on: name), working: working, decision: decision, as: role(at: now), at: now)
            autoscalers[name] = autoscaler
            if case .decide(let desired) = action {
                propose(desired, for: name, replacing: decision, view)
            } else if action == .repeatHook, let decision {
                Log.info(
                    "scaling: repeating the hook, because upstream \(name) has \(working) of \(decision.desired) backends",
                    [.event("scaling-hook-repeated"), .upstream(name), .backends(decision.desired)])
                startHook(for: name, decision, at: now)
            }
        }
    }

    private func role(at now: Instant) -> Autoscaler.Role {
        leaderSince == nil ? .follower : .leader(canRepeatHook: activeHook == nil && haveEarlierHooksEnded(at: now))
    }

    /// Whether this node has a hook, and has led for so long that no earlier leader can still run one.
    private func haveEarlierHooksEnded(at now: Instant) -> Bool {
        guard let hook = context.configuration.scalingHook, let leaderSince else { return false }
        return now - leaderSince.at >= hook.timeout + Self.hookReportGracePeriod
    }

    private func propose(
        _ desired: Int, for upstream: String, replacing previous: ScalingDecisionRecord?, _ view: ClusterStateView
    ) {
        if pending.mustWait(for: upstream) { return }
        Log.info(
            "scaling: upstream \(upstream) needs \(desired) backends",
            [.event("scaling-decided"), .upstream(upstream), .backends(desired)])
        let decision = ScalingDecisionCommand(
            upstream: upstream, desired: desired, replaces: previous?.number ?? 0, term: view.raft.term, at: .now())
        pending.propose(.decideScaling(decision), for: upstream)
    }

    private func reportShortfalls(at now: Instant) {
        // Without a hook, the desired count may be mere advice.
        let severity: ClusterProblem.Severity = context.configuration.scalingHook == nil ? .warning : .degraded
        let problems: [ClusterProblem] = autoscalers.keys.sorted().compactMap { name in
            guard leaderSince != nil, let shortfall = autoscalers[name]?.lastingShortfall(at: now) else { return nil }
            return ClusterProblem(
                Self.problemPrefix + name, severity,
                summary:
                    "upstream \(name) has \(counted(shortfall.working, "working backend")), and needs \(shortfall.desired)",
                effect: "requests may wait or fail; check that the scaling hook starts backends and replaces dead ones",
                command: "gwnode backend list", since: .now())
        }
        context.dataPlane.vitals.update { report in
            report.problems.replace(Self.problemPrefix, with: Array(problems.prefix(Self.maxProblems)))
        }
    }

    private func startHookOfNextDecision(_ view: ClusterStateView, at now: Instant) {
        guard activeHook == nil, let leaderSince else { return }
        let configured = context.dataPlane.configuration?.upstreams ?? []
        for (upstream, record) in view.state.scaling.entries.sorted(by: { $0.value.number < $1.value.number })
        where record.hook == nil && configured.contains(where: { $0.name == upstream && $0.scaling != nil }) {
            guard record.term == leaderSince.term || haveEarlierHooksEnded(at: now) else { continue }
            return startHook(for: upstream, record, at: now)
        }
    }

    private func startHook(for upstream: String, _ record: ScalingDecisionRecord, at now: Instant) {
        guard let hook = context.configuration.scalingHook else { return }
        var started = ActiveHook(upstream: upstream, number: record.number, isRepeated: record.hook != nil)
        do throws(SystemError) {
            started.process = try HookProcess(
                hook.path, [upstream, "\(record.desired)", "\(record.number)"], until: now + hook.timeout)
        } catch {
            started.result = ScalingHookResult(hasSucceeded: false, text: "\(error)")
            Log.error("scaling: cannot run the hook: \(error)", [.event("scaling-hook-failed")])
        }
        activeHook = started
    }

    /// Polls the running scaling hook, then proposes its result to Raft until that is replicated. This continues after
    /// a loss of leadership, because only this node knows the result.
    private func pollHook(_ view: ClusterStateView, at now: Instant) {
        guard var activeHook else { return }
        if let process = activeHook.process, let outcome = process.poll(at: now) {
            logOutcome(outcome, activeHook)
            activeHook.process = nil
            activeHook.result = ScalingHookResult(hasSucceeded: outcome.hasSucceeded, text: outcome.text)
        }
        self.activeHook = activeHook
        guard let result = activeHook.result else { return }
        let run = ScalingHookResultCommand(
            upstream: activeHook.upstream, number: activeHook.number, result: result, at: .now())
        if activeHook.isRepeated {
            context.dataPlane.vitals.update { report in
                report.repeatedScalingHooks.removeAll { $0.upstream == run.upstream }
                report.repeatedScalingHooks.append(run)
            }
        }
        let record = view.state.scaling.entries[activeHook.upstream]
        guard record?.number == activeHook.number, record?.hook == nil else {
            self.activeHook = nil
            return
        }
        guard view.raft.hasQuorum, view.raft.leader != nil, !pending.mustWait(for: activeHook.upstream) else { return }
        pending.propose(.acknowledgeScaling(run), for: activeHook.upstream)
    }

    private func logOutcome(_ outcome: HookOutcome, _ activeHook: ActiveHook) {
        let fields: [LogField] = [
            .event(outcome.hasSucceeded ? "scaling-hook-ended" : "scaling-hook-failed"), .upstream(activeHook.upstream),
            .reason(outcome.text),
        ]
        for line in outcome.output { Log.info("scaling: hook output: \(line)", [.upstream(activeHook.upstream)]) }
        if outcome.hasSucceeded {
            Log.info(
                "scaling: hook succeeded for upstream \(activeHook.upstream), decision \(activeHook.number)", fields)
        } else {
            Log.error(
                "scaling: hook failed for upstream \(activeHook.upstream), decision \(activeHook.number): \(outcome.text)",
                fields
            )
        }
    }
}
