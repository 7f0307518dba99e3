import Model
import Posix
import Synchronization
import VirtualIPModel

/// Holds the additional status, such as current problems, that this node sends to its peers alongside its regular
/// status report. Any thread can update it.
package final class LocalNodeVitals: Sendable {
    private let storage: Lock<NodeVitals>
    private let wakeSender = Lock<Callback<@Sendable () -> Void>?>(nil)

    package init(pid: Int32) { storage = Lock(NodeVitals(pid: pid)) }

    package var current: NodeVitals { storage.withLock { $0 } }

    package func update(_ body: (inout NodeVitals) -> Void) {
        let isUrgent = storage.withLock { report in
            let hadConnections = report.ownsForwardedConnections
            body(&report)
            return report.ownsForwardedConnections != hadConnections
        }
        if isUrgent { wakeSender.withLock { $0 }?.call() }
    }

    /// Sets what is called when the node begins or ceases to own forwarded connections, which peers must learn at once.
    package func onUrgentChange(_ wake: @escaping @Sendable () -> Void) {
        wakeSender.withLock { $0 = Callback(wake) }
    }

    /// Records a problem for the cluster status, starting now. `subject` identifies the problem; if one with that
    /// subject already exists, its original start time is kept.
    package func recordProblem(
        _ subject: String, _ severity: ClusterProblem.Severity, summary: String, effect: String, command: String? = nil
    ) {
        let problem = ClusterProblem(
            subject, severity, summary: summary, effect: effect, command: command, since: .now())
        storage.withLock { $0.problems.record(problem) }
    }

    /// Records a condition together with the problems that describe it, which replace those whose subjects start with
    /// `prefix`. The condition ends with a `count` of 0, which defaults to the number of problems.
    package func record(
        _ condition: NodeCondition, count: Int? = nil, addresses: [IPAddress] = [], problems: [ClusterProblem],
        replacing prefix: String
    ) {
        let impairment: NodeImpairment = NodeImpairment(
            condition, count: count ?? problems.count, addresses: addresses, subject: problems.first?.subject ?? "",
            command: problems.first?.command ?? "")
        storage.withLock { report in
            report.impairments.set(impairment)
            report.problems.replace(prefix, with: problems)
        }
    }

    package func resolveProblem(_ subject: String) { storage.withLock { $0.problems.resolve(subject) } }
}
