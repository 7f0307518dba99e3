import Admin
import Model
import Posix
import Raft
import State
import Synchronization

/// Turns the cluster's problems into events and notifications. Confined to the control thread.
///
/// The leader records problems in the replicated history. Each node records in its local history what the log cannot
/// store: that the log has stopped, and all problems below `ProblemHistory.level`.
struct ProblemController {
    /// Evaluations pause for this multiple of their CPU time, within `pauses`, so a large configuration stays cheap.
    private static let pauseFactor: UInt64 = 100
    private static let pauses: ClosedRange<Nanoseconds> = Nanoseconds.milliseconds(500)...Nanoseconds.seconds(4)

    private let context: NodeContext
    private let reporter: NodeStatusReporter
    private let proposals: InFlightProposals<UInt64>
    private var localFile: LocalProblemFile
    private var replicatedTracker: ProblemTracker = ProblemTracker()
    private var localTracker: ProblemTracker = ProblemTracker()
    private var replicatedSender: WebhookSender
    private var localSender: WebhookSender
    private var heartbeat: NotificationChannel?
    private var nextEvaluation: Instant = .zero
    private var servesClients: Bool = false
    /// The version of the replicated history for which this leader last found changes to be due.
    private var outdatedVersion: UInt64?
    private var logStoppedAt: WallTime?

    init(_ context: NodeContext, _ reporter: NodeStatusReporter, _ submitter: AutomaticProposalSubmitter) {
        (self.context, self.reporter) = (context, reporter)
        proposals = InFlightProposals(submitter)
        localFile = LocalProblemFile(dataDirectory: context.configuration.dataDirectory)
        replicatedSender = WebhookSender(context.configuration)
        localSender = WebhookSender(context.configuration)
    }

    mutating func update() {
        guard !context.problems.isStopping.load(ordering: .relaxed), let view = context.view.current,
            let settings = context.dataPlane.configuration?.notifications
        else { return }
        adopt(settings)
        let changes = Instant.now() >= nextEvaluation ? evaluate(view) : (replicated: [], local: [])
        recordLocally(changes.local, after: view.displayed.state.journal)
        // A node that was cut off must not announce an outage that is about to end.
        let awaitsEnd: Bool =
            logStoppedAt == nil && view.isLogCurrent
            && localFile.history.open.contains { open in
                open.causes.contains { cause in cause.subject.hasPrefix(ClusterProblemEvaluator.quorumSubject) }
            }
        var failures = localSender.deliver(localFile.history, turn: awaitsEnd ? nil : 0)
        let (history, turn) = (view.state.problems, view.deliveryTurn)
        if view.isEstablishedLeader || turn != nil && replicatedSender.isAhead(of: history) {
            if !proposals.mustWait(for: history.version),
                let update = replicatedSender.update(
                    of: history, adding: view.isEstablishedLeader ? changes.replicated : [])
            {
                proposals.propose(.updateProblems(update), for: history.version)
            }
        }
        failures += replicatedSender.deliver(history, turn: turn)
        let sendsHeartbeats = view.raft.hasQuorum ? view.raft.role == .leader : !view.heldAddresses.isEmpty
        if let heartbeat, sendsHeartbeats, servesClients, !replicatedSender.reachesNobody {
            heartbeat.sendIfDue(nil)
            if let problem = heartbeat.problem { failures.append(problem) }
        }
        context.dataPlane.vitals.update { report in
            report.problems.replace(NotificationChannel.subjectPrefix, with: failures)
        }
    }

    private mutating func adopt(_ settings: NotificationSettings) {
        replicatedSender.adopt(settings.webhooks)
        localSender.adopt(settings.webhooks)
        if heartbeat?.receiver != settings.heartbeat {
            heartbeat = settings.heartbeat.map(NotificationChannel.init(heartbeat:))
        }
    }

    private mutating func evaluate(_ view: ClusterStateView) -> (replicated: [ProblemChange], local: [ProblemChange]) {
        let (now, time, cpuTime) = (Instant.now(), WallTime.now(), CPUTime.ofThread)
        defer {
            let pause = (CPUTime.ofThread - cpuTime) * Self.pauseFactor
            nextEvaluation = .now() + min(max(pause, Self.pauses.lowerBound), Self.pauses.upperBound)
        }
        let sources = reporter.sources(of: view, isStale: true, includesLocalBackends: !view.isLogCurrent)
        let status = sources.documentWithoutProblems()
        let groups = sources.problemGroups(of: status)
        servesClients = ClusterAvailability(status).servesClients
        let unreachable = status.nodes.filter { node in !node.alive }.map { node in NodeID(node.id) }
        let isUnreported = { (cause: ProblemCause) in cause.reporter.map(unreachable.contains) ?? false }

        // A leader whose disk is full refuses proposals, so its log does not count as stalled.
        let isLogStopped = !view.isLogCurrent || outdatedVersion == view.state.problems.version
        logStoppedAt = isLogStopped ? logStoppedAt ?? time : nil
        let isReplicated = view.state.level >= ProblemHistory.level
        var replicated: [ProblemChange] = []
        if isReplicated, view.isLogCurrent {
            replicated = replicatedTracker.changes(
                from: view.state.problems, to: groups, at: now, time, isUnknown: isUnreported)
        } else {
            replicatedTracker.interrupt()
        }
        outdatedVersion = view.raft.role == .leader && !replicated.isEmpty ? view.state.problems.version : nil

        let tracksAll = !isReplicated && !isLogStopped
        let stoppedLog = logStoppedAt.map { since in [self.stoppedLog(among: groups, since: since)] } ?? []
        let local = localTracker.changes(from: localFile.history, to: tracksAll ? groups : stoppedLog, at: now, time) {
            cause in tracksAll ? isUnreported(cause) : !cause.subject.hasPrefix(ClusterProblemEvaluator.quorumSubject)
        }
        return (replicated, local)
    }

    /// Names this node, because the others may have a quorum without it.
    private func stoppedLog(among groups: [ProblemGroup], since: WallTime) -> ProblemGroup {
        let subject = ClusterProblemEvaluator.quorumSubject
        let worst = groups.first(where: \.underlyingCauses.isEmpty)?.problem
        let stall = ClusterProblem(
            subject, max(worst?.severity ?? .degraded, .degraded),
            summary: "the cluster cannot store changes" + (worst.map { problem in "; \(problem.summary)" } ?? ""),
            effect: "the nodes keep their last configuration, but may be unable to replace a failed leader",
            command: "gwnode status --stale", since: since)
        var group = groups.first { group in group.problem.subject == subject } ?? ProblemGroup(stall)
        group.problem.summary += " (seen from \(context.configuration.node.name))"
        if context.view.current?.raft.hasQuorum == false {
            group.problem.effect =
                "none if this node is merely cut off from a working cluster; otherwise " + group.problem.effect
        }
        group.concernsMembers = true
        // The log cannot record the outages of upstreams either, so this problem changes with them.
        let outages = groups.filter { other in !other.underlyingCauses.isEmpty && other.expectation == .unexpected }
        guard servesClients, !outages.isEmpty else { return group }
        group.problem.severity = .outage
        group.problem.effect = (outages.map(\.problem.summary) + [group.problem.effect]).joined(separator: "; ")
        group.causes += outages.flatMap(\.causes).map { cause in ProblemCause("\(subject) and \(cause.subject)") }
        return group
    }

    private mutating func recordLocally(_ changes: [ProblemChange], after journal: ClusterEventJournal) {
        guard let update = localSender.update(of: localFile.history, adding: changes) else { return }
        localFile.apply(update)
        for change in changes {
            if let event = change.event { context.problems.record(journal.localEntry(for: event, at: change.at)) }
        }
    }
}

extension ClusterStateView {
    /// The leader delivers first. Followers take turns after it, because it may be unable to reach a webhook.
    fileprivate var deliveryTurn: Int? {
        if isEstablishedLeader { return 0 }
        guard raft.role != .leader, isLogCurrent, !raft.isReplaying else { return nil }
        return 1 + connected.count { peer in peer != raft.leader && peer.number < raft.id.number }
    }

    /// Whether this node leads, and has applied all that earlier leaders have committed.
    fileprivate var isEstablishedLeader: Bool {
        raft.role == .leader && raft.hasQuorum && !raft.isReplaying && state.leader?.term == raft.term
    }
}
