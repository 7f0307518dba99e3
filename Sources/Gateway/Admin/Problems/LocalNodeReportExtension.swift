import Model
import Posix
import Synchronization

/// Holds the additional status, such as current problems, that this node sends to its peers alongside its regular
/// status report. Any thread can update it.
package final class LocalNodeReportExtension: Sendable {
    private let storage: Lock<NodeReportExtension>

    package init(pid: Int32) { storage = Lock(NodeReportExtension(pid: pid)) }

    package var current: NodeReportExtension { storage.withLock { $0 } }

    package func update(_ body: (inout NodeReportExtension) -> Void) { storage.withLock { body(&$0) } }

    /// Records a problem for the cluster status, starting now. `subject` identifies the problem; if one with that
    /// subject already exists, its original start time is kept.
    package func recordProblem(
        _ subject: String, _ severity: ClusterProblem.Severity, summary: String, effect: String, command: String? = nil
    ) {
        let problem = ClusterProblem(
            subject, severity, summary: summary, effect: effect, command: command, since: .now())
        storage.withLock { $0.problems.record(problem) }
    }

    package func resolveProblem(_ subject: String) { storage.withLock { $0.problems.resolve(subject) } }
}
