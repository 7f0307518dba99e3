import Posix

/// Identifies a resource, such as a virtual address, that a leader lends to one node at a time. The value is opaque to
/// Raft.
package struct LendableResourceID: Hashable, Comparable, Sendable {
    package var high: UInt64
    package var low: UInt64

    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    package static func < (left: LendableResourceID, right: LendableResourceID) -> Bool {
        (left.high, left.low) < (right.high, right.low)
    }
}

/// A follower's time-limited permission to use lent resources (virtual addresses), which the leader sends in a
/// heartbeat. The follower may use `resources`, and no others, until `leaseDuration` after the timestamp `echo`.
package struct LoanGrantToFollower: Hashable, Sendable {
    /// The follower's own timestamp from the newest heartbeat reply that the leader has received. The loan's duration
    /// counts from it, so the two nodes need no common clock.
    package var echo: LoanReportTimestamp
    package var resources: [LendableResourceID]
    /// Whether this permission to use lent virtual addresses lasts `longLeaseDuration` instead of `leaseDuration`, so
    /// that it outlasts an in-place upgrade of the leader or the borrower.
    package var isLongGrant: Bool

    package init(echo: LoanReportTimestamp, resources: [LendableResourceID], isLongGrant: Bool = false) {
        self.echo = echo
        self.resources = resources
        self.isLongGrant = isLongGrant
    }
}

/// The time, on its own clock, at which a follower that borrows virtual addresses sent a heartbeat reply. It is only
/// meaningful to the follower's process, which the random ID `boot` identifies.
package struct LoanReportTimestamp: Hashable, Sendable {
    package var boot: UInt64
    package var sentAt: Instant

    package init(boot: UInt64, sentAt: Instant) {
        self.boot = boot
        self.sentAt = sentAt
    }
}

/// The part of a heartbeat reply in which a follower tells the leader whether it is willing to borrow virtual
/// addresses, and which ones it gives back.
package struct LoanStatusReport: Hashable, Sendable {
    package var stamp: LoanReportTimestamp
    package var acceptsLoans: Bool
    /// The lent resources (virtual addresses) that the borrowing follower wants to give back to the leader.
    package var returned: [LendableResourceID]
    /// The heartbeat number of this term's newest `LoanGrantToFollower` that the follower has complied with, or zero if
    /// there is none. The follower uses no virtual address outside that grant, so the leader can reuse those that it
    /// recalled.
    package var settledGrant: UInt64
    /// Whether the follower asks for a longer loan of its virtual addresses, so that it keeps them during its in-place
    /// upgrade.
    package var wantsLongGrant: Bool

    package init(
        stamp: LoanReportTimestamp, acceptsLoans: Bool, returned: [LendableResourceID], settledGrant: UInt64,
        wantsLongGrant: Bool = false
    ) {
        self.stamp = stamp
        self.acceptsLoans = acceptsLoans
        self.returned = returned
        self.settledGrant = settledGrant
        self.wantsLongGrant = wantsLongGrant
    }
}

/// The host application's preferences for borrowing virtual addresses, which Raft reports to the leader in heartbeat
/// replies.
package struct LoanPreferences: Hashable, Sendable {
    package var acceptsLoans: Bool
    package var returned: [LendableResourceID]
    /// The newest `LoanGrantToFollower` that this node has complied with: it uses no borrowed virtual address outside
    /// that grant, so the leader can reuse those that it recalled.
    package var settledGrant: LoanGrantID?
    /// Whether this node asks for a longer loan of its virtual addresses, so that it keeps them during its in-place
    /// upgrade.
    package var wantsLongGrant: Bool

    package init(
        acceptsLoans: Bool = false, returned: [LendableResourceID] = [], settledGrant: LoanGrantID? = nil,
        wantsLongGrant: Bool = false
    ) {
        self.acceptsLoans = acceptsLoans
        self.returned = returned
        self.settledGrant = settledGrant
        self.wantsLongGrant = wantsLongGrant
    }
}

package struct LoanGrantID: Hashable, Sendable {
    package var term: Term
    /// The sequence number of the heartbeat in which the leader granted the loan of virtual addresses.
    package var round: UInt64

    package init(term: Term, round: UInt64) {
        self.term = term
        self.round = round
    }
}

/// The resources (virtual addresses) that a leader has lent to this node. A loan outlives the leader's term, so that an
/// election does not revoke it.
package struct LoansFromLeader: Hashable, Sendable {
    package var grant: LoanGrantID
    package var resources: [LendableResourceID]
    /// The time on the local clock at which the loan expires. Compare it with the current time before every use of the
    /// borrowed virtual addresses.
    package var validUntil: Instant

    package init(grant: LoanGrantID, resources: [LendableResourceID], validUntil: Instant) {
        self.grant = grant
        self.resources = resources
        self.validUntil = validUntil
    }
}

/// The leader's record of the resources (virtual addresses) that it has lent to one peer in the current term.
struct LoansToPeer: Hashable, Sendable {
    /// A lent resource (a virtual address) that the borrowing follower may still be using.
    struct ActiveLoan: Hashable, Sendable {
        var resource: LendableResourceID
        var boot: UInt64
        /// The time on the leader's clock at which the loan of a virtual address expires. It is later than any expiry
        /// that the borrower can compute on its own clock.
        var until: Instant
        /// The sequence number of the first heartbeat that no longer lent this virtual address to the follower, or nil
        /// if the loan has not been revoked.
        var revokedInRound: UInt64?
    }

    private(set) var report: LoanStatusReport?
    private(set) var reportReceivedAt = Instant.zero
    /// The resources (virtual addresses) that the leader's next heartbeat will lend to this peer.
    private(set) var assigned: [LendableResourceID] = []
    private(set) var inUse: [ActiveLoan] = []
    private var isLongGrant = false
    private var firstLongRound: UInt64?
    private(set) var lastGrantAt: Instant = .zero
    /// The time on the leader's clock by which this peer's long loans of virtual addresses, which cover an in-place
    /// upgrade, have all expired.
    private(set) var longGrantsEnd = Instant.zero

    /// Whether any resource (virtual address) is lent to the peer or is still being recalled from it.
    var isActive: Bool { !assigned.isEmpty || !inUse.isEmpty }

    /// The resources (virtual addresses) that the borrowing peer may be using now or is about to be lent, and that no
    /// other node may therefore use.
    var claims: [LendableResourceID] { assigned + inUse.map(\.resource).filter { !assigned.contains($0) } }

    var nextExpiry: Instant { inUse.map(\.until).min() ?? .distantFuture }

    /// Sets the virtual addresses that future heartbeats lend to this peer, and whether those loans are long enough to
    /// cover an in-place upgrade. Returns whether anything changed.
    mutating func assign(_ resources: [LendableResourceID], isLongGrant: Bool) -> Bool {
        guard assigned != resources || self.isLongGrant != isLongGrant else { return false }
        assigned = resources
        self.isLongGrant = isLongGrant
        firstLongRound = nil
        return true
    }

    /// Returns whether a follower that has acknowledged heartbeat number `round` holds its borrowed virtual addresses
    /// for long enough to cover an in-place upgrade.
    func holdsLongGrant(asOf round: UInt64) -> Bool { firstLongRound.map { $0 <= round } ?? false }

    mutating func handleReport(_ report: LoanStatusReport, at now: Instant) {
        if let earlier = self.report?.stamp, earlier.boot == report.stamp.boot,
            earlier.sentAt > report.stamp.sentAt
        {
            return
        }
        self.report = report
        reportReceivedAt = now
        inUse.removeAll { use in use.revokedInRound.map { $0 <= report.settledGrant } ?? false }
    }

    /// Ends the loans of virtual addresses that were not renewed in time. They end even if the addresses are still
    /// assigned to the peer, because the leader may have to take them over.
    mutating func expire(at now: Instant) {
        end { $0.until <= now }
    }

    /// Ends all loans of virtual addresses to a follower's process that has died. `boot` is the random ID of that
    /// process.
    mutating func endLoans(boot: UInt64) {
        end { $0.boot == boot }
        if report?.stamp.boot == boot { report = nil }
    }

    private mutating func end(where hasEnded: (ActiveLoan) -> Bool) {
        let endedLoans = inUse.filter(hasEnded)
        if endedLoans.isEmpty { return }
        inUse.removeAll(where: hasEnded)
        let stillInUse = Set(inUse.map(\.resource))
        assigned.removeAll { resource in
            !stillInUse.contains(resource) && endedLoans.contains { $0.resource == resource }
        }
    }

    /// Returns the loan of virtual addresses to send in heartbeat number `round`, and extends the recorded expiry times
    /// accordingly. `short` is the maximum duration of a regular loan on the leader's clock, and `long` is that of one
    /// that covers an in-place upgrade.
    mutating func issueGrant(round: UInt64, lasting short: Nanoseconds, orLong long: Nanoseconds, at now: Instant)
        -> LoanGrantToFollower?
    {
        guard isActive, let stamp = report?.stamp else { return nil }
        if isLongGrant {
            firstLongRound = firstLongRound ?? round
            longGrantsEnd = max(longGrantsEnd, reportReceivedAt + long)
        }
        for position in inUse.indices where !assigned.contains(inUse[position].resource) {
            inUse[position].revokedInRound = inUse[position].revokedInRound ?? round
        }
        let end = reportReceivedAt + (isLongGrant ? long : short)
        // A grant that answers so old a report has expired for the borrower too.
        for resource in assigned where now < end {
            lastGrantAt = now
            // Never shorten the recorded expiry of a loan: this heartbeat may be lost, and the borrower would then use
            // the address until its earlier, longer loan ends.
            let previousExpiry = inUse.first { $0.resource == resource && $0.boot == stamp.boot }?.until ?? .zero
            inUse.removeAll { $0.resource == resource && $0.boot == stamp.boot }
            inUse.append(ActiveLoan(resource: resource, boot: stamp.boot, until: max(end, previousExpiry)))
        }
        return LoanGrantToFollower(echo: stamp, resources: assigned, isLongGrant: isLongGrant)
    }
}

/// Lending of resources (virtual addresses) from the leader to followers. Each `LoanGrantToFollower` is a follower's
/// lease on its addresses, timed like the leader's own lease.
///
/// A grant ends `leaseDuration` after the follower *sent* the heartbeat reply whose timestamp the grant echoes, so
/// network delays only shorten it. The leader received that reply later. It waits `leaseWaitTime` from then, or until
/// the follower reports that it no longer uses the resource. A leader only issues grants while its own lease is valid,
/// so all grants of earlier terms end at most `leaseWaitTime` after the old leader's lease does (`claimableFrom`).
///
/// Long grants use `longLeaseDuration` and `longLeaseWaitTime` instead. They cover a slowdown or an in-place
/// upgrade. The host application requests them only for loans that the next leader is certain to know about.
extension Raft {
    /// Replaces the set of resources (virtual addresses) that this leader lends to each peer. Omitted resources are
    /// recalled, and may be used elsewhere once they have disappeared from `PeerReplicationStatus.claims`. Has no
    /// effect on a follower.
    ///
    /// - Parameter longGrantees: The nodes whose loans must last long enough to cover an in-place upgrade.
    package mutating func lend(
        _ resources: [NodeID: [LendableResourceID]], longGrantees: Set<NodeID> = [], at now: Instant
    ) {
        advanceClock(to: now)
        guard let peers = leadership?.peers else { return }
        for (position, peer) in peers.enumerated() {
            let assigned = Array((resources[peer.id] ?? []).prefix(limits.maxResourcesPerNode))
            if leadership?.peers[position].loans.assign(assigned, isLongGrant: longGrantees.contains(peer.id)) == true {
                leadership?.needsHeartbeat = true
            }
        }
    }

    /// Replaces the preferences for borrowing virtual addresses that this node reports to the leader. A change is sent
    /// immediately.
    ///
    /// - Parameter request: Nil if this node does not take part in lending. A node that took part before then reports
    ///   that it wants nothing, because the leader acts on the last report that it received.
    package mutating func borrow(_ request: LoanPreferences?, at now: Instant) {
        advanceClock(to: now)
        guard let request = request ?? self.borrowerRequest.map({ _ in LoanPreferences() }),
            request != self.borrowerRequest
        else { return }
        self.borrowerRequest = request
        if leadership == nil, let leader, following.lastHeartbeat > .never { sendHeartbeatReply(to: leader) }
    }

    /// Reports that the process of `node` with the random ID `boot` is dead, which ends its loans of virtual addresses
    /// without waiting for them to expire.
    package mutating func handleBorrowerDeath(_ node: NodeID, boot: UInt64, at now: Instant) {
        advanceClock(to: now)
        guard let position = leadership?.index(of: node) else { return }
        leadership?.peers[position].loans.endLoans(boot: boot)
    }

    /// Whether a heartbeat round, a message or a write of the commit index is waiting for the next `ready()`.
    package var hasPendingOutput: Bool {
        leadership?.needsHeartbeat == true || !output.messages.isEmpty || unrecordedCommit != nil
            || output.abdication != nil
    }

    var report: LoanStatusReport? {
        guard borrowerRequest != nil || borrowed != nil else { return nil }
        let request = self.borrowerRequest ?? LoanPreferences()
        let settledGrant = request.settledGrant.flatMap { $0.term == term ? $0.round : nil } ?? 0
        return LoanStatusReport(
            stamp: LoanReportTimestamp(boot: boot, sentAt: now), acceptsLoans: request.acceptsLoans,
            returned: request.returned, settledGrant: settledGrant, wantsLongGrant: request.wantsLongGrant)
    }

    /// Accepts a loan of virtual addresses from the leader, but only if it echoes a timestamp that this process sent,
    /// because only then can its expiry be computed on the local clock.
    mutating func handleGrant(_ grant: LoanGrantToFollower?, round: UInt64) {
        guard let grant, grant.echo.boot == boot, grant.echo.sentAt <= now else { return }
        borrowed = LoansFromLeader(
            grant: LoanGrantID(term: term, round: round), resources: grant.resources,
            validUntil: grant.echo.sentAt + (grant.isLongGrant ? timing.longLeaseDuration : loanDuration))
    }

    mutating func issueGrant(to position: Int, round: UInt64) -> LoanGrantToFollower? {
        guard lease?.isHeld(at: now) == true else { return nil }
        let now = self.now
        leadership?.peers[position].loans.expire(at: now)
        let timing = self.timing
        return leadership?.peers[position].loans
            .issueGrant(round: round, lasting: timing.leaseWaitTime, orLong: timing.longLeaseWaitTime, at: now)
    }

    mutating func expireLoans() {
        let now = self.now
        for position in leadership?.peers.indices ?? 0..<0 { leadership?.peers[position].loans.expire(at: now) }
        if let borrowed, borrowed.validUntil <= now { self.borrowed = nil }
    }
}
