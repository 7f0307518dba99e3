import Posix

/// Log replication and commitment on the leader (Raft paper sections 5.3 and 5.4).
extension Raft {
    /// Proposes a command on any node. It succeeds when an entry with this ID is applied, or fails through
    /// `RaftReady.failedProposals`. Messages can be lost, so the caller needs a timeout.
    package mutating func propose(_ id: ProposalID, _ command: [UInt8], at now: Instant) {
        advanceClock(to: now)
        if leadership == nil, let leader, command.count <= limits.maxProposalBytes {
            send(.proposal(ForwardedProposal(id: id, command: command)), to: leader)
        } else if let reason = accept(id, command) {
            fail(id, reason)
        }
    }

    mutating func handleForwardedProposal(_ proposal: ForwardedProposal, from sender: NodeID) {
        if let reason = accept(proposal.id, proposal.command) {
            send(.proposalRefused(ProposalRefused(id: proposal.id, reason: reason)), to: sender)
        } else {
            recordCommitWaiter(at: sender, for: log.last.index)
        }
    }

    private mutating func accept(_ id: ProposalID, _ command: [UInt8]) -> ProposalFailure? {
        guard let leadership else { return .notLeader(leader: leader) }
        if command.count > limits.maxProposalBytes { return .tooLarge }
        if leadership.handover != nil { return .handingOver }
        if storage == .failed, !canCommitWithoutOwnDisk { return .storageFailed }
        if bufferedBytes + command.count + DiskSpaceThresholds.minForProposals > freeLogBytes { return .diskFull }
        if leadership.uncommittedSize >= limits.maxUncommittedBytes { return .overloaded }
        appendAsLeader(.command(id, command))
        return nil
    }

    mutating func appendAsLeader(_ payload: LogEntry.Payload) {
        let entry = LogEntry(term: term, index: log.last.index.next, payload: payload)
        appendToLog(entry)
        leadership?.uncommittedSize += entry.size
    }

    /// The time at which a message that is sent now will be considered lost.
    var resendAt: Instant { now + timing.minElectionTimeout + (leadership?.roundTrip ?? .zero) }

    /// Sends each member the entries that it lacks, as far as its flow-control window allows.
    mutating func sendAppends() {
        guard let members = leadership?.peers.indices else { return }
        for position in members {
            sendAppends(to: position)
            sendCommit(to: position)
        }
        let isNoticePending = leadership?.peers.contains { $0.sentCommit < commit } == true
        if !isNoticePending { leadership?.commitNoticeDue = .distantFuture }
    }

    private mutating func sendAppends(to position: Int) {
        let resendAt = self.resendAt
        while let peer = leadership?.peers[position] {
            switch peer.mode {
            case .probe: if now < peer.resendAt { return }
            case .replicate:
                if peer.next > lastIndexToSend(to: peer) || !peer.hasWindowCapacity(within: limits) { return }
            case .snapshot: return sendSnapshotChunks(to: position)
            }
            guard let previous = log.term(at: peer.next.previous) else {
                guard let snapshot = log.snapshot else { return }
                leadership?.peers[position].startSending(snapshot)
                continue
            }
            let missing = max(0, Int(lastIndexToSend(to: peer).number) - Int(peer.next.previous.number))
            let count = min(missing, limits.maxEntriesPerAppend)
            let entries = log.entries(from: peer.next, count: count, size: limits.maxBytesPerAppend)
            let request = AppendRequest(
                term: term, previous: LogPosition(term: previous, index: peer.next.previous), entries: entries,
                commit: commit)
            send(.appendRequest(request), to: peer.id)
            leadership?.peers[position].recordSent(entries, resendAt: resendAt)
            leadership?.peers[position].sentCommit = commit
        }
    }

    /// Returns the last index to replicate to `peer`. For a removed member, this is its removal entry.
    private func lastIndexToSend(to peer: ReplicationProgress) -> LogIndex { peer.removal?.through ?? log.last.index }

    /// Sends a new commit index to the peer at `position` in an extra heartbeat, if no append has carried it. This
    /// happens after `commitNoticeDelay`, or immediately if a proposal or read on that peer is waiting for the commit.
    private mutating func sendCommit(to position: Int) {
        guard let leadership else { return }
        let peer = leadership.peers[position]
        let target = now >= leadership.commitNoticeDue ? commit : min(commit, peer.awaitedCommit)
        guard peer.sentCommit < target else { return }
        self.leadership?.peers[position].sentCommit = commit
        send(.heartbeat(Heartbeat(term: term, stamp: leadership.stamp, commit: commit)), to: peer.id)
    }

    /// Records that a proposal or read on `member` is waiting for `index` to be committed, so that the leader announces
    /// that commit to it without delay.
    mutating func recordCommitWaiter(at member: NodeID, for index: LogIndex) {
        guard let position = leadership?.index(of: member), let peer = leadership?.peers[position] else { return }
        leadership?.peers[position].awaitedCommit = max(peer.awaitedCommit, index)
    }

    mutating func handleAppendReply(_ reply: AppendReply, from sender: NodeID) {
        guard reply.term == term, let position = leadership?.index(of: sender) else { return }
        leadership?.peers[position].lastContact = now
        switch reply.outcome {
        case .matched(let index):
            recordMatch(index, of: position, byAppend: true)
        case .buffered(let index):
            let resendAt = self.resendAt
            if index <= log.last.index {
                leadership?.peers[position].recordBuffered(through: index, resendAt: resendAt)
            }
        case .conflict(let rejected, let hint):
            handleConflict(rejected: rejected, hint: hint, of: position)
        }
    }

    /// Records a member's match index and advances the commit index if possible. A match index only grows within a
    /// term, so stale reports have no effect.
    mutating func recordMatch(_ index: LogIndex, of position: Int, byAppend: Bool) {
        guard index <= log.last.index else { return }
        let resendAt = self.resendAt
        let didAdvance = leadership?.peers[position].match(through: index, resendAt: resendAt) == true
        if byAppend { leadership?.peers[position].handleAcceptedAppend() }
        guard didAdvance else { return }
        advanceCommit()
        continueStepDown()
        continueHandover()
    }

    private mutating func handleConflict(rejected: LogIndex, hint: LogPosition, of position: Int) {
        guard let peer = leadership?.peers[position], rejected > peer.matched else { return }
        switch peer.mode {
        case .probe: guard rejected == peer.next.previous else { return }
        case .replicate: guard rejected < peer.next else { return }
        case .snapshot: return
        }
        let ceiling = min(hint.index, rejected.previous)
        // Find the last index at which the follower's log can match the leader's. It is capped at `ceiling` even if
        // that entry has been compacted, because the follower then needs a snapshot.
        let commonIndex = min(ceiling, log.lastPosition(atOrBefore: ceiling, term: hint.term).index)
        leadership?.peers[position].probe(from: commonIndex.next)
    }

    var storedByMajority: LogIndex? {
        guard let leadership else { return nil }
        return membership.majorityValue { node in
            node == id ? writes.durable : leadership.progress(of: node)?.matched ?? .zero
        }
    }

    /// Commits the newest entry of the current term that is durable on a majority, and with it all earlier entries.
    /// Entries of earlier terms are never committed by counting replicas (Raft paper section 5.4.2). The leader's own
    /// copy also counts only once it is durable.
    mutating func advanceCommit() {
        guard let leadership, now >= leadership.claimableFrom else { return }
        guard let quorumIndex = storedByMajority, quorumIndex > commit, log.term(at: quorumIndex) == term else {
            return
        }
        let committedSize = log.entries(commit.next, through: quorumIndex).reduce(0) { $0 + $1.size }
        let noticeDue = min(leadership.commitNoticeDue, now + timing.commitNoticeDelay)
        self.leadership?.uncommittedSize -= committedSize
        self.leadership?.commitNoticeDue = noticeDue
        commit(through: quorumIndex)
        serveConfirmedReads()
        continueMembershipChange()
    }
}
