import Posix
import Raft
import State

/// Tracks which nodes have been absent for so long that their health reports must be withdrawn. An absent node cannot
/// retract its reports, and they must not outvote the nodes that still probe. A node reports again when it returns.
package struct AbsentNodeTracker: Sendable {
    package static let absenceTimeout = Nanoseconds.seconds(5)

    private var lastPresent: [NodeID: Instant] = [:]

    package init() {}

    /// Records which cluster members in `nodes` are present, to measure how long the others have been absent. A node
    /// that has never been present counts as absent from the first call that lists it.
    package mutating func update(for nodes: [NodeID], present: [NodeID], now: Instant) {
        for node in nodes where present.contains(node) || lastPresent[node] == nil { lastPresent[node] = now }
    }

    /// Returns the nodes that have been absent for too long but still have backend health reports in `state`, which
    /// must be withdrawn.
    package func absentNodesWithReports(in state: ClusterState, now: Instant) -> [NodeID] {
        let absent = lastPresent.filter { now - $0.value > Self.absenceTimeout }.keys.sorted()
        return absent.filter { node in state.backends.values.contains { $0.verdict(of: node) != nil } }
    }
}
