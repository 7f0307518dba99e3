import Posix

/// The leader's state while it sends a snapshot to a member. The transfer keeps using this snapshot even if the leader
/// takes a newer one.
struct OutgoingSnapshot: Hashable, Sendable {
    let snapshot: RaftSnapshot
    /// The number of snapshot bytes that the receiving member has acknowledged.
    var received = 0
    /// The offset of the next snapshot byte to send.
    var next = 0
    /// Whether the last chunk of the snapshot has been sent. It is reset when chunks have to be resent. An empty
    /// snapshot is sent as one empty chunk.
    var isSent = false

    init(snapshot: RaftSnapshot) { self.snapshot = snapshot }
}

/// A snapshot that a follower is receiving. It is only held in memory, so the transfer starts over after a restart.
struct IncomingSnapshot: Hashable, Sendable {
    var last: LogPosition
    var membership: Membership
    var totalBytes: UInt64
    var state: [UInt8] = []

    init(of chunk: SnapshotChunk) {
        last = chunk.last
        membership = chunk.membership
        totalBytes = chunk.totalBytes
    }

    func includes(_ chunk: SnapshotChunk) -> Bool { chunk.last == last && chunk.totalBytes == totalBytes }

    var completed: RaftSnapshot? {
        guard UInt64(state.count) == totalBytes else { return nil }
        return RaftSnapshot(index: last.index, term: last.term, membership: membership, state: state)
    }
}

/// Chunked snapshot transfer (InstallSnapshot, Raft paper section 7). Chunks use the bulk connection, so that they do
/// not delay heartbeats, and a transfer resumes at the offset that the follower reports.
extension Raft {
    mutating func sendSnapshotChunks(to position: Int) {
        guard let peer = leadership?.peers[position], case .snapshot(var outgoing) = peer.mode else { return }
        let resendAt = self.resendAt
        if now >= peer.resendAt {
            outgoing.next = outgoing.received
            outgoing.isSent = false
            leadership?.peers[position].resendAt = resendAt
        }
        let state = outgoing.snapshot.state
        let window = limits.snapshotChunkBytes * limits.maxInFlightSnapshotChunks
        while !outgoing.isSent && outgoing.next < outgoing.received + window {
            let end = min(outgoing.next + limits.snapshotChunkBytes, state.count)
            let chunk = SnapshotChunk(
                term: term, last: outgoing.snapshot.position, membership: outgoing.snapshot.membership,
                totalBytes: UInt64(state.count), offset: UInt64(outgoing.next), bytes: Array(state[outgoing.next..<end])
            )
            send(.snapshotChunk(chunk), to: peer.id)
            outgoing.next = end
            outgoing.isSent = end == state.count
        }
        leadership?.peers[position].mode = .snapshot(outgoing)
    }

    mutating func handleSnapshotReply(_ reply: SnapshotReply, from sender: NodeID) {
        guard reply.term == term, let position = leadership?.index(of: sender) else { return }
        leadership?.peers[position].lastContact = now
        guard case .snapshot(var outgoing)? = leadership?.peers[position].mode,
            outgoing.snapshot.position == reply.last, reply.received <= UInt64(outgoing.snapshot.state.count)
        else { return }
        let received = Int(reply.received)
        if received < outgoing.received {
            // The member reports fewer snapshot bytes than before: either it restarted and lost them, or a stale reply
            // arrived late. In both cases, resume from the reported offset.
            outgoing.next = received
            outgoing.isSent = false
        }
        outgoing.received = received
        outgoing.next = max(outgoing.next, received)
        let resendAt = self.resendAt
        leadership?.peers[position].mode = .snapshot(outgoing)
        leadership?.peers[position].resendAt = resendAt
    }

    mutating func handleSnapshotChunk(_ chunk: SnapshotChunk, from sender: NodeID) {
        guard acceptLeader(of: chunk.term, sender), chunk.isWellFormed(within: limits) else { return }
        if log.contains(chunk.last) || chunk.last.index <= commit {
            commit(through: chunk.last.index)
            following.incomingSnapshot = nil
            following.matched = max(following.matched, commit)
            following.pendingAcknowledgement = following.matched
            return
        }
        if refusesSnapshot(through: chunk.last) {
            // This follower pretends to have received all of the snapshot. The leader then only resends an empty final
            // chunk from time to time instead of the whole snapshot.
            let reply = SnapshotReply(term: term, last: chunk.last, received: chunk.totalBytes)
            return send(.snapshotReply(reply), to: sender)
        }
        if following.incomingSnapshot?.includes(chunk) != true {
            following.incomingSnapshot = IncomingSnapshot(of: chunk)
        }
        if following.incomingSnapshot?.state.count == Int(chunk.offset) {
            following.incomingSnapshot?.state += chunk.bytes
        }
        guard let incoming = following.incomingSnapshot else { return }
        if let snapshot = incoming.completed {
            following.incomingSnapshot = nil
            output.restore = snapshot
        } else {
            let received = UInt64(incoming.state.count)
            send(.snapshotReply(SnapshotReply(term: term, last: chunk.last, received: received)), to: sender)
        }
    }

    private func refusesSnapshot(through last: LogPosition) -> Bool {
        divergedThrough != nil || following.rejectedSnapshot.map { $0.last == last && now < $0.until } == true
    }

    /// Reports that the state machine has loaded the leader's snapshot from `RaftReady.restore`, which now also
    /// replaces the log. Like an append, the snapshot is acknowledged once it is durable.
    package mutating func didRestore(_ snapshot: RaftSnapshot, at now: Instant) {
        advanceClock(to: now)
        log.restart(from: snapshot)
        writes.recordLogReset(from: snapshot)
        commit = snapshot.index
        applying = snapshot.index
        following.hasDiverged = false
        following.matched = snapshot.index
        following.pendingAcknowledgement = snapshot.index
        didApply(through: snapshot.index, at: now)
    }

    /// Reports that the state machine could not load the leader's snapshot from `RaftReady.restore` and has kept its
    /// state. The snapshot is requested again later, because the cause may be gone by then or a new leader may have a
    /// different one.
    package mutating func didReject(_ snapshot: RaftSnapshot, at now: Instant) {
        advanceClock(to: now)
        following.rejectedSnapshot = RejectedSnapshot(
            last: snapshot.position, until: self.now + Self.snapshotRetryDelay)
    }

    private static var snapshotRetryDelay: Nanoseconds { .seconds(10) }

    /// Builds a snapshot from the state machine's encoded `state` and the index, term and membership of the last
    /// applied entry.
    package func snapshot(ofAppliedState state: [UInt8]) -> RaftSnapshot {
        RaftSnapshot(
            index: applied, term: log.term(at: applied) ?? log.base.term, membership: log.membership(at: applied),
            state: state)
    }

    /// Reports that a locally taken snapshot is durable, and compacts the log that it covers.
    package mutating func didTakeSnapshot(_ snapshot: RaftSnapshot, at now: Instant) {
        advanceClock(to: now)
        guard snapshot.index > snapshotIndex, snapshot.index <= applied else { return }
        log.compact(to: snapshot, retaining: limits.retainedEntries, bytes: limits.retainedBytes)
    }
}

extension SnapshotChunk {
    /// Returns whether the snapshot is within the size limit and this chunk lies within the snapshot.
    fileprivate func isWellFormed(within limits: RaftLimits) -> Bool {
        guard totalBytes <= UInt64(limits.maxSnapshotBytes), offset <= totalBytes else { return false }
        return UInt64(bytes.count) <= totalBytes - offset
    }
}
