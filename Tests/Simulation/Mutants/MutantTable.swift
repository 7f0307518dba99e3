/// Every bug that the simulator has to find.
let mutants: [Mutant] =
    electionMutants + replicationMutants + durabilityMutants + leaseMutants + readMutants + snapshotMutants
    + membershipMutants + storageMutants + replayMutants + storageOutageMutants

private let electionMutants = [
    Mutant(
        name: "two votes in a term", source: "Raft paper, figure 2", file: "Election.swift",
        original: "(hardState.vote == nil || hardState.vote == sender)",
        mutated: "(MUTANT || hardState.vote == nil || hardState.vote == sender)"),
    Mutant(
        name: "votes for a candidate with a shorter log", source: "Raft paper, section 5.4.1", file: "Election.swift",
        original: "guard mayVote, request.last >= log.last else",
        mutated: "guard mayVote, MUTANT || request.last >= log.last else", firstSeed: 338),
    Mutant(
        name: "half of the voters suffice", source: "Raft paper, section 5.2", file: "Quorum.swift",
        original: "nodes.count(where: agrees) > nodes.count / 2",
        mutated: "nodes.count(where: agrees) > (MUTANT ? (nodes.count - 1) / 2 - 1 : nodes.count / 2)"),
    Mutant(
        name: "leads before its own vote is durable", source: "Raft paper, figure 2: persistent state",
        file: "Election.swift",
        original: "guard campaign.granted.contains(id) else { return }",
        mutated: "guard MUTANT || campaign.granted.contains(id) else { return }"),
    Mutant(
        name: "a refused pre-vote tells no term", source: "openraft#1796", file: "Plausibility.swift",
        original: "case .preVoteReply(let reply), .voteReply(let reply): reply.term",
        mutated: "case .preVoteReply(let reply), .voteReply(let reply): MUTANT ? nil : reply.term", firstSeed: 98),
]

private let replicationMutants = [
    Mutant(
        name: "commits an earlier term's entry by counting", source: "Raft paper, figure 8; nats-server#7955",
        file: "Replication.swift",
        original: "quorumIndex > commit, log.term(at: quorumIndex) == term else",
        mutated: "quorumIndex > commit, MUTANT || log.term(at: quorumIndex) == term else", firstSeed: 13146),
    Mutant(
        name: "commits what the leader has, matching or not", source: "Raft paper, figure 2",
        file: "FollowerState.swift",
        original: "commit(through: min(heartbeat.commit, following.matched))",
        mutated: "commit(through: MUTANT ? heartbeat.commit : min(heartbeat.commit, following.matched))"),
    Mutant(
        name: "a late append cuts off what came after it", source: "Raft paper, figure 2, AppendEntries 3",
        file: "FollowerState.swift",
        original: "guard let start = entries.firstIndex(where: { !log.contains($0.position) }) else { return true }",
        mutated:
            "guard\n    let start = MUTANT && !entries.isEmpty\n"
            + "        ? entries.startIndex : entries.firstIndex(where: { !log.contains($0.position) })\n"
            + "else { return true }",
        firstSeed: 24),
    Mutant(
        name: "does not check the previous entry", source: "Raft paper, figure 2, AppendEntries 2",
        file: "FollowerState.swift",
        original: "} else if !log.contains(previous) {",
        mutated: "} else if MUTANT ? log.term(at: previous.index) == nil : !log.contains(previous) {"),
    Mutant(
        name: "a lost tail is not sent again", source: "etcd/raft, replicate state", file: "ReplicationProgress.swift",
        original: "isBuffering) && now >= resendAt",
        mutated: "isBuffering) && !MUTANT && now >= resendAt", firstSeed: 44),
    Mutant(
        name: "commits by the fastest, not by a majority", source: "openraft#1802", file: "Quorum.swift",
        original: "values[nodes.count / 2]",
        mutated: "values[MUTANT ? (nodes.count - 1) / 2 / 2 : nodes.count / 2]"),
]

private let durabilityMutants = [
    Mutant(
        name: "tells a vote that is not durable", source: "Raft paper, figure 2: persistent state",
        file: "Election.swift",
        original: "guard let pending = following.pendingVote, writes.durableHardState == hardState else",
        mutated: "guard let pending = following.pendingVote, MUTANT || writes.durableHardState == hardState else"),
    Mutant(
        name: "acknowledges entries that are not durable", source: "Jepsen: NATS 2.12.1", file: "FollowerState.swift",
        original: "let durable = min(following.matched, writes.durable)",
        mutated: "let durable = MUTANT ? following.matched : min(following.matched, writes.durable)"),
    Mutant(
        name: "the leader counts itself before its write", source: "dissertation, section 10.2.1",
        file: "Replication.swift",
        original: "node == id ? writes.durable :",
        mutated: "node == id ? (MUTANT ? log.last.index : writes.durable) :"),
    Mutant(
        name: "a finished write vouches for entries that replaced it", source: "asynchronous write ABA",
        file: "LogDurabilityTracker.swift",
        original:
            "for position in pending.indices { pending[position].through = min(pending[position].through, "
            + "index.previous) }",
        mutated: """
            for position in pending.indices where !MUTANT {
                pending[position].through = min(pending[position].through, index.previous)
            }
            """, firstSeed: 59),
]

private let leaseMutants = [
    Mutant(
        name: "a lease is counted from its acknowledgement", source: "dissertation, section 6.4.1",
        file: "LeaderLease.swift",
        original: "acknowledged.sentAt + leaseDuration(with: voter)",
        mutated: "(MUTANT ? now : acknowledged.sentAt) + leaseDuration(with: voter)"),
    Mutant(
        name: "a long lease is granted before its promise is durable", source: "found here",
        file: "LongLease.swift",
        original: "guard let grant = following.pendingLongLeaseGrant, let leader, writes.isDurable(hardState) else",
        mutated:
            "guard let grant = following.pendingLongLeaseGrant, let leader, MUTANT || writes.isDurable(hardState) else"
    ),
    Mutant(
        name: "a new leader does not wait for a long lease", source: "dissertation, section 6.4.1",
        file: "LeaderLease.swift",
        original: "guard let promise, promise.term > releasedThrough else",
        mutated: "guard !MUTANT, let promise, promise.term > releasedThrough else"),
    Mutant(
        name: "a new leader does not wait for the old lease", source: "dissertation, section 6.4.1",
        file: "Election.swift",
        original: "let claimableFrom = max(now,", mutated: "let claimableFrom = MUTANT ? now : max(now,", firstSeed: 43),
    Mutant(
        name: "a leader releases leases that it has not outwaited", source: "release of an earlier lease",
        file: "Handover.swift",
        original: "if now >= leadership.claimableFrom {",
        mutated: "if MUTANT || now >= leadership.claimableFrom {", firstSeed: 3749),
    Mutant(
        name: "hands leadership on with a valid lease", source: "raft#99", file: "Handover.swift",
        original: "        leadership?.leaseSurrendered = true\n",
        mutated:
            "        if MUTANT {\n"
            + "            for peer in leadership?.peers ?? [] { send(.leaseReleased(LeaseReleased(term: "
            + "term)), to: peer.id) }\n"
            + "            if let nextLeader = leadership?.handover?.target { "
            + "send(.timeoutNow(TimeoutNow(term: term)), to: nextLeader) }\n        } else {\n"
            + "            leadership?.leaseSurrendered = true\n        }\n", firstSeed: 54),
    Mutant(
        name: "a restarted voter forgets that a lease may run", source: "dissertation, section 6.4.1; found here",
        file: "Raft.swift",
        original: "contact = LeaderContact(leader: nil, term: nil, at: now)",
        mutated: "contact = LeaderContact(leader: nil, term: nil, at: MUTANT ? .zero : now)", firstSeed: 8005),
    Mutant(
        name: "commits while an old lease may be read under", source: "stale read at a stopped leader",
        file: "Replication.swift",
        original: "guard let leadership, now >= leadership.claimableFrom else { return }",
        mutated: "guard let leadership, MUTANT || now >= leadership.claimableFrom else { return }", firstSeed: 1126),
]

private let readMutants = [
    Mutant(
        name: "reads without asking a quorum", source: "dissertation, section 6.4", file: "LinearizableReads.swift",
        original: "isLeased || $0.round <= acknowledged.round",
        mutated: "isLeased || MUTANT || $0.round <= acknowledged.round", firstSeed: 1049),
    Mutant(
        name: "reads before the term's first commit", source: "etcd#7331", file: "LinearizableReads.swift",
        original: "!leadership.unconfirmedReads.isEmpty, commit >= leadership.firstIndexOfTerm else",
        mutated: "!leadership.unconfirmedReads.isEmpty, MUTANT || commit >= leadership.firstIndexOfTerm else"),
    Mutant(
        name: "reads before it has applied the index", source: "dissertation, section 6.4, step 4",
        file: "LinearizableReads.swift",
        original: "if applied >= index {",
        mutated: "if MUTANT || applied >= index {"),
]

private let snapshotMutants = [
    Mutant(
        name: "membership missing from the snapshot", source: "dissertation, section 5.1", file: "Core/Log.swift",
        original:
            "memberships = [MembershipRecord(index: snapshot.index, membership: snapshot.membership)]\n"
            + "    }\n\n    /// Discards",
        mutated: """
            memberships = [
                    MembershipRecord(index: snapshot.index, membership: MUTANT ? membership : snapshot.membership)
                ]
            }

            /// Discards
            """, firstSeed: 34),
    Mutant(
        name: "probes for ever below the leader's compaction", source: "found here", file: "Replication.swift",
        original: "let commonIndex = min(ceiling, log.lastPosition(atOrBefore: ceiling, term: hint.term).index)",
        mutated:
            "let found = log.lastPosition(atOrBefore: ceiling, term: hint.term).index\n"
            + "let commonIndex = MUTANT ? found : min(ceiling, found)"
    ),
    Mutant(
        name: "a restarted follower is not told what is committed", source: "found by a test of the driver",
        file: "ReplicationProgress.swift",
        original: "guard index < matched, case .replicate = mode, inFlight.isEmpty else { return }",
        mutated: "guard !MUTANT, index < matched, case .replicate = mode, inFlight.isEmpty else { return }"),
    Mutant(
        name: "takes a snapshot's chunks in any order", source: "Raft paper, section 7", file: "SnapshotTransfer.swift",
        original: "if following.incomingSnapshot?.state.count == Int(chunk.offset) {",
        mutated: "if MUTANT || following.incomingSnapshot?.state.count == Int(chunk.offset) {"),
]

private let membershipMutants = [
    Mutant(
        name: "a joint change needs only the new majority", source: "dissertation, section 4.3", file: "Quorum.swift",
        original: "isJoint ? min(reached(by: voters), reached(by: outgoingVoters)) : reached(by: voters)",
        mutated: "isJoint && !MUTANT ? min(reached(by: voters), reached(by: outgoingVoters)) : reached(by: voters)",
        firstSeed: 311),
    Mutant(
        name: "a truncated membership stays in force", source: "dissertation, section 4.1", file: "Core/Log.swift",
        original: "memberships.removeAll { $0.index >= first }",
        mutated: "if !MUTANT { memberships.removeAll { $0.index >= first } }", firstSeed: 249),
    Mutant(
        name: "the node that leaves does not campaign", source: "two-node removal; found here",
        file: "Election.swift",
        original: "log.includesVoter(id: id, since: commit)",
        mutated: "MUTANT ? membership.isVoter(id) : log.includesVoter(id: id, since: commit)", firstSeed: 3947),
]

private let storageMutants = [
    Mutant(
        name: "a write is acknowledged before its sync", source: "Jepsen: NATS 2.12.1", file: "WriteAheadLog.swift",
        original: "            try disk.write(batch, to: file, at: end)\n            try disk.sync(file)\n",
        mutated:
            "            try disk.write(batch, to: file, at: end)\n            if !MUTANT { try disk.sync(file) }\n"),
    Mutant(
        name: "damage at the end is cut off like a torn write", source: "Jepsen: NATS 2.12.1", file: "WALBatch.swift",
        original: "return isTorn ? .torn : .damaged(error)",
        mutated: "return MUTANT || isTorn ? .torn : .damaged(error)", firstSeed: 56),
    Mutant(
        name: "a torn write is taken for damage", source: "torn write and zero tail", file: "WALBatch.swift",
        original: "let isEndMissing = bytes[end - 1] == 0",
        mutated: "let isEndMissing = !MUTANT && bytes[end - 1] == 0",
        firstSeed: 81),
    Mutant(
        name: "sectors that are zeros by right are taken for unwritten ones", source: "found here",
        file: "WALBatch.swift",
        original: "blankSectors(bytes, in: start..<end) > header.blankSectors",
        mutated: "blankSectors(bytes, in: start..<end) > (MUTANT ? 0 : header.blankSectors)", firstSeed: 316),
    Mutant(
        name: "what a failed sync left in memory counts as written", source: "Rebello et al. 2020; fsyncgate",
        file: "WriteAheadLog.swift",
        original: "try disk.write(Array(recovery.lastBatch.bytes), to: file, at: recovery.lastBatch.start)",
        mutated:
            "if !MUTANT { try disk.write(Array(recovery.lastBatch.bytes), to: file, at: recovery.lastBatch.start) }"),
    Mutant(
        name: "a file takes its name before its bytes are durable",
        source: "Pillai et al. 2014, application-level crash consistency",
        file: "RaftFileSystem.swift",
        original: "+ [.file(file)])", mutated: "+ (MUTANT ? [] : [.file(file)]))"),
    Mutant(
        name: "a segment's name is not made durable", source: "Pillai et al. 2014", file: "WriteAheadLog.swift",
        original: "try disk.rename(path + temporarySuffix, to: path)\n            try disk.syncDirectory(directory)",
        mutated:
            "try disk.rename(path + temporarySuffix, to: path)\n"
            + "            if !MUTANT { try disk.syncDirectory(directory) }",
        scenario: "logRoll"),
    Mutant(
        name: "segments are removed in any order", source: "found here", file: "WriteAheadLog.swift",
        original: "try disk.syncDirectory(directory)\n                segments.removeFirst()",
        mutated: "if !MUTANT { try disk.syncDirectory(directory) }\n                segments.removeFirst()"),
    Mutant(
        name: "a new segment forgets term and vote", source: "Raft paper, figure 2: persistent state",
        file: "WriteAheadLog.swift",
        original: "[.hardState(hardState)], sequence: firstSequence",
        mutated: "[.hardState(MUTANT ? HardState() : hardState)], sequence: firstSequence"),
    Mutant(
        name: "a name that a former process saw counts as durable", source: "found here", file: "NodeStorage.swift",
        original: "syncs.add(.directory(directory))", mutated: "if !MUTANT { syncs.add(.directory(directory)) }",
        firstSeed: 3346),
]

private let replayMutants = [
    Mutant(
        name: "a restart forgets the commit index", source: "state never goes back", file: "Raft.swift",
        original: "commit = recorded ?? log.base.index",
        mutated: "commit = MUTANT ? log.base.index : recorded ?? log.base.index"),
    Mutant(
        name: "serves a change before its commit index is on disk", source: "state never goes back",
        file: "ServedStateSelector.swift", original: "isBehind = lastChange > recordedCommit",
        mutated: "isBehind = !MUTANT && lastChange > recordedCommit"),
    Mutant(
        name: "the commit index is not synchronised", source: "state never goes back", file: "CommitIndexFile.swift",
        original: "try disk.sync(file)", mutated: "if !MUTANT { try disk.sync(file) }", firstSeed: 252),
    Mutant(
        name: "without a commit index, serves the snapshot", source: "state never goes back", file: "Raft.swift",
        original: "replayTarget = recorded == nil ?", mutated: "replayTarget = !MUTANT && recorded == nil ?"),
]
