import Model
import Posix
import Synchronization

/// Remembers when this node first saw each problem. A problem that disappears and returns within a few seconds keeps
/// its original start time.
package final class ProblemStartTimeTracker: Sendable {
    private static let gracePeriod = Nanoseconds.seconds(5)

    private struct Entry {
        var since: WallTime
        /// The time at which the problem was first found to be absent, or nil while it persists.
        var absentSince: Instant?
    }

    private let entries = Lock<[String: Entry]>([:])

    package init() {}

    /// Takes the complete list of current problems and returns it with the original start time on each problem that was
    /// seen before.
    package func backdate(_ problems: [ClusterProblem], at now: Instant) -> [ClusterProblem] {
        entries.withLock { entries in
            let currentSubjects = Set(problems.map(\.subject))
            for subject in Array(entries.keys)
            where !currentSubjects.contains(subject) && entries[subject]?.absentSince == nil {
                entries[subject]?.absentSince = now
            }
            entries = entries.filter { $0.value.absentSince.map { now - $0 < Self.gracePeriod } ?? true }
            return problems.map { problem in
                var problem = problem
                problem.since = min(problem.since, entries[problem.subject]?.since ?? problem.since)
                entries[problem.subject] = Entry(since: problem.since)
                return problem
            }
        }
    }
}
