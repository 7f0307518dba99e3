import Posix
import Raft

/// Replaces a node's process with a new one, as an upgrade does.
extension Simulation {
    mutating func prepareReplacement(of nodeIndex: Int) {
        guard nodes[nodeIndex].isRunning else { return }
        trace.line(at: time, "\(nodes[nodeIndex].id) prepares to be replaced")
        nodes[nodeIndex].core.requestLongLease(at: now(nodeIndex))
        turn(nodeIndex)
        queue.schedule(
            .replace(nodes[nodeIndex].id, boot: nodes[nodeIndex].boot), at: time + draw(500_000...30_000_000))
    }

    mutating func replaceProcess(_ nodeIndex: Int, boot: Int) {
        let node = nodes[nodeIndex]
        guard node.boot == boot, node.isRunning, !node.hasFailed, !node.isSnapshotInProgress else { return }
        processReady(nodeIndex)
        do throws(StorageError) { try finishWrites(nodeIndex) } catch { return failDisk(nodeIndex, error) }
        guard let resumeState = node.core.resumeState else { return turn(nodeIndex) }
        coverage[.replacements] += 1
        trace.line(at: time, "\(node.id) makes room for another process")
        node.lease = node.core.lease
        node.resumeState = resumeState
        node.isBeingReplaced = true
        node.isUp = false
        node.disk.crash(.process, &random)
        clients.abandonPending(at: node.id)
        invariants.recordCrash(nodeIndex)
        let gap = draw(1_000_000...(chance(800) ? 20_000_000 : 2 * plan.timing.longLeaseDuration.count))
        queue.schedule(.restart(node.id), at: time + gap)
    }

    private mutating func finishWrites(_ nodeIndex: Int) throws(StorageError) {
        while !nodes[nodeIndex].disk.pending.isEmpty {
            switch try nodes[nodeIndex].disk.finish(upTo: .max) {
            case .nothing: break
            case .snapshotStarted: _ = try nodes[nodeIndex].disk.finishSnapshot()
            case .written(let ticket): nodes[nodeIndex].core.didPersist(ticket, at: now(nodeIndex))
            }
        }
    }
}
