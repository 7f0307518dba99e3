import Posix
import Synchronization

/// Remembers when this node first saw each problem. A problem that disappears and returns within a few seconds keeps
/// its original start time.
package final class ProblemStartTimeTracker: Sendable {
    private static let memory = Nanoseconds.seconds(5)

    private struct Entry {
        var since: WallTime
        /// The time at which the problem was first found to be absent, or nil while it persists.
        var goneAt: Instant?
    }

    private let sights = Mutex<[String: Entry]>([:])

    package init() {}

    /// Takes the complete list of current problems and returns it with the original start time on each problem that was
    /// seen before.
    package func date(_ problems: [Problem], at now: Instant) -> [Problem] {
        sights.withLock { sights in
            let present = Set(problems.map(\.subject))
            for subject in Array(sights.keys) where !present.contains(subject) && sights[subject]?.goneAt == nil {
                sights[subject]?.goneAt = now
            }
            sights = sights.filter { $0.value.goneAt.map { now - $0 < Self.memory } ?? true }
            return problems.map { problem in
                var problem = problem
                problem.since = min(problem.since, sights[problem.subject]?.since ?? problem.since)
                sights[problem.subject] = Entry(since: problem.since)
                return problem
            }
        }
    }
}
