import Posix
import Raft

/// Checks that the state a node serves never rolls back, whether the node restarts with or without a quorum,
/// unless its disk was too slow for a change. Such a change must take effect all the same.
extension Simulation {
    /// Initializes the served state after a start. A state is represented by the index of the last entry applied to it.
    mutating func startServing(at nodeIndex: Int) {
        let node = nodes[nodeIndex]
        node.served = ServedStateSelector()
        node.lastDurableChange = node.core.applied
        node.missedCommits = ApplyLagDetector(timeout: RaftTiming.enforcementTimeout)
        (node.heardCommits, node.unrecordedSince) = ([], nil)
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
            isReplaying: node.core.isReplaying, at: now(nodeIndex))
        if !node.missedCommits.isStale || node.served.current ?? .zero >= node.core.commitAwaitingStorage {
            node.missedCommits.update(
                served: node.core.applied, committed: node.core.commitAwaitingStorage, at: now(nodeIndex))
        }
        node.unrecordedSince = node.lastDurableChange > node.core.recordedCommit ? node.unrecordedSince ?? time : nil
        guard let index = node.served.current else { return }
        checkRevocations(node, served: index)
        if index < node.newestServedChange {
            invariants.fail("\(node.id) serves the state at \(index) after it served entry \(node.newestServedChange)")
        }
        if hasCaughtUp, index > node.core.snapshotIndex, node.core.status.leader == nil {
            coverage[.replaysWithoutLeader] += 1
        }
        let isDiskOverdue = node.unrecordedSince.map { time - $0 > 700_000_000 } ?? false
        guard !isDiskOverdue, !node.hasFailed else { return }
        let unchecked = invariants.committed.prefix(Int(index.number)).dropFirst(Int(node.newestServedChange.number))
        if let newest = unchecked.last(where: \.entry.isDurableChange) { node.newestServedChange = newest.entry.index }
    }

    mutating func recordHeardCommit(of heartbeat: Heartbeat, at nodeIndex: Int) {
        let node = nodes[nodeIndex]
        guard node.core.isBuffering, heartbeat.term == node.core.term,
            heartbeat.commit > node.heardCommits.last?.index ?? .zero
        else { return }
        node.heardCommits.append((heartbeat.commit, time))
    }

    /// Takes each durable change for the revocation of a key, which the node must refuse 2 s after hearing of it.
    private mutating func checkRevocations(_ node: SimulatedNode, served: LogIndex) {
        if !node.core.isBuffering { node.heardCommits = [] }
        guard let due = node.heardCommits.last(where: { time - $0.time >= 2_000_000_000 }),
            let revocation = invariants.committed.prefix(Int(due.index.number)).last(where: \.entry.isDurableChange)?
                .entry.index
        else { return }
        if node.missedCommits.isStale {
            coverage[.credentialRefusals] += 1
        } else if served < revocation {
            invariants.fail("\(node.id) accepts a key 2 s after entry \(revocation) revoked it")
        } else if revocation > node.core.recordedCommit {
            coverage[.changesServedFromMemory] += 1
        }
    }
}

extension LogEntry {
    /// Whether the entry stands for a configuration change, which is true of one write in eight.
    var isDurableChange: Bool {
        guard case .command(_, let bytes) = payload else { return false }
        return RegisterCommand(decoding: bytes).value % 8 == 0
    }
}
