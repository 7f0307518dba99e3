import Raft

/// Checks that the state a node serves never rolls back, whether the node restarts with or without a quorum.
extension Simulation {
    /// Initializes the served state after a start. A state is represented by the index of the last entry applied to it.
    mutating func startServing(at nodeIndex: Int) {
        let node = nodes[nodeIndex]
        node.served = ServedStateSelector()
        node.lastDurableChange = node.core.applied
        guard node.core.isCommitUnknown else { return }
        coverage[.startsWithUnknownCommit] += 1
        let committed = node.core.unappliedEntries.last { entry in
            invariants.committed.dropFirst(Int(entry.index.number) - 1).first?.entry == entry
        }
        node.served.serveProvisionally(committed?.index ?? node.core.applied)
    }

    mutating func serve(at nodeIndex: Int) {
        let node = nodes[nodeIndex]
        let hasCaughtUp = node.served.update(
            node.core.applied, lastChange: node.lastDurableChange, recordedCommit: node.core.recordedCommit,
            isReplaying: node.core.isReplaying)
        guard let index = node.served.current else { return }
        if index < node.newestServedChange {
            invariants.fail("\(node.id) serves the state at \(index) after it served entry \(node.newestServedChange)")
        }
        if hasCaughtUp, index > node.core.snapshotIndex, node.core.status.leader == nil {
            coverage[.replaysWithoutLeader] += 1
        }
        let unchecked = invariants.committed.prefix(Int(index.number)).dropFirst(Int(node.newestServedChange.number))
        if let newest = unchecked.last(where: \.entry.isDurableChange) { node.newestServedChange = newest.entry.index }
    }
}

extension LogEntry {
    /// Whether the entry stands for a configuration change, which is true of one write in eight.
    var isDurableChange: Bool {
        guard case .command(_, let bytes) = payload else { return false }
        return RegisterCommand(decoding: bytes).value % 8 == 0
    }
}
