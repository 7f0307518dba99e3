import Posix
import Raft

struct StorageOutage {
    enum Kind: CaseIterable {
        case failure, stall, fullDisk
    }

    let kind: Kind
    let end: UInt64

    func kind(at time: UInt64) -> Kind? { time < end ? kind : nil }
}

/// Takes disks away from running nodes, and plays the part of `StorageDriver` in noticing that and recovering.
extension Simulation {
    mutating func beginStorageOutage() {
        let share = chance(300) ? 1000 : 400
        for nodeIndex in nodes.indices where chance(share) {
            let kind = StorageOutage.Kind.allCases[Int(draw(0...2))]
            let end = min(time + draw(1_000_000_000...4_000_000_000), plan.faultDuration.count)
            nodes[nodeIndex].outage = StorageOutage(kind: kind, end: end)
            coverage[.storageOutages] += 1
            trace.line(at: time, "\(nodes[nodeIndex].id): storage outage (\(kind))")
            scheduleDiskCheck(nodeIndex)
        }
    }

    mutating func failDisk(_ nodeIndex: Int, _ error: StorageError) {
        let node = nodes[nodeIndex]
        coverage[.failedWrites] += 1
        trace.line(at: time, "\(node.id) continues from memory: \(error)")
        // Output from before the failure must not be taken for that of a node without storage.
        processReady(nodeIndex)
        node.disk.abandonJobs()
        node.isSnapshotInProgress = false
        node.core.handleStorageFailure()
        turn(nodeIndex)
        scheduleDiskCheck(nodeIndex)
    }

    mutating func scheduleDiskCheck(_ nodeIndex: Int) {
        let node = nodes[nodeIndex]
        guard !node.isDiskCheckScheduled else { return }
        node.isDiskCheckScheduled = true
        queue.schedule(.checkDisk(node.id, boot: node.boot), at: time + draw(1_000_000...40_000_000))
    }

    mutating func checkDisk(_ nodeIndex: Int, boot: Int) {
        let node = nodes[nodeIndex]
        guard node.isUp, node.boot == boot else { return }
        node.isDiskCheckScheduled = false
        guard !node.isPaused else { return scheduleDiskCheck(nodeIndex) }
        let outage = node.outage?.kind(at: time)
        switch outage {
        case .failure: if !node.hasFailed { failDisk(nodeIndex, .behind) }
        case .stall: node.diskFreeAt = max(node.diskFreeAt, node.outage?.end ?? 0)
        case .fullDisk, nil: if node.hasFailed { advanceRecovery(nodeIndex) }
        }
        node.core.setStorageStalled(outage == .stall)
        node.core.freeLogBytes = outage == .fullDisk ? 1 << 19 : .max
        turn(nodeIndex)
        if outage != nil || node.hasFailed { scheduleDiskCheck(nodeIndex) }
    }

    /// A recovery takes two checks, so that the node's state moves on while it is being written.
    private mutating func advanceRecovery(_ nodeIndex: Int) {
        let node = nodes[nodeIndex]
        guard let state = node.disk.recoveryInProgress.take() else {
            node.disk.recoveryInProgress = node.core.beginRecovery()
            return
        }
        switch node.disk.recover(state, interrupted: isInjectingFaults && chance(300), &random) {
        case .recovered:
            coverage[.recoveries] += 1
            trace.line(at: time, "\(node.id) has recovered its storage")
            node.core.didRecover(state.id, at: now(nodeIndex))
        case .interrupted: trace.line(at: time, "\(node.id) fails to recover its storage")
        case .violation(let text): invariants.fail("\(node.id): \(text)")
        }
    }
}
