import Posix

/// How the cluster is, in a word.
package struct StatusVerdict: Sendable {
    /// The raw value is the word in the API.
    package enum Condition: String, Codable, Hashable, Sendable, CaseIterable {
        case healthy
        case degraded
        case noQuorum = "no-quorum"
    }

    package var condition: Condition
    /// What is not as it should be, the worst first.
    package var problems: [ProblemDocument]

    package init(_ status: StatusDocument) {
        // A node of a released program names no problems.
        problems = status.problems ?? Judgement.listed(status).map(ProblemDocument.init)
        let isGood = problems.allSatisfy { $0.severity == Problem.Severity.warning.word }
        condition = !status.quorum ? .noQuorum : isGood ? .healthy : .degraded
    }

    package var line: String { problems.isEmpty ? "healthy" : problems.map(\.what).joined(separator: "; ") }
}

extension Judgement {
    fileprivate static func listed(_ status: StatusDocument) -> [Problem] {
        var list = ProblemList()
        for problem in problems(of: status, at: .now()) { list.note(problem) }
        return list.all
    }
}

/// The answer of `GET /v1/health`.
package struct HealthDocument: Codable, Sendable {
    package var condition: StatusVerdict.Condition
    package var complaints: [String]
    package var problems: [ProblemDocument]

    init(_ verdict: StatusVerdict) {
        condition = verdict.condition
        complaints = verdict.problems.map(\.what)
        problems = verdict.problems
    }
}
