import Admin
import Model
import Posix
import Raft
import State

/// Shows this node's recent crashes in the log, the status and the cluster's events. It keeps reading the file, because
/// the guard and the other process of an upgrade can crash while this one runs. Confined to the control thread.
struct CrashMonitor {
    private static let interval: Nanoseconds = .seconds(1)
    /// Only the last crashes of a crash loop are logged and become events.
    private static let maxAnnounced: Int = 8

    private let context: NodeContext
    private let submitter: AutomaticProposalSubmitter
    private var nextCheck: Instant = .zero
    private var announced: [CrashReport] = []
    private var missingEvents: [NodeCrash] = []

    init(_ context: NodeContext, _ submitter: AutomaticProposalSubmitter) {
        self.context = context
        self.submitter = submitter
    }

    mutating func update() {
        let now: Instant = .now()
        guard now >= nextCheck else { return }
        nextCheck = now + Self.interval
        context.crashes.refresh()
        let recent = RecentCrashes(among: context.crashes.reports, at: .now())
        let file = context.crashes.path
        let problems = [recent.problem(file: file), recent.loopProblem(file: file, at: .now())].compactMap(\.self)
        context.dataPlane.vitals.update { $0.problems.replace(RecentCrashes.subject, with: problems) }
        announce(recent.reports.suffix(Self.maxAnnounced))
        proposeMissingEvents()
    }

    private mutating func announce(_ reports: [CrashReport]) {
        for report in reports where !announced.contains(report) {
            Log.warning(
                "crash: at \(report.at), \(report.summary); \(report.details)",
                [.event("crash-report-found"), .path(context.crashes.path)])
            missingEvents.append(NodeCrash(node: context.configuration.node.id, summary: report.summary, at: report.at))
        }
        announced = reports
        missingEvents = missingEvents.suffix(Self.maxAnnounced)
    }

    private mutating func proposeMissingEvents() {
        guard let view = context.view.current, view.raft.hasQuorum else { return }
        missingEvents.removeAll(where: view.state.journal.contains)
        for crash in missingEvents {
            submitter.propose(.recordCrash(crash), timeout: Self.interval) {}
        }
    }
}
