import Posix

/// Records when this node last heard from a leader, and from which one.
struct LeaderContact: Hashable, Sendable {
    var leader: NodeID?
    /// The term of the leader that this node last heard from, or nil if it has heard from none since it started. A
    /// restart may have erased an earlier contact.
    var term: Term?
    var at: Instant
    /// Whether there is proof that this leader's process is dead.
    var isGone = false
    var isDiskTested: Bool = false
}

/// The leases of earlier leaders that may still be valid, according to a candidate's voters.
struct EarlierLeases: Hashable, Sendable {
    var shortEnd: Instant = .zero
    var promise: LongLeasePromise?

    func end(releasedThrough: Term) -> Instant {
        guard let promise, promise.term > releasedThrough else { return shortEnd }
        return max(shortEnd, promise.until)
    }
}

/// Leader leases (Raft thesis section 6.4.1), measured from the time at which heartbeats are sent.
///
/// A lease ends `leaseDuration` after the leader sent the newest heartbeat that a majority acknowledged. Any later
/// leader needs a vote from that majority, and that voter's last contact is no older than the heartbeat. The new leader
/// waits until `leaseWaitTime` after the last contact of every granting voter before it commits, claims or reads
/// anything. It is this wait that prevents overlapping leases. Rejecting votes only protects a healthy leader from
/// disruption.
extension Raft {
    /// The current leader lease, or nil if this node is not the leader, has not obtained a lease yet or has surrendered
    /// it.
    package var lease: LeaderLease? {
        guard let leadership, !leadership.leaseSurrendered else { return nil }
        let expiry = membership.majorityValue { voter -> Instant in
            let acknowledged = leadership.acknowledged(by: voter, self: id)
            return acknowledged > .never ? acknowledged.sentAt + leaseDuration(with: voter) : .zero
        }
        guard let expiry, expiry > .zero else {
            return longLeaseEnd.map { LeaderLease(term: term, validUntil: $0, claimableFrom: leadership.claimableFrom) }
        }
        var lease = LeaderLease(term: term, validUntil: expiry, claimableFrom: leadership.claimableFrom)
        if let end = longLeaseEnd { lease.validUntil = max(lease.validUntil, end) }
        return lease
    }

    var contactAge: LeaderContactAge {
        var age = LeaderContactAge(
            term: contact.term, age: now - contact.at, newestLeaderTerm: newestLeaderTerm, uptime: now - startedAt)
        if let promise = activePromise {
            (age.promisedTerm, age.promiseRemaining) = (promise.term, promise.until - now)
        }
        return age
    }

    mutating func recordContact(with leader: NodeID) {
        recordDelayOfLeader()
        contact = LeaderContact(leader: leader, term: term, at: now)
        (campaignsWithoutLeader, awaitedSuccessor) = (0, nil)
        if !following.yieldedTo.isEmpty { following.yieldedTo = [] }
        standing.deferral.reset()
        clearExpiredPromise()
        newestLeaderTerm = max(newestLeaderTerm, term)
        electionDeadline = randomElectionDeadline()
    }

    /// Returns whether `request` must be rejected because a leader is, or may be, alive and holding a lease.
    func mayHaveLiveLeader(given request: VoteRequest) -> Bool {
        if leadership != nil { return true }
        let released = max(releasedThrough, request.releasedThrough)
        if let promise = activePromise, promise.term > released, !contact.isGone { return true }
        guard now - contact.at < timing.leaseWaitTime else { return false }
        guard let term = contact.term else { return true }
        return !contact.isGone && term > released
    }

    /// Returns the latest time until which an old leader's short lease may last, given when a voter last heard from
    /// that leader. Returns nil if the lease is known to be released.
    func leaseEnd(after contact: LeaderContactAge) -> Instant? {
        if let term = contact.term, term <= releasedThrough { return nil }
        return now + (timing.leaseWaitTime - contact.age)
    }

    /// A leader that a newer term has deposed may vote while its gate is still open, for a node that none of its followers
    /// supports. So it is bound by its own short lease as by a promise, until the host has withdrawn both leases.
    mutating func surrenderLease(of deposed: LeaderState, in formerTerm: Term) {
        output.surrenderedLease = formerTerm
        guard now >= deposed.claimableFrom else { return }
        let end: Instant = deposed.stamp.sentAt + timing.leaseWaitTime
        promise = LongLeasePromise(term: formerTerm, until: end).covering(promise)
    }

    /// Ends the waits for long leases up to `term`. A guard's notice may arrive after the election that it concerns.
    mutating func recordRelease(through term: Term) {
        let wasBound = activePromise != nil
        releasedThrough = max(releasedThrough, term)
        if wasBound, campaign == nil { electionDeadline = min(electionDeadline, randomElectionDeadline()) }
        guard let earlier = leadership?.earlierLeases, let claimableFrom = leadership?.claimableFrom else { return }
        let end = max(now, earlier.end(releasedThrough: releasedThrough))
        guard end < claimableFrom else { return }
        leadership?.claimableFrom = end
        leadership?.lastInheritedGrantAt = end
        advanceCommit()
    }

    mutating func handleLeaseReleased(_ released: LeaseReleased, from sender: NodeID) {
        recordRelease(through: released.term)
        guard leadership == nil, released.term == term, leader == sender else { return }
        leader = nil
        // The appointed successor may stall briefly, and only it has the connections that move with the addresses.
        campaignSoon(after: sender, delay: timing.minElectionTimeout)
    }
}
