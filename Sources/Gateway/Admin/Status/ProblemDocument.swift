import Posix

/// A problem as the API has it.
package struct ProblemDocument: Codable, Equatable, Sendable {
    /// `outage`: clients are not served; `degraded`: some are not, or will not be after the next failure; `warning`: none
    /// notices yet.
    package var severity: String
    /// What it is about: the same for as long as it lasts.
    package var subject: String
    /// What is wrong, and where.
    package var what: String
    /// What it means for clients.
    package var effect: String
    /// What helps, as one types it; absent where no command does.
    package var command: String?
    package var since: String

    package init(_ problem: Problem) {
        severity = problem.severity.word
        subject = problem.subject
        what = problem.what
        effect = problem.effect
        command = problem.command
        since = problem.since.description
    }
}

extension Problem.Severity {
    /// In the API.
    package var word: String {
        switch self {
        case .outage: "outage"
        case .degraded: "degraded"
        case .warning: "warning"
        }
    }
}
