import Posix
import Raft

/// The state of a run in which any set of machines returns to snapshots of their disks.
///
/// The snapshots are taken among the usual faults. After the revert, the cluster has a calm time to find a leader, and
/// then the faults resume. Two histories may exist by then, so only the leases and the cores' own invariants still count.
struct Revert {
    struct Snapshot {
        var disk: SimulatedDisk
        var stored: SimulatedNode.StoredFiles
    }

    var snapshots: [NodeID: Snapshot] = [:]
    var isCalm = false
    /// The time by which all machines have been switched on again.
    var restartsEnd: UInt64 = 0
    /// Whether a leader has been elected without some commit. Nothing is promised about the later ones.
    var hasForked = false
    /// For each candidate, the newest commit that it must have in order to win that term.
    var campaigns: [NodeID: (term: Term, mustHave: LogPosition?)] = [:]
}

extension Simulation {
    private static let longestCalm: UInt64 = 6_000_000_000

    /// A node that is stopped first starts again afterwards, which its peers notice.
    mutating func takeMachineSnapshot(_ nodeIndex: Int) {
        let node = nodes[nodeIndex]
        if node.isUp, chance(400) {
            node.stored.peerStarts = node.core.standing.peerStarts
            crash(nodeIndex, .process)
        }
        revert.snapshots[node.id] = Revert.Snapshot(disk: node.disk.snapshot(&random), stored: node.stored)
        trace.line(at: time, "\(node.id): snapshot of the \(node.isUp ? "running" : "stopped") machine")
    }

    mutating func revertMachines() {
        (isInjectingFaults, revert.isCalm, invariants.hasOneHistory) = (false, true, false)
        network.heal()
        let (switchesAllOff, share) = (chance(600), random.choose([400, 700, 1000]))
        // A machine takes longer to boot than any lease lasts, so it may forget its promise.
        let downtime = plan.timing.longLeaseWaitTime.count + plan.longDelay.upperBound
        let spread: UInt64 = random.choose([5_000_000, 100_000_000, 600_000_000])
        revert.restartsEnd = time + downtime + spread
        let unable = chance(200) ? pickNode() : nil
        for (nodeIndex, node) in nodes.enumerated() {
            resume(nodeIndex)
            let snapshot = chance(share) ? revert.snapshots[node.id] : nil
            guard switchesAllOff || snapshot != nil else { continue }
            crash(nodeIndex, .power)
            (node.isBeingReplaced, node.resumeState) = (false, nil)
            node.offUntil = time + downtime + draw(0...spread)
            queue.schedule(.restart(node.id), at: node.offUntil)
            if nodeIndex == unable { node.outage = StorageOutage(kind: .failure, end: .max) }
            guard let snapshot else { continue }
            (node.disk, node.stored) = (snapshot.disk, snapshot.stored)
            coverage[.revertedMachines] += 1
            trace.line(at: time, "\(node.id) is reverted to \(node.disk.durable)")
        }
        end = .max
        queue.schedule(.checkRecovery, at: revert.restartsEnd + draw(100_000_000...2_500_000_000))
    }

    /// Checks that an election loses no commit of a voter that could campaign, and was connected before it began.
    mutating func checkElectionAfterRevert(_ nodeIndex: Int) {
        let core = nodes[nodeIndex].core
        if core.role == .candidate, core.standing.record.newerPeers != nil {
            invariants.fail("\(core.id) campaigns although it was rolled back")
        }
        guard revert.isCalm, !revert.hasForked else { return }
        if core.role == .candidate, revert.campaigns[core.id]?.term != core.term {
            let rivals = nodes.filter { couldCampaign($0, beside: core) }
            revert.campaigns[core.id] = (core.term, rivals.compactMap { newestCommit(of: $0.core) }.max())
        }
        guard core.role == .leader, let campaign = revert.campaigns.removeValue(forKey: core.id),
            campaign.term == core.term
        else { return }
        if let commit = campaign.mustHave, !core.has(commit) {
            invariants.fail("\(core.id) is elected without \(commit), which a connected voter has")
        }
        revert.hasForked = newestCommit(of: core) != invariants.committed.last?.entry.position
        coverage[revert.hasForked ? .electionsWithLostCommits : .electionsWithAllCommits] += 1
    }

    /// Version 0.4.0 does not say in which term its log ends.
    private func couldCampaign(_ node: SimulatedNode, beside candidate: Raft) -> Bool {
        guard node.isUp, node.id != candidate.id, plan.releasedNodes == 0, isSound(node) else { return false }
        return node.core.standing.record.newerPeers == nil && node.core.membership == candidate.membership
            && candidate.membership.isVoter(node.id) && isAdmitted(node.id, by: candidate.id)
            && isAdmitted(candidate.id, by: node.id)
    }

    private func isSound(_ node: SimulatedNode) -> Bool { node.core.storage == .sound && node.outage?.end != .max }

    private func newestCommit(of core: Raft) -> LogPosition? {
        invariants.committed.last { core.has($0.entry.position) }?.entry.position
    }

    /// Ends the calm once a node leads, or once that is overdue.
    mutating func checkRecovery() {
        let hasLeader = nodes.contains { $0.isUp && $0.core.lease?.isHeld(at: now($0.id.nodeIndex)) == true }
        if !hasLeader, time < revert.restartsEnd + Self.longestCalm {
            return queue.schedule(.checkRecovery, at: time + 100_000_000)
        }
        if !hasLeader, mustRecover { invariants.fail("no leader after the revert") }
        if !hasLeader { coverage[.revertsThatNeedAnOperator] += 1 }
        (isInjectingFaults, revert.isCalm, end) = (true, false, time + 1_000_000_000)
        trace.line(at: time, "faults resume")
        queue.schedule(.fault, at: time)
    }

    /// Whether the manual promises a leader: nobody is refused, or one voter refuses all others and has their entries.
    private var mustRecover: Bool {
        let membership = nodes[0].core.membership
        let voters = nodes.filter { membership.isVoter($0.id) }
        guard !revert.hasForked, nodes.allSatisfy({ $0.core.membership == membership }) else { return false }
        let rolledBack = voters.filter { $0.core.standing.record.newerPeers != nil }
        if rolledBack.isEmpty { return membership.hasMajority { isSound(nodes[$0.nodeIndex]) } }
        guard let intact = voters.first(where: { $0.core.standing.record.newerPeers == nil }) else { return false }
        return voters.allSatisfy(isSound) && intact.core.snapshotIndex == .zero
            && voters.allSatisfy { voter in
                let last = voter.core.last
                return voter === intact
                    || voter.core.standing.record.newerPeers?.contains(intact.id) == true && last.index > .zero
                        && intact.core.has(last)
            }
    }
}

extension Raft {
    fileprivate func has(_ position: LogPosition) -> Bool {
        position.index <= snapshotIndex || entry(at: position.index)?.position == position
    }
}
