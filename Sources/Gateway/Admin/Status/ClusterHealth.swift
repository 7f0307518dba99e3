import Model
import Posix

package struct ClusterHealth: Sendable {
    /// The overall health of the cluster. The raw value is the name in the API.
    package enum Condition: String, Codable, Hashable, Sendable, CaseIterable {
        case healthy
        case degraded
        case noQuorum = "no-quorum"
    }

    package var condition: Condition
    /// The cluster's problems, most severe first.
    package var problems: [ProblemDocument]
    package var omittedProblems: Int?

    package init(_ status: StatusDocument) {
        problems = status.problems
        omittedProblems = status.omittedProblems
        let hasOnlyWarnings = problems.allSatisfy { $0.severity == ClusterProblem.Severity.warning.name }
        condition = !status.quorum ? .noQuorum : hasOnlyWarnings ? .healthy : .degraded
    }

    package var line: String { problems.isEmpty ? "healthy" : problems.map(\.what).joined(separator: "; ") }
}

/// The response body of `GET /v1/health`.
package struct HealthDocument: Codable, Sendable {
    package var condition: ClusterHealth.Condition
    package var complaints: [String]
    package var problems: [ProblemDocument]
    /// The number of problems that did not fit into `problems`. Absent if all did.
    package var omittedProblems: Int?

    init(_ health: ClusterHealth) {
        condition = health.condition
        complaints = health.problems.map(\.what)
        problems = health.problems
        omittedProblems = health.omittedProblems
    }
}
