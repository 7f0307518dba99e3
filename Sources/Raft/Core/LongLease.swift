import Posix

/// A leader's requests for a long lease. They differ in length, so promises are compared by their ends, on the leader's
/// clock. Zero stands for none.
struct LongLease: Hashable, Sendable {
    /// The send time and the length of the newest request.
    var requestedAt: Instant = .zero
    var duration: Nanoseconds = .zero
    /// The latest end of any request.
    var requestedEnd: Instant = .zero
    /// The latest end that each node has durably promised, including the leader.
    var promisedEnds: [NodeID: Instant] = [:]
    /// The latest end that a majority has promised. It never decreases, because the guard already holds it.
    var confirmedEnd: Instant = .zero
}

/// A voter's promise to honor the long lease of a term's leader.
struct LongLeasePromise: Hashable, Sendable {
    var term: Term
    /// The time on the local clock by which the lease has certainly expired.
    var until: Instant

    func covering(_ other: LongLeasePromise?) -> LongLeasePromise {
        LongLeasePromise(term: max(term, other?.term ?? .zero), until: max(until, other?.until ?? .zero))
    }
}

/// A long lease lasts `RaftTiming.longLeaseDuration`, or a shorter step. It covers the pause of an upgrade, or a slowdown.
///
/// Voters persist their promise: a heartbeat binds a voter for less time than a restart takes, but a long lease binds
/// it for longer. A leader that is elected later learns of the promise from the voters and waits for it like for any
/// other lease.
extension Raft {
    /// Asks the voters for a long lease of the full length. `status.longLeaseEnd` is set once a majority has promised it.
    package mutating func requestLongLease(at now: Instant) {
        advanceClock(to: now)
        requestLongLease(for: timing.longLeaseDuration)
    }

    mutating func requestLongLease(for duration: Nanoseconds) {
        guard let leadership, !leadership.leaseSurrendered, now >= leadership.claimableFrom else { return }
        let end: Instant = now + duration
        self.leadership?.longLease.duration = duration
        guard membership.allVoters != [id] else {
            // Nobody else can be elected, so a promise would only delay this node's own restart.
            self.leadership?.longLease.confirmedEnd = max(leadership.longLease.confirmedEnd, end)
            return
        }
        self.leadership?.longLease.requestedAt = now
        self.leadership?.longLease.requestedEnd = max(leadership.longLease.requestedEnd, end)
        // Once deposed or restarted, the leader is a voter like any other, while its gate may still be open.
        makePromise(for: duration)
        countOwnPromise()
        let step: Nanoseconds? = duration < timing.longLeaseDuration ? duration : nil
        let request: RaftMessage = .longLeaseRequest(LongLeaseRequest(term: term, sentAt: now, step: step))
        for peer in leadership.peers where peer.removal == nil && (step == nil || acceptsLeaseSteps[peer.id] == true) {
            send(request, to: peer.id)
        }
    }

    /// The end of the long lease that a majority has promised, which may have passed.
    var longLeaseEnd: Instant? {
        guard let end = leadership?.longLease.confirmedEnd, end > .zero, leadership?.leaseSurrendered == false
        else { return nil }
        return end
    }

    /// Whether voters may be bound by a request of this leader, so that they would elect nobody else.
    var hasRequestedLongLease: Bool { now < leadership?.longLease.requestedEnd ?? .zero }

    mutating func handleLongLeaseGrant(_ grant: LongLeaseGrant, from sender: NodeID) {
        guard grant.term == term, leadership?.index(of: sender) != nil else { return }
        countPromise(of: sender, until: grant.sentAt + duration(ofStep: grant.step))
    }

    mutating func countOwnPromise() {
        guard let end = leadership?.longLease.requestedEnd, hardState.promisedTerm == term else { return }
        if writes.isDurable(hardState) { countPromise(of: id, until: end) }
    }

    private mutating func countPromise(of node: NodeID, until end: Instant) {
        guard var longLease = leadership?.longLease, end <= longLease.requestedEnd else { return }
        longLease.promisedEnds[node] = max(longLease.promisedEnds[node] ?? .zero, end)
        let granted: Instant? = membership.majorityValue { voter in longLease.promisedEnds[voter] ?? .zero }
        longLease.confirmedEnd = max(longLease.confirmedEnd, granted ?? .zero)
        leadership?.longLease = longLease
    }

    /// Returns whether every leader that `members` can elect would wait for this leader's long lease.
    func isLongLeaseHonored(by members: Membership) -> Bool {
        guard let longLease = leadership?.longLease, longLease.confirmedEnd > .zero,
            now < longLease.confirmedEnd + (timing.longLeaseWaitTime - timing.longLeaseDuration)
        else { return true }
        return members.hasMajority { voter in longLease.promisedEnds[voter] ?? .zero >= longLease.confirmedEnd }
    }

    /// No step exceeds the full length, because a restarted voter waits only for that.
    private func duration(ofStep step: Nanoseconds?) -> Nanoseconds {
        min(step ?? timing.longLeaseDuration, timing.longLeaseDuration)
    }

    // MARK: Voter side

    var activePromise: LongLeasePromise? {
        guard let promise, now < promise.until, promise.term > releasedThrough else { return nil }
        return promise
    }

    mutating func makePromise(for duration: Nanoseconds) {
        promise = LongLeasePromise(term: term, until: now + timing.waitTime(forLease: duration)).covering(promise)
        hardState.promisedTerm = term
    }

    mutating func handleLongLeaseRequest(_ request: LongLeaseRequest, from sender: NodeID) {
        guard acceptLeader(of: request.term, sender) else { return }
        makePromise(for: duration(ofStep: request.step))
        electionDeadline = randomElectionDeadline()
        // An upgrade asks only once, so a shorter step must not replace its request while the disk is busy.
        let pendingEnd: Instant? = following.pendingLongLeaseGrant.map { $0.sentAt + duration(ofStep: $0.step) }
        if request.sentAt + duration(ofStep: request.step) > pendingEnd ?? .zero {
            following.pendingLongLeaseGrant = LongLeaseGrant(term: term, sentAt: request.sentAt, step: request.step)
        }
        sendPendingLongLeaseGrant()
    }

    mutating func sendPendingLongLeaseGrant() {
        // Confirm the leader's long lease only once no hard state write is pending. The promise to honor it can be
        // cleared and made again, so the durable hard state may equal the current one while a different one is still
        // being written.
        guard let grant = following.pendingLongLeaseGrant, let leader, writes.isDurable(hardState) else { return }
        following.pendingLongLeaseGrant = nil
        send(.longLeaseGrant(grant), to: leader)
    }

    /// A node that cannot write keeps a stored promise, because it could not make another.
    var hasExpiredPromise: Bool { hardState.promisedTerm > .zero && activePromise == nil && storage == .sound }

    /// Removes an expired promise from the hard state, so that the node does not wait for it again after a restart.
    mutating func clearExpiredPromise() {
        guard hasExpiredPromise else { return }
        promise = nil
        hardState.promisedTerm = .zero
    }
}
