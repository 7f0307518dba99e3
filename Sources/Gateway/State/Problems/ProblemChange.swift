import Model
import Posix
import Raft

/// One thing that is broken. It identifies a problem over time, while the problem's text and extent change.
package struct ProblemCause: Hashable, Sendable {
    package let subject: String
    /// The only node that can tell whether the cause persists, or nil if every node can.
    package let reporter: NodeID?

    package init(_ subject: String, reporter: NodeID? = nil) {
        self.subject = subject.truncated(toBytes: ClusterProblem.Limit.subjectBytes)
        self.reporter = reporter
    }
}

/// A step in the life of a problem. The latest one describes an open problem.
package struct ProblemChange: Equatable, Sendable {
    package enum Kind: String, Sendable {
        case started
        /// The severity has risen, or there are more causes.
        case worsened
        /// The severity has fallen.
        case improved
        /// Some causes are gone, but the severity remains. This is neither an event nor a message.
        case narrowed
        case ended
    }

    package var kind: Kind
    /// Is the same in all changes of one problem.
    package var id: UInt64
    package var problem: ClusterProblem
    package var causes: [ProblemCause]
    package var at: WallTime

    package init(_ kind: Kind, id: UInt64, _ problem: ClusterProblem, causes: [ProblemCause], at: WallTime) {
        self.kind = kind
        self.id = id
        self.problem = problem
        self.causes = Array(causes.prefix(ProblemHistory.Limit.causes))
        self.at = at
    }

    package var event: ClusterEvent? { kind == .narrowed ? nil : .problemChanged(kind, problem) }
}
