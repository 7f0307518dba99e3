import Posix

/// Why a leader keeps renewing the long lease.
package enum LongLeaseReason: Hashable, Sendable {
    case slowdown(Slowdown)
    /// A pause of any follower would end the short lease, and no successor could be elected anyway.
    case bareMajority
    /// Frequent renewals would obstruct other programs on this machine.
    case costlyRenewals
}

extension RaftTiming {
    /// A holder that is heard again within this time of being replaced was only slow. After a longer silence, the
    /// failover has helped its clients.
    package var briefSilence: Nanoseconds { longLeaseDuration / 4 }

    /// A voter counts as missing after this silence, which is longer than a drill's fault.
    fileprivate var missingVoterTimeout: Nanoseconds { max(longLeaseDuration / 2, maxElectionTimeout) }
    /// A leader with longer round trips cannot keep even the long lease, and should make way for another.
    fileprivate var maxRoundTrip: Nanoseconds { longLeaseDuration / 2 }
}

/// Decides when a leader renews the long lease, and for how long. Safety does not depend on anything here, because the
/// lease grows only by the voters' promises.
extension Raft {
    /// One voter needs no acknowledgements, and two that may hold addresses alone have the local lease instead.
    var adaptsLease: Bool { settings.adaptsLease && membership.voters.count > (hostMayHoldAlone ? 2 : 1) }

    var longLeaseReason: LongLeaseReason? {
        guard leadership != nil, adaptsLease else { return nil }
        if let slowdown = slowdowns.slowdown(at: now) { return .slowdown(slowdown) }
        if hasBareMajority { return .bareMajority }
        return hostHasCostlyRenewals ? .costlyRenewals : nil
    }

    private var hasBareMajority: Bool {
        guard let peers = leadership?.peers, let electedAt = leadership?.electedAt else { return false }
        let voters = membership.voters
        let missing = peers.count { peer in
            now - max(peer.lastContact, electedAt) > timing.missingVoterTimeout && voters.contains(peer.id)
        }
        return voters.count - missing <= voters.count / 2 + 1
    }

    /// The length for which this leader renews the long lease, or nil if the short one is enough.
    private var neededLongLease: Nanoseconds? {
        guard let reason = longLeaseReason else { return nil }
        guard case .slowdown(let slowdown) = reason, !hasBareMajority, !hostHasCostlyRenewals else {
            return timing.longLeaseDuration
        }
        let hasVoterWithoutSteps: Bool = acceptsLeaseSteps.contains { !$0.value && membership.isVoter($0.key) }
        return hasVoterWithoutSteps ? timing.longLeaseDuration : slowdown.step
    }

    /// The length of the request that is due. The leader renews after a quarter of it, and repeats a request that no
    /// majority has answered.
    var dueLongLease: Nanoseconds? {
        guard let duration = neededLongLease, let leadership else { return nil }
        // A leader that can send but not receive would otherwise keep the voters from electing a successor.
        guard now - leadership.majorityHeardAt <= timing.leaseDuration else { return nil }
        let longLease: LongLease = leadership.longLease
        let isRunningOut: Bool = now + duration * 3 / 4 >= longLease.confirmedEnd
        let mayAsk: Bool = now >= longLease.requestedAt + longLease.duration / 20 || duration > longLease.duration
        return isRunningOut && mayAsk ? duration : nil
    }

    mutating func renewLongLeaseIfDue() {
        if let duration = dueLongLease { requestLongLease(for: duration) }
    }

    // MARK: Symptoms

    /// Reports that the host could not use the lease in time, although the voters had extended it.
    package mutating func recordLapse(at now: Instant) {
        advanceClock(to: now)
        if leadership != nil, adaptsLease { slowdowns.recordLapse(at: self.now) }
    }

    mutating func recordAcknowledgement(_ stamp: HeartbeatStamp, ofPeerAt position: Int) {
        let (previous, now) = (acknowledgedByMajority, self.now)
        leadership?.peers[position].lastContact = now
        leadership?.peers[position].acknowledge(stamp)
        guard stamp > previous, case let newest = acknowledgedByMajority, newest > previous else { return }
        let roundTrip = now - newest.sentAt
        if roundTrip <= timing.maxRoundTrip { leadership?.recordMajority(roundTrip: roundTrip, at: now) }
        // Counting from the previous heartbeat includes the leader's own pauses.
        recordDelay(previous > .never ? now - previous.sentAt - timing.heartbeatInterval : roundTrip)
    }

    /// A loan depends on its borrower's acknowledgements, however prompt the majority is. Call this before `report` is
    /// stored.
    mutating func recordDelay(of report: LoanStatusReport, fromPeerAt position: Int) {
        guard let peer = leadership?.peers[position], peer.acknowledged.sentAt < peer.loans.lastGrantAt,
            let previous = peer.loans.report, previous.stamp.boot == report.stamp.boot, !previous.wantsLongGrant
        else { return }
        let delay = now - peer.acknowledged.sentAt - timing.heartbeatInterval
        if delay <= timing.leaseWaitTime + timing.briefSilence { recordDelay(delay) }
    }

    /// A follower tracks the slowdown for which it has made a promise, so that it can continue the long lease as the
    /// next leader. Call this before `contact` is updated.
    mutating func recordDelayOfLeader() {
        if activePromise == nil {
            slowdowns.endSlowdown(at: now)
        } else if contact.term == term {
            recordDelay(now - contact.at - timing.heartbeatInterval)
        }
    }

    /// The process of a replaced leader shows that it is alive by answering the vote request.
    mutating func detectNeedlessElection(_ reply: VoteReply, from sender: NodeID) {
        guard role == .leader || role == .candidate, sender == contact.leader, let lastTerm = contact.term,
            lastTerm > releasedThrough, reply.contact.uptime > now - contact.at,
            now - (leadership?.electedAt ?? now) <= timing.briefSilence
        else { return }
        slowdowns.record(.needlessElection, delay: now - contact.at - timing.heartbeatInterval, at: now)
    }

    private mutating func recordDelay(_ delay: Nanoseconds) {
        // The short lease ends at this delay. Two thirds of it are about half a lease.
        let slack = shortestLease - timing.heartbeatInterval
        guard delay > slack * 2 / 3, adaptsLease else { return }
        if delay < slack { return slowdowns.recordLateAcknowledgement(delay: delay, at: now) }
        slowdowns.record(now < longLeaseEnd ?? .zero ? .lateAcknowledgements : .lapse, delay: delay, at: now)
    }
}
