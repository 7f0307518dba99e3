/// Raft's logical clock. At most one leader is elected in each term (Raft paper section 5.1).
package struct Term: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var number: UInt64
    package init(_ number: UInt64) { self.number = number }
    package static let zero = Term(0)
    package var next: Term { Term(number + 1) }
    package static func < (left: Term, right: Term) -> Bool { left.number < right.number }
    package var description: String { String(number) }
}

/// The index of a Raft log entry. The first entry has index 1, and 0 means "before the first entry".
package struct LogIndex: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var number: UInt64
    package init(_ number: UInt64) { self.number = number }
    package static let zero = LogIndex(0)
    package var next: LogIndex { LogIndex(number + 1) }
    package var previous: LogIndex { LogIndex(number - 1) }
    package static func < (left: LogIndex, right: LogIndex) -> Bool { left.number < right.number }
    package var description: String { String(number) }
}

/// The ID of a cluster member. The operator assigns IDs, starting at 1.
package struct NodeID: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var number: UInt64
    package init(_ number: UInt64) { self.number = number }
    package static func < (left: NodeID, right: NodeID) -> Bool { left.number < right.number }
    package var description: String { String(number) }
}

/// Uniquely identifies a proposal, so that the proposing node recognizes it when its entry is applied.
package struct ProposalID: Hashable, Sendable, CustomStringConvertible {
    package var node: NodeID
    /// A random ID that is chosen each time the node's process starts, so that proposal IDs are unique across restarts.
    package var boot: UInt64
    package var sequence: UInt64

    package init(node: NodeID, boot: UInt64, sequence: UInt64) {
        self.node = node
        self.boot = boot
        self.sequence = sequence
    }

    package var description: String { "\(node).\(boot).\(sequence)" }
}

/// Uniquely identifies a read across restarts, so that a late reply meant for an earlier process cannot complete a read
/// of the current one.
package struct LinearizableReadID: Hashable, Sendable, CustomStringConvertible {
    /// A random ID that is chosen each time the node's process starts, so that read IDs are unique across restarts.
    package var boot: UInt64
    package var sequence: UInt64

    package init(boot: UInt64, sequence: UInt64) {
        self.boot = boot
        self.sequence = sequence
    }

    package var description: String { "\(boot).\(sequence)" }
}

/// The term and index that identify a log entry. Two logs that contain the same position are identical up to that entry
/// (Log Matching, Raft paper section 5.3). Positions compare by term and then by index, as in the election restriction.
package struct LogPosition: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var term: Term
    package var index: LogIndex

    package init(term: Term, index: LogIndex) {
        self.term = term
        self.index = index
    }

    package static let zero = LogPosition(term: .zero, index: .zero)
    package static func < (left: LogPosition, right: LogPosition) -> Bool {
        (left.term, left.index) < (right.term, right.index)
    }
    package var description: String { "\(index)@\(term)" }
}
