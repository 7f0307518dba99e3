import Admin
import Model
import Posix

/// The crashes of this node that are recent enough for the operator's attention.
package struct RecentCrashes {
    static let subject: String = "crash"
    private static let maxAgeSeconds: Int64 = 24 * 3600
    private static let loopCount: Int = 3
    private static let loopMinutes: Int64 = 10

    /// Oldest first.
    package let reports: [CrashReport]

    package init(among all: [CrashReport], at now: WallTime) {
        reports = all.filter { report in abs(now.secondsSince1970 - report.at.secondsSince1970) < Self.maxAgeSeconds }
    }

    package func loopProblem(file: String, at now: WallTime) -> ClusterProblem? {
        let latest = reports.filter { report in
            abs(now.secondsSince1970 - report.at.secondsSince1970) < Self.loopMinutes * 60
        }
        guard latest.count >= Self.loopCount else { return nil }
        return ClusterProblem(
            ProblemGroup.crashLoopSubject, .warning,
            summary: "gwnode keeps crashing, \(latest.count) times in the last \(Self.loopMinutes) minutes",
            effect: "each crash may interrupt this node's clients", command: "sudo cat \(shellQuoted(file))",
            since: latest[0].at)
    }

    package func problem(file: String) -> ClusterProblem? {
        guard let first = reports.first, let last = reports.last else { return nil }
        let repeats: String = reports.count > 1 ? " at \(last.at), the last of \(reports.count) crashes" : ""
        return ClusterProblem(
            Self.subject, .warning, summary: last.summary + repeats,
            effect: "clients may have lost connections; please report the crash with this file from that node, "
                + "and delete the file to clear the warning",
            command: "sudo cat \(shellQuoted(file))", since: first.at)
    }
}
