import Model
import Posix

/// A list of problems to show to the operator, sorted by descending severity and then by start time. Each has a unique
/// subject that identifies it.
package struct ClusterProblemList: Equatable, Sendable {
    package private(set) var all: [ClusterProblem] = []

    package init() {}

    package enum Limit {
        /// The maximum number of problems in a list. The least severe are dropped first.
        package static let problems = 32
    }

    /// Adds a problem to the list, or replaces the one with the same identifying subject while keeping the earlier
    /// start time.
    package mutating func record(_ problem: ClusterProblem) {
        var problem = problem
        if let existing = all.firstIndex(where: { $0.subject == problem.subject }) {
            problem.since = min(problem.since, all.remove(at: existing).since)
        }
        insert(problem)
    }

    package mutating func resolve(_ subject: String) { all.removeAll { $0.subject == subject } }

    /// Replaces one category of problems: records `problems` and removes every other problem whose identifying subject
    /// starts with `prefix`.
    package mutating func replace(_ prefix: String, with problems: [ClusterProblem]) {
        let remaining = Set(problems.map(\.subject))
        all.removeAll { $0.subject.hasPrefix(prefix) && !remaining.contains($0.subject) }
        for problem in problems { record(problem) }
    }

    private mutating func insert(_ problem: ClusterProblem) {
        let index = all.firstIndex { ($0.severity, problem.since) < (problem.severity, $0.since) } ?? all.endIndex
        all.insert(problem, at: index)
        if all.count > Limit.problems { all.remove(at: evictionIndex) }
    }

    /// Among the least severe problems, the newest of the most frequent kind is evicted, so that it hides no other kind.
    private var evictionIndex: Int {
        let leastSevere = all.indices.filter { index in all[index].severity == all.last?.severity }
        let kinds = Dictionary(grouping: leastSevere) { index in
            all[index].subject.prefix { character in character != " " }
        }
        let commonest = kinds.values.max { left, right in (left.count, left[0]) < (right.count, right[0]) }
        return commonest?.last ?? all.count - 1
    }
}
