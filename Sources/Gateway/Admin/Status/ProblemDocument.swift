import Model
import Posix

/// The JSON representation of a `ClusterProblem` in the admin API.
package struct ProblemDocument: Codable, Equatable, Sendable {
    /// The severity is `outage` if clients are not served, `degraded` if some are not or will not be after the next
    /// failure, and `warning` if no client is affected yet.
    package var severity: String
    /// Identifies the problem. The subject stays the same for as long as the problem lasts.
    package var subject: String
    /// A description of what is wrong and where.
    package var what: String
    /// The problem's impact on clients.
    package var effect: String
    /// A shell command that helps to diagnose or fix the problem. Absent if there is none.
    package var command: String?
    package var since: String
    /// The subjects of all problems with this cause, of which `subject` is the first. Absent if there is only one.
    package var subjects: [String]?

    package init(_ problem: ClusterProblem) {
        severity = problem.severity.name
        subject = problem.subject
        what = problem.summary
        effect = problem.effect
        command = problem.command
        since = problem.since.description
    }

    init(group: ProblemGroup) {
        self.init(group.problem)
        subjects = group.subjects.count > 1 ? group.subjects : nil
    }

    package func hasSubject(startingWith prefix: String) -> Bool {
        (subjects ?? [subject]).contains { subject in subject.hasPrefix(prefix) }
    }
}

extension ClusterProblem.Severity {
    /// The name of the severity in the API and in metrics.
    package var name: String {
        switch self {
        case .outage: "outage"
        case .degraded: "degraded"
        case .warning: "warning"
        }
    }
}
