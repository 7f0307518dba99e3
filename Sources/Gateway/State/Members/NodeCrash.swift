import Model
import Posix
import Raft

/// A crash of a node's gateway or guard, which that node reports afterwards.
package struct NodeCrash: Equatable, Sendable {
    package static let level: FeatureLevel = .fifth

    package var node: NodeID
    package var summary: String
    package var at: WallTime

    package init(node: NodeID, summary: String, at: WallTime) {
        self.node = node
        self.summary = summary.truncated(toBytes: GatewayLimits.nameBytes)
        self.at = at
    }

    fileprivate var event: ClusterEvent { .nodeCrashed(node, summary: summary) }
}

extension ClusterEventJournal {
    package func contains(_ crash: NodeCrash) -> Bool {
        entries.contains { entry in entry.at == crash.at && entry.event == crash.event }
    }
}

extension ClusterState {
    /// A node reports its crashes again after each start, so repeats change nothing.
    mutating func apply(_ crash: NodeCrash) -> StateCommandOutcome {
        guard level >= NodeCrash.level, !journal.contains(crash) else { return .unchanged }
        journal.append(crash.event, at: crash.at)
        return .applied
    }
}
