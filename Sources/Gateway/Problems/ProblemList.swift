import Posix

/// What is wrong with one node, each subject once, the worst first and then the oldest.
package struct ProblemList: Equatable, Sendable {
    package private(set) var all: [Problem] = []

    package init() {}

    package enum Limit {
        /// The least bad of more are left out.
        package static let problems = 32
    }

    /// Notes what is wrong with its subject now; it goes on since it began.
    package mutating func note(_ problem: Problem) {
        var problem = problem
        if let known = all.firstIndex(where: { $0.subject == problem.subject }) {
            problem.since = min(problem.since, all.remove(at: known).since)
        }
        insert(problem)
    }

    /// Nothing is wrong with `subject` any more.
    package mutating func settle(_ subject: String) { all.removeAll { $0.subject == subject } }

    /// All that is wrong with the subjects of one kind, which begin with `prefix`: what is not among `problems` is over.
    package mutating func replace(_ prefix: String, with problems: [Problem]) {
        let remaining = Set(problems.map(\.subject))
        all.removeAll { $0.subject.hasPrefix(prefix) && !remaining.contains($0.subject) }
        for problem in problems { note(problem) }
    }

    private mutating func insert(_ problem: Problem) {
        let place = all.firstIndex { ($0.severity, problem.since) < (problem.severity, $0.since) } ?? all.endIndex
        all.insert(problem, at: place)
        if all.count > Limit.problems { all.removeLast() }
    }
}
