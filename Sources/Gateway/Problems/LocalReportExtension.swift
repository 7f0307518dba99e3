import Posix
import Synchronization

/// The report extension that this node sends to its peers. Any thread can update it.
package final class LocalReportExtension: Sendable {
    private let facts: Mutex<ReportExtension>

    package init(pid: Int32) { facts = Mutex(ReportExtension(pid: pid)) }

    package var current: ReportExtension { facts.withLock { $0 } }

    package func change(_ body: (inout ReportExtension) -> Void) { facts.withLock { body(&$0) } }

    /// Records a problem that starts now. If the subject already has a problem, its original start time is kept.
    package func note(
        _ subject: String, _ severity: Problem.Severity, what: String, effect: String, command: String? = nil
    ) {
        let problem = Problem(subject, severity, what: what, effect: effect, command: command, since: .now())
        facts.withLock { $0.problems.note(problem) }
    }

    package func settle(_ subject: String) { facts.withLock { $0.problems.settle(subject) } }
}
