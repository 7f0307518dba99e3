import Posix

/// A Raft heartbeat or heartbeat reply that carries nothing about lent virtual addresses, and so has a fixed size.
/// Nearly all traffic between nodes has this form.
package struct FastPathHeartbeat: Sendable {
    package var term: Term
    package var stamp: HeartbeatStamp
    /// In a heartbeat, the leader's commit index. In a reply, the follower's durable match index.
    package var index: LogIndex

    package init(term: Term, stamp: HeartbeatStamp, index: LogIndex) {
        self.term = term
        self.stamp = stamp
        self.index = index
    }
}

extension Heartbeat {
    package init(_ heartbeat: FastPathHeartbeat) {
        self.init(term: heartbeat.term, stamp: heartbeat.stamp, commit: heartbeat.index)
    }
}

extension HeartbeatReply {
    package init(_ heartbeat: FastPathHeartbeat) {
        self.init(term: heartbeat.term, stamp: heartbeat.stamp, matched: heartbeat.index)
    }
}

/// The fast path for heartbeats and replies that only confirm liveness. It bypasses `tick`, `step` and `ready`, which
/// would produce the same result.
///
/// Call these methods only while `ready()` has no pending work.
extension Raft {
    /// The parts of the Raft core's state that advance with every heartbeat: the leader lease and the next timer
    /// deadline.
    package struct HeartbeatState: Sendable {
        package var lease: LeaderLease?
        /// The latest time at which the driver must run the Raft core's timers, or test its disk.
        package var deadline: Instant
    }

    /// Returns the current lease and deadline. The method changes nothing. It is `mutating` only so that a class that
    /// stores the core need not copy it for the call.
    package mutating func heartbeatState() -> HeartbeatState {
        HeartbeatState(lease: lease, deadline: min(nextDeadline, diskTestTime))
    }

    /// Starts the next heartbeat round and passes its heartbeats to `send`, provided that there is no other work.
    ///
    /// - Parameter lease: The lease from the latest `heartbeatState()`.
    /// - Returns: False if the regular path is needed. In that case only the clock may have advanced.
    package mutating func sendFastHeartbeats(
        at now: Instant, under lease: LeaderLease?, _ send: (FastPathHeartbeat, NodeID) -> Void
    ) -> Bool {
        advanceClock(to: now)
        guard leadership?.canSendFastRound(at: now, last: log.last.index, commit: commit) == true,
            membership.joining.isEmpty, !membership.isJoint, borrowed == nil, !hasExpiredPromise, dueLongLease == nil,
            !considersSteppingDown,
            let lastRound = leadership?.stamp.round, !needsDatagramCopy(ofRound: lastRound + 1)
        else { return false }
        // A valid leader lease makes the check-quorum test unnecessary, because the lease requires acknowledgements
        // from a majority within an even shorter time.
        guard lease.map({ self.now < $0.validUntil }) == true || hasActiveQuorum else { return false }
        let (term, commit, next) = (self.term, self.commit, self.now + timing.heartbeatInterval)
        leadership?.startRound(at: self.now, next: next) { stamp, peer in
            send(FastPathHeartbeat(term: term, stamp: stamp, index: commit), peer)
        }
        return true
    }

    /// Handles a heartbeat that only confirms liveness and returns the reply. Returns nil, without processing the
    /// heartbeat, if it needs the regular path.
    package mutating func handleFastHeartbeat(
        _ heartbeat: FastPathHeartbeat, from sender: NodeID, at now: Instant
    ) -> FastPathHeartbeat? {
        advanceClock(to: now)
        guard heartbeat.term == term, leader == sender, heartbeat.stamp > following.lastHeartbeat,
            heartbeat.index <= commit, borrowerRequest == nil, borrowed == nil, !hasExpiredPromise,
            plausibility.claims.isEmpty, loneHold == nil, !needsDatagramCopy(ofRound: heartbeat.stamp.round)
        else { return nil }
        recordContact(with: sender)
        following.lastHeartbeat = heartbeat.stamp
        return FastPathHeartbeat(term: term, stamp: heartbeat.stamp, index: min(following.matched, writes.durable))
    }

    /// Handles a heartbeat reply that only confirms liveness. Returns false, without processing the reply, if it needs
    /// the regular path.
    package mutating func handleFastReply(_ reply: FastPathHeartbeat, from sender: NodeID, at now: Instant) -> Bool {
        guard reply.term == term, plausibility.claims.isEmpty,
            let position = leadership?.position(ofFastReply: reply, from: sender)
        else { return false }
        advanceClock(to: now)
        recordAcknowledgement(reply.stamp, ofPeerAt: position)
        return true
    }
}

// The methods in this extension are all `mutating` so that calling them does not copy the state.
extension LeaderState {
    /// Returns whether a heartbeat round is due and nothing else is pending: all entries are committed, every member
    /// has them and knows the commit index, and no read or transfer is waiting.
    fileprivate mutating func canSendFastRound(at now: Instant, last: LogIndex, commit: LogIndex) -> Bool {
        guard now >= heartbeatDue, commit == last, handover == nil, unconfirmedReads.isEmpty else { return false }
        for position in peers.indices where !peers[position].isIdle(last: last, commit: commit) { return false }
        return true
    }

    fileprivate mutating func startRound(at now: Instant, next: Instant, _ send: (HeartbeatStamp, NodeID) -> Void) {
        stamp = HeartbeatStamp(round: stamp.round + 1, sentAt: now)
        heartbeatDue = next
        for position in peers.indices { send(stamp, peers[position].id) }
    }

    /// Returns the sender's position in `peers`, or nil if its reply says more than that it is alive.
    fileprivate mutating func position(ofFastReply reply: FastPathHeartbeat, from sender: NodeID) -> Int? {
        guard unconfirmedReads.isEmpty, reply.stamp <= stamp, let position = index(of: sender)
        else { return nil }
        return peers[position].matched == reply.index ? position : nil
    }
}

extension ReplicationProgress {
    /// Returns whether this member is fully up to date, is not being removed and has borrowed no virtual addresses, so
    /// that a plain heartbeat is all it needs.
    fileprivate mutating func isIdle(last: LogIndex, commit: LogIndex) -> Bool {
        guard case .replicate = mode else { return false }
        return matched == last && sentCommit == commit && removal == nil && !loans.isActive
    }
}
