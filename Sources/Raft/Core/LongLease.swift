import Posix

/// Tracks a leader's request for a long lease (an extended leader lease that covers an in-place upgrade) and the voters
/// that have granted it.
struct LongLeaseRound: Hashable, Sendable {
    let sentAt: Instant
    /// The peers that have promised to honor the extended lease that the leader requested for its in-place upgrade.
    var granted: Set<NodeID> = []
}

/// This voter's promise to honor a long lease, with which the leader stays in office while it pauses for an in-place
/// upgrade.
struct LongLeasePromise: Hashable, Sendable {
    let term: Term
    /// The time on the local clock by which the extended lease that this voter promised the leader has certainly
    /// expired.
    let until: Instant
}

/// Long leases, which cover the planned pause while a node's process is replaced by a new one.
///
/// To the other nodes the pause looks like any stalled process. A leader would lose its lease meanwhile, so it first
/// asks the voters for a lease of `RaftTiming.longLeaseDuration`. Voters persist this promise: a heartbeat binds a
/// voter for less time than a restart takes, but a long lease binds it for longer. A leader that is elected later
/// learns of the promise from the voters and waits for it like for any other lease.
///
/// The old process writes nothing after it has handed over its resume state, and no resume state is given to two
/// processes. The new process can therefore continue in the same term. It has the same log and relearns the progress of
/// its peers.
extension Raft {
    /// Asks the voters for a long lease, which keeps this node leader during an in-place upgrade. `status.longLeaseEnd`
    /// is set once a majority has promised it.
    package mutating func requestLongLease(at now: Instant) {
        advanceClock(to: now)
        guard let leadership, leadership.handover == nil, now >= leadership.claimableFrom else { return }
        self.leadership?.longLease = LongLeaseRound(sentAt: self.now)
        let request = RaftMessage.longLeaseRequest(LongLeaseRequest(term: term, sentAt: self.now))
        for peer in leadership.peers where peer.removal == nil { send(request, to: peer.id) }
    }

    /// The end of the extended leader lease that covers an in-place upgrade, or nil unless a majority has promised it.
    var longLeaseEnd: Instant? {
        guard let request = leadership?.longLease, leadership?.leaseSurrendered == false else { return nil }
        guard membership.hasMajority(where: { $0 == id || request.granted.contains($0) }) else { return nil }
        return request.sentAt + timing.longLeaseDuration
    }

    // MARK: Voter side

    var activePromise: LongLeasePromise? { promise.flatMap { now < $0.until ? $0 : nil } }

    mutating func handleLongLeaseRequest(_ request: LongLeaseRequest, from sender: NodeID) {
        guard acceptLeader(of: request.term, sender) else { return }
        promise = LongLeasePromise(term: term, until: now + timing.longLeaseWaitTime)
        hardState.promisedTerm = term
        electionDeadline = randomElectionDeadline()
        following.pendingLongLeaseGrant = request.sentAt
        sendPendingLongLeaseGrant()
    }

    mutating func sendPendingLongLeaseGrant() {
        // Confirm the leader's long lease only once no hard state write is pending. The promise to honor it can be
        // cleared and made again, so the durable hard state may equal the current one while a different one is still
        // being written.
        guard let sentAt = following.pendingLongLeaseGrant, let leader, writes.isDurable(hardState) else { return }
        following.pendingLongLeaseGrant = nil
        send(.longLeaseGrant(LongLeaseGrant(term: term, sentAt: sentAt)), to: leader)
    }

    mutating func handleLongLeaseGrant(_ grant: LongLeaseGrant, from sender: NodeID) {
        guard grant.term == term, leadership?.longLease?.sentAt == grant.sentAt else { return }
        leadership?.longLease?.granted.insert(sender)
    }

    /// Removes this voter's expired promise of an extended leader lease from the hard state, so that the node does not
    /// wait for that lease again after a restart.
    mutating func clearExpiredPromise() {
        guard hardState.promisedTerm > .zero, activePromise == nil else { return }
        promise = nil
        hardState.promisedTerm = .zero
    }
}
