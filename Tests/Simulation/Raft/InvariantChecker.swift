import Posix
import Raft

/// Checks the safety properties after every step: those of the Raft paper (figure 3), plus the lease and durability
/// guarantees.
struct InvariantChecker {
    private struct LeaderOfTerm {
        var nodeIndex: Int
        var boot: Int
    }

    /// The highest term, commit index and applied index that one process has reached.
    private struct HighWaterMarks {
        var term = Term.zero
        var commit = LogIndex.zero
        var applied = LogIndex.zero
    }

    /// This covers all of a compacted log, and keeps the check quick for one that is never compacted.
    private static let recheckedCommits: UInt64 = 32

    private(set) var firstViolation: String?
    private var leaders: [Term: LeaderOfTerm] = [:]
    private var highWaterMarks: [Int: HighWaterMarks] = [:]
    private var lastCheckedEntry: [Int: LogPosition] = [:]
    /// Every entry that was ever committed, in log order, with the term of the node that committed it first.
    private(set) var committed: [(entry: LogEntry, by: Term)] = []
    private var proposals: Set<ProposalID> = []
    var commitAtHeal = 0
    /// False once disks have been reverted. `committed` then stays as it was.
    var hasOneHistory = true

    var violation: String? {
        get { firstViolation }
        set { firstViolation = firstViolation ?? newValue }
    }

    mutating func fail(_ text: String) { violation = text }

    /// Records that a new process of the same node has resumed leading `term`.
    mutating func recordResumedLeader(of term: Term, at nodeIndex: Int, boot: Int) {
        guard leaders[term]?.nodeIndex == nodeIndex || !hasOneHistory else {
            return fail("\(nodeIndex + 1) never led term \(term)")
        }
        leaders[term]?.boot = boot
    }

    mutating func recordCrash(_ nodeIndex: Int) {
        highWaterMarks[nodeIndex] = nil
        lastCheckedEntry[nodeIndex] = nil
    }

    mutating func check(_ nodeIndex: Int, of nodes: [SimulatedNode], at time: UInt64) {
        let node = nodes[nodeIndex]
        let core = node.core
        checkMonotonic(nodeIndex, core)
        if hasOneHistory { checkHistory(nodeIndex, of: nodes) } else { checkOtherLeaders(beside: core, nodes) }
        node.lease = core.lease
        node.membership = core.membership
        checkLeases(nodes, at: time)
        if let broken = core.brokenInvariant { fail("\(core.id): \(broken)") }
    }

    private mutating func checkHistory(_ nodeIndex: Int, of nodes: [SimulatedNode]) {
        let node = nodes[nodeIndex]
        let core = node.core
        checkCommitted(node, core, nodes)
        if core.role == .leader { checkLeader(nodeIndex, node, core) }
        if lastCheckedEntry[nodeIndex] != core.last {
            lastCheckedEntry[nodeIndex] = core.last
            checkLogs(core, nodes)
        }
        if core.standing.record.newerPeers != nil || core.hasDivergedFromLeader {
            fail("\(core.id) is intact, but has the standing \(core.standing.record)")
        }
    }

    /// Reverted voters may elect a leader for a term that they have forgotten, but not while its first leader is in office.
    private mutating func checkOtherLeaders(beside core: Raft, _ nodes: [SimulatedNode]) {
        guard core.role == .leader else { return }
        for other in nodes where other.isUp && other.id != core.id && other.core.role == .leader {
            guard other.core.term == core.term, other.core.membership == core.membership else { continue }
            fail("term \(core.term) has two leaders: \(other.id) and \(core.id)")
        }
    }

    private mutating func checkMonotonic(_ nodeIndex: Int, _ core: Raft) {
        let before = highWaterMarks[nodeIndex] ?? HighWaterMarks()
        if core.term < before.term { fail("\(core.id): term fell from \(before.term) to \(core.term)") }
        if core.commit < before.commit { fail("\(core.id): commit fell from \(before.commit) to \(core.commit)") }
        if core.applied < before.applied { fail("\(core.id): applied fell to \(core.applied)") }
        highWaterMarks[nodeIndex] = HighWaterMarks(term: core.term, commit: core.commit, applied: core.applied)
    }

    /// Checks that committed entries are identical on all nodes, never change, and are durable on a majority.
    private mutating func checkCommitted(_ node: SimulatedNode, _ core: Raft, _ nodes: [SimulatedNode]) {
        while committed.count < Int(core.commit.number) {
            let index = LogIndex(UInt64(committed.count + 1))
            guard let entry = core.entry(at: index) else {
                return fail("\(node.id): commit is \(core.commit), but nobody committed \(index)")
            }
            committed.append((entry, core.term))
            if case .command(let proposal, _) = entry.payload, !proposals.insert(proposal).inserted {
                fail("\(proposal) was committed twice")
            }
            // After a commit, the leader may have appended another membership in the same turn, so accept either one.
            let memberships = [node.membership, core.membership]
            let isDurable = memberships.contains { members in
                members.hasMajority { nodes[$0.nodeIndex].disk.durable.contains(entry.position) }
            }
            if !isDurable { fail("\(node.id) committed \(entry.position), which is not durable at a majority") }
        }
        if let entry = core.entry(at: core.commit), entry != committed[Int(core.commit.number) - 1].entry {
            fail("\(node.id) committed \(entry.position) where \(committed[Int(core.commit.number) - 1]) was")
        }
    }

    mutating func checkApplied(_ entry: LogEntry, by node: SimulatedNode) {
        let offset = Int(entry.index.number) - 1
        if hasOneHistory, offset < committed.count, committed[offset].entry != entry {
            fail("\(node.id) applied \(entry.position) where \(committed[offset].entry.position) is committed")
        }
    }

    /// Checks that a message reports no vote, entry or lease promise that a crash could undo.
    mutating func checkDurableBeforeSending(_ outgoing: OutgoingMessage, by node: SimulatedNode) {
        switch outgoing.message {
        case .voteReply(let reply) where reply.granted:
            let durable = node.disk.durable.hardState
            if durable.term != reply.term || durable.vote != outgoing.to {
                fail("\(node.id) tells \(outgoing.to) of a vote that is not durable")
            }
        case .heartbeatReply(let reply): checkDurable(reply.matched, of: node)
        case .appendReply(let reply):
            if case .matched(let index) = reply.outcome { checkDurable(index, of: node) }
        case .longLeaseGrant(let grant):
            let durable = node.disk.durable.hardState
            let isInForce = node.core.hardState.promisedTerm == grant.term
            if isInForce && durable.term == grant.term && durable.promisedTerm != grant.term {
                fail("\(node.id) tells \(outgoing.to) of a promise that is not durable")
            }
        case .preVoteRequest, .preVoteReply, .voteRequest, .voteReply, .heartbeat, .appendRequest, .snapshotChunk,
            .snapshotReply, .newerTerm, .leaseReleased, .timeoutNow, .longLeaseRequest, .proposal, .proposalRefused,
            .readRequest,
            .readReply:
            break
        }
    }

    /// Checks that a node whose storage has failed takes no part in an election.
    mutating func checkAbstention(_ outgoing: OutgoingMessage, by node: SimulatedNode) {
        guard node.hasFailed else { return }
        switch outgoing.message {
        case .voteRequest: fail("\(node.id) campaigns without storage")
        case .preVoteReply(let reply), .voteReply(let reply):
            if reply.granted { fail("\(node.id) votes without storage") }
        default: break
        }
    }

    private mutating func checkDurable(_ index: LogIndex, of node: SimulatedNode) {
        guard let entry = node.core.entry(at: index), !node.disk.durable.contains(entry.position) else { return }
        fail("\(node.id) tells of \(entry.position), which is not durable")
    }

    /// Checks election safety and leader completeness.
    private mutating func checkLeader(_ nodeIndex: Int, _ node: SimulatedNode, _ core: Raft) {
        if let other = leaders[core.term], other.nodeIndex != nodeIndex || other.boot != node.boot {
            fail("term \(core.term) has two leaders: \(other.nodeIndex + 1) (start \(other.boot)) and \(node.id)")
        }
        leaders[core.term] = LeaderOfTerm(nodeIndex: nodeIndex, boot: node.boot)
        let durable = node.disk.durable.hardState
        if durable.term < core.term || (durable.term == core.term && durable.vote != core.id) {
            fail("\(node.id) leads term \(core.term), and its own vote is not durable")
        }
        for (entry, term) in committed.reversed() where term < core.term {
            if entry.index <= core.snapshotIndex { return }
            if core.entry(at: entry.index) != entry {
                return fail("\(node.id) leads term \(core.term) without \(entry.position), committed in \(term)")
            }
            if entry.index <= core.commit { return }
        }
    }

    var elections: Int { leaders.count }

    /// Checks log matching: two logs that share an index and term are identical up to that entry. Identical logs must
    /// also yield the same membership.
    private mutating func checkLogs(_ core: Raft, _ nodes: [SimulatedNode]) {
        for node in nodes where node.isUp && node.id != core.id {
            let other = node.core
            if core.last == other.last && core.membership != other.membership {
                return fail("\(core.id) and \(other.id) have the same log and other members")
            }
            var index = min(core.last.index, other.last.index)
            var hasMatched = false
            let oldest = max(min(core.commit, other.commit).number, Self.recheckedCommits) - Self.recheckedCommits
            while index.number > oldest, let mine = core.entry(at: index), let theirs = other.entry(at: index) {
                hasMatched = hasMatched || mine.term == theirs.term
                if hasMatched && mine != theirs { return fail("\(core.id) and \(other.id) differ at \(mine.position)") }
                index = index.previous
            }
        }
    }

    /// Checks that at most one node holds a valid lease, including paused nodes.
    private mutating func checkLeases(_ nodes: [SimulatedNode], at time: UInt64) {
        let holders = nodes.filter {
            ($0.isUp || $0.isBeingReplaced) && $0.lease?.isHeld(at: $0.clock.instant(at: time)) == true
        }
        // A revert can bring back former members, whose quorum has no voter in common with today's.
        let shareVoters = hasOneHistory || holders.allSatisfy { $0.membership == holders[0].membership }
        if holders.count > 1, shareVoters { fail("two valid leases: \(holders.compactMap(\.lease))") }
    }
}

/// Checks liveness: the cluster must converge once the faults have ended.
extension Simulation {
    mutating func checkConvergence() {
        clients.abandonPending(at: nil)
        coverage[.commits] += invariants.committed.count
        coverage[.elections] += invariants.elections
        let leaders = nodes.filter { $0.isUp && $0.core.role == .leader }
        guard leaders.count == 1, let leader = leaders.first?.core else {
            return invariants.fail("not converged: leaders are \(leaders.map(\.id))")
        }
        if invariants.committed.count <= invariants.commitAtHeal {
            invariants.fail("not converged: nothing was committed after the faults")
        }
        if leader.lease?.isHeld(at: now(leader.id.nodeIndex)) != true {
            invariants.fail("not converged: the leader holds no lease")
        }
        for member in leader.membership.allMembers {
            let node = nodes[member.nodeIndex]
            if node.isLost { continue }
            if node.core.applied != leader.last.index {
                invariants.fail("not converged: \(member) applied \(node.core.applied) of \(leader.last.index)")
            }
            if node.served.current != node.core.applied {
                invariants.fail("not converged: \(member) serves an old state")
            }
            if node.machine != nodes[leader.id.nodeIndex].machine { invariants.fail("\(member): another state") }
        }
    }
}
