import Admin
import Model
import Posix
import VirtualIP

/// Reports a guard that cannot be restarted, without which this node can hold no address. Confined to the control thread.
package struct GuardMonitor {
    private static let subject: String = "missing guard"
    /// This allows for an ordinary restart.
    private static let grace: Nanoseconds = .seconds(3)

    private var missingSince: Instant?

    package init() {}

    package mutating func update(_ report: LocalNodeVitals, isRunning: Bool, at now: Instant) {
        missingSince = isRunning ? nil : missingSince ?? now
        guard let missingSince, now - missingSince >= Self.grace else {
            return report.record(.missingGuard, problems: [], replacing: Self.subject)
        }
        let problem: ClusterProblem = ClusterProblem(
            Self.subject, .degraded, summary: "its guard process has ended, and cannot be restarted",
            effect: "this node can hold no virtual address", command: "journalctl -u gwnode", since: .now())
        report.record(.missingGuard, problems: [problem], replacing: Self.subject)
    }
}
