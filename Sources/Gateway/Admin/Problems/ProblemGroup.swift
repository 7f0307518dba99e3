import Model
import Posix
import Raft
import State

/// Problems that have the same cause, and that the operator sees as one.
package struct ProblemGroup: Equatable, Sendable {
    /// Says whether a problem may be part of normal operation.
    package enum Expectation: Comparable, Sendable {
        /// It has happened several times already, and the node may not live long enough for a delay.
        case recurring
        case unexpected
        /// An upstream is starting its first backend.
        case waking
        /// The operator has drained or disabled what is missing.
        case maintenance
        /// Every upgrade may leave this behind.
        case notice
    }

    package static let crashLoopSubject: String = "crash loop"

    package var problem: ClusterProblem
    package var causes: [ProblemCause]
    /// The dead backends behind an upstream's outage. They do not identify it, because other outages may share them.
    package var underlyingCauses: [ProblemCause] = []
    /// The subjects that the problems would have on their own.
    package var subjects: [String]
    package var expectation: Expectation = .unexpected
    /// Whether a node or the quorum is missing. No number of other problems may hide that.
    package var concernsMembers: Bool = false

    package init(_ problem: ClusterProblem, reporter: NodeID? = nil) {
        self.problem = problem
        causes = [ProblemCause(problem.subject, reporter: reporter)]
        subjects = [problem.subject]
    }

    /// Merges the groups that have the same key, at the position of the first. `describe` words a merged problem.
    static func merging(
        _ groups: [ProblemGroup], by key: (ProblemGroup) -> [String],
        describe: (inout ClusterProblem, _ members: [ProblemGroup]) -> Void
    ) -> [ProblemGroup] {
        var remaining = Dictionary(grouping: groups, by: key)
        return groups.compactMap { first in
            guard let members = remaining.removeValue(forKey: key(first)) else { return nil }
            guard members.count > 1 else { return first }
            var merged = first
            var known = Set(first.causes)
            for member in members.dropFirst() {
                merged.causes += member.causes.filter { cause in known.insert(cause).inserted }
                merged.underlyingCauses += member.underlyingCauses
                merged.subjects += member.subjects
                // What follows from the absence of a drained node is as expected as that absence.
                if !first.concernsMembers { merged.expectation = min(merged.expectation, member.expectation) }
                merged.problem.since = min(merged.problem.since, member.problem.since)
            }
            describe(&merged.problem, members)
            return merged
        }
    }
}

extension [ProblemGroup] {
    /// The groups by descending severity, and then the oldest first.
    var bySeverity: [ProblemGroup] {
        sorted { left, right in
            (right.problem.severity, left.problem.since) < (left.problem.severity, right.problem.since)
        }
    }

    /// The groups that fit into the status: missing members, then the most severe, and of those the newest.
    package var listed: [ProblemGroup] {
        guard count > ClusterProblemList.Limit.problems else { return self }
        let others = filter { group in !group.concernsMembers }.sorted { left, right in
            (left.problem.severity, left.problem.since) > (right.problem.severity, right.problem.since)
        }
        return Array((filter(\.concernsMembers) + others).prefix(ClusterProblemList.Limit.problems)).bySeverity
    }
}
