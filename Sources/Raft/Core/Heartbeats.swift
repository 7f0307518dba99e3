import Posix

/// A heartbeat that lends nothing, or the answer of a node that borrows nothing: nearly all that nodes say.
package struct PlainHeartbeat: Sendable {
    package var term: Term
    package var stamp: HeartbeatStamp
    /// What the leader has committed; in an answer, through where the follower's log is durable and matches.
    package var index: LogIndex

    package init(term: Term, stamp: HeartbeatStamp, index: LogIndex) {
        self.term = term
        self.stamp = stamp
        self.index = index
    }
}

extension Heartbeat {
    package init(_ plain: PlainHeartbeat) { self.init(term: plain.term, stamp: plain.stamp, commit: plain.index) }
}

extension HeartbeatReply {
    package init(_ plain: PlainHeartbeat) { self.init(term: plain.term, stamp: plain.stamp, matched: plain.index) }
}

/// Heartbeats that only say that their leader is there, and answers that only confirm them. They are spared the way of other
/// messages: `tick`, `step` and `ready` would come to the same.
///
/// To be called while `ready()` has nothing to do.
extension Raft {
    /// What moves on with each heartbeat.
    package struct Pulse: Sendable {
        package var lease: Lease?
        /// When `tick` wants to be called at the latest.
        package var deadline: Instant
    }

    /// Changes nothing. It is mutating so that whoever keeps the core in a class need not copy it for this.
    package mutating func pulse() -> Pulse { Pulse(lease: lease, deadline: nextDeadline) }

    /// Begins the next round and hands its heartbeats out, when that is all there is to do. False otherwise: then nothing has
    /// changed but the time.
    /// - Parameter lease: that of the newest `pulse`.
    package mutating func beat(at now: Instant, by lease: Lease?, _ send: (PlainHeartbeat, NodeID) -> Void) -> Bool {
        guard leadership?.isDue(at: now, last: log.last.index, commit: commit) == true, membership.joining.isEmpty,
            borrowed == nil, hardState.promised == .zero
        else { return false }
        advanceClock(to: now)
        // A lease says the same of a shorter time.
        guard lease.map({ self.now < $0.validUntil }) == true || hearsQuorum else { return false }
        let (term, commit, next) = (self.term, self.commit, self.now + timing.heartbeat)
        leadership?.beginRound(at: self.now, next: next) { stamp, peer in
            send(PlainHeartbeat(term: term, stamp: stamp, index: commit), peer)
        }
        return true
    }

    /// The answer to such a heartbeat; nil for any other, which was not taken in.
    package mutating func answer(
        _ heartbeat: PlainHeartbeat, from sender: NodeID, at now: Instant
    ) -> PlainHeartbeat? {
        guard heartbeat.term == term, leader == sender, heartbeat.stamp > following.answered,
            heartbeat.index <= commit, wish == nil, borrowed == nil, hardState.promised == .zero,
            plausibility.claims.isEmpty
        else { return nil }
        advanceClock(to: now)
        noteContact(with: sender)
        following.answered = heartbeat.stamp
        return PlainHeartbeat(term: term, stamp: heartbeat.stamp, index: min(following.matched, writes.durable))
    }

    /// Whether it was such an answer; any other was not taken in.
    package mutating func confirm(_ answer: PlainHeartbeat, from sender: NodeID, at now: Instant) -> Bool {
        guard answer.term == term, plausibility.claims.isEmpty,
            leadership?.confirm(answer, from: sender, at: max(now, self.now)) == true
        else { return false }
        advanceClock(to: now)
        return true
    }
}

// All of these are mutating so that nothing is copied for them.
extension Leadership {
    /// A round is due, every entry is committed, every member has it and knows, and nobody waits for anything.
    fileprivate mutating func isDue(at now: Instant, last: LogIndex, commit: LogIndex) -> Bool {
        guard now >= heartbeatDue, commit == last, handover == nil, waitingReads.isEmpty else { return false }
        for position in peers.indices where !peers[position].isAtRest(last: last, commit: commit) { return false }
        return true
    }

    fileprivate mutating func beginRound(at now: Instant, next: Instant, _ send: (HeartbeatStamp, NodeID) -> Void) {
        stamp = HeartbeatStamp(round: stamp.round + 1, sentAt: now)
        heartbeatDue = next
        for position in peers.indices { send(stamp, peers[position].id) }
    }

    fileprivate mutating func confirm(_ answer: PlainHeartbeat, from sender: NodeID, at now: Instant) -> Bool {
        guard waitingReads.isEmpty, answer.stamp <= stamp else { return false }
        for position in peers.indices where peers[position].id == sender {
            guard peers[position].matched == answer.index else { return false }
            peers[position].lastContact = now
            peers[position].acknowledge(answer.stamp)
            return true
        }
        return false
    }
}

extension Progress {
    /// A member that is neither to be sent, nor lent, nor to be told anything.
    fileprivate mutating func isAtRest(last: LogIndex, commit: LogIndex) -> Bool {
        guard case .replicate = mode else { return false }
        return matched == last && sentCommit == commit && departure == nil && !lending.isActive
    }
}
