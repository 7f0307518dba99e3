import Posix

/// The volatile state of a follower in the current term, including the replies that it has yet to send.
struct FollowerState: Hashable, Sendable {
    /// The highest index at which the local log is known to match the leader's. Committed entries always match (Leader
    /// Completeness).
    var matched: LogIndex
    /// The highest match index that was reported to the leader.
    var acknowledged: LogIndex
    /// The log index that this follower still has to acknowledge once it is durable. The leader is waiting for that
    /// append reply even if the index was reported before.
    var pendingAcknowledgement: LogIndex?
    /// The sequence number and send time of the newest leader heartbeat that this follower has replied to.
    var lastHeartbeat = HeartbeatStamp.never
    var pendingVote: PendingVoteReply?
    /// The nodes for which this one has given up a pre-vote since it last heard a leader.
    var yieldedTo: Set<NodeID> = []
    /// The reply to the leader's request for a long lease, which waits until the promise is on disk.
    var pendingLongLeaseGrant: LongLeaseGrant?
    /// Whether the leader has other entries than those that this node has committed.
    var hasDiverged: Bool = false
    var incomingSnapshot: IncomingSnapshot?
    /// The last snapshot from the leader that this follower could not install, and the time after which it tries that
    /// snapshot again.
    var rejectedSnapshot: RejectedSnapshot?

    init(matched: LogIndex) {
        self.matched = matched
        acknowledged = matched
    }
}

struct PendingVoteReply: Hashable, Sendable {
    var candidate: NodeID
    var attempt: UInt64
}

struct RejectedSnapshot: Hashable, Sendable {
    var last: LogPosition
    var until: Instant
}

/// The follower's handling of heartbeats and AppendEntries requests (Raft paper section 5.3).
extension Raft {
    /// Returns true, and records the contact, if `sender` is the leader of the current term. A stale leader is notified
    /// of the newer term. A lone holder answers no leader until it has released its addresses.
    mutating func acceptLeader(of term: Term, _ sender: NodeID) -> Bool {
        guard term == self.term else {
            send(.newerTerm(NewerTermNotice(term: self.term)), to: sender)
            return false
        }
        guard leadership == nil, !ignoresLeader else { return false }
        becomeFollower(in: term, of: sender)
        recordContact(with: sender)
        return loneHold == nil
    }

    /// Replies to a heartbeat immediately, because the leader's lease must not depend on a disk write. A heartbeat
    /// whose stamp was already acknowledged gets no reply and only advances the commit index.
    mutating func handleHeartbeat(_ heartbeat: Heartbeat, from sender: NodeID) {
        guard acceptLeader(of: heartbeat.term, sender) else { return }
        if firstLeaderCommit == nil { firstLeaderCommit = heartbeat.commit }
        if heartbeat.commit > commit { announcedCommit = max(announcedCommit, heartbeat.commit) }
        commit(through: min(heartbeat.commit, following.matched))
        guard heartbeat.stamp > following.lastHeartbeat else { return }
        following.lastHeartbeat = heartbeat.stamp
        handleGrant(heartbeat.grant, round: heartbeat.stamp.round)
        sendHeartbeatReply(to: sender)
    }

    mutating func sendHeartbeatReply(to leader: NodeID) { send(.heartbeatReply(heartbeatReply), to: leader) }

    var heartbeatReply: HeartbeatReply {
        HeartbeatReply(
            term: term, stamp: following.lastHeartbeat, matched: min(following.matched, writes.durable),
            borrower: report)
    }

    mutating func handleAppendRequest(_ request: AppendRequest, from sender: NodeID) {
        guard acceptLeader(of: request.term, sender), request.isWellFormed else { return }
        if firstLeaderCommit == nil { firstLeaderCommit = request.commit }
        if hasDivergedFromLeader { return }
        guard !contradictsCommit(request) else { return following.hasDiverged = true }
        var previous = request.previous
        var entries = request.entries[...]
        if previous.index < commit {
            // Skip the entries that are committed locally. They match the leader's log and may already be compacted.
            entries = entries.drop { $0.index <= commit }
            previous = LogPosition(term: log.term(at: commit) ?? .zero, index: commit)
            if let first = entries.first, first.index != commit.next { return }
        } else if !log.contains(previous) {
            let hint = log.lastPosition(atOrBefore: previous.index, term: previous.term)
            let outcome = AppendReply.Outcome.conflict(rejected: previous.index, hint: hint)
            return send(.appendReply(AppendReply(term: term, outcome: outcome)), to: sender)
        }
        let offered = entries.count
        if !hasDiskSpace(forCommandBytes: entries.commandSize) {
            // An uncommitted command that fits on no disk would keep the next leader from committing anything.
            entries = entries.prefix { entry in entry.index <= request.commit || log.contains(entry.position) }
        }
        guard store(entries) else { return }
        let matched = LogIndex(previous.index.number + UInt64(entries.count))
        following.matched = max(following.matched, matched)
        commit(through: min(request.commit, following.matched))
        // A reply would make the leader send the refused entries again at once, and so without end.
        guard entries.count == offered else { return }
        following.pendingAcknowledgement = max(following.pendingAcknowledgement ?? .zero, following.matched)
    }

    package var hasDivergedFromLeader: Bool { following.hasDiverged || divergedThrough != nil }

    /// This happens only if the data of other voters was rolled back. Appending would splice two histories.
    private func contradictsCommit(_ request: AppendRequest) -> Bool {
        let overlap: ArraySlice<LogEntry> = request.entries.prefix { $0.index <= commit }
        if overlap.contains(where: { entry in log.entry(at: entry.index).map { $0 != entry } == true }) { return true }
        let newest: LogPosition = overlap.last?.position ?? request.previous
        return newest.index <= commit && log.term(at: newest.index).map { $0 != newest.term } == true
    }

    /// Appends `entries`, truncating the log only from the first conflicting entry, because an older message may arrive
    /// late.
    ///
    /// - Returns: False if too much is buffered already. The log is then unchanged, and the leader will resend the
    ///   entries.
    private mutating func store(_ entries: ArraySlice<LogEntry>) -> Bool {
        guard let start = entries.firstIndex(where: { !log.contains($0.position) }) else { return true }
        guard bufferedBytes < limits.maxBufferedBytes else { return false }
        let first = entries[start].index
        if first <= log.last.index {
            writes.recordTruncation(from: first)
            for entry in log.truncate(from: first) { failIfLocalProposal(entry) }
        }
        for entry in entries[start...] { appendToLog(entry) }
        return true
    }

    private mutating func failIfLocalProposal(_ entry: LogEntry) {
        if case .command(let proposal, _) = entry.payload, proposal.node == id { fail(proposal, .superseded) }
    }

    /// Reports the durable match index to the leader. A single reply covers all appends since the previous reply.
    mutating func acknowledgeAppends() {
        guard let leader else { return }
        let durable = min(following.matched, writes.durable)
        if let awaited = following.pendingAcknowledgement, awaited > durable, isBuffering {
            following.pendingAcknowledgement = nil
            send(.appendReply(AppendReply(term: term, outcome: .buffered(following.matched))), to: leader)
        }
        let isAwaited = following.pendingAcknowledgement.map { durable >= $0 } ?? false
        guard isAwaited || durable > following.acknowledged else { return }
        if isAwaited { following.pendingAcknowledgement = nil }
        following.acknowledged = durable
        send(.appendReply(AppendReply(term: term, outcome: .matched(durable))), to: leader)
    }
}

extension AppendRequest {
    /// Whether the entries follow `previous` without gaps, with terms that never decrease and do not exceed the
    /// leader's term.
    fileprivate var isWellFormed: Bool {
        var last = previous
        for entry in entries {
            guard entry.index == last.index.next, entry.term >= last.term, entry.term <= term else { return false }
            last = entry.position
        }
        return true
    }
}
