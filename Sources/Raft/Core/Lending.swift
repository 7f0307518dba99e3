import Posix

/// Identifies a resource, such as a virtual address, that a leader lends to one node at a time. The value is opaque to
/// Raft.
package struct LendableResource: Hashable, Comparable, Sendable {
    package var high: UInt64
    package var low: UInt64

    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    package static func < (left: LendableResource, right: LendableResource) -> Bool {
        (left.high, left.low) < (right.high, right.low)
    }
}

/// A permission that a leader sends in a heartbeat. The receiver may use `resources`, and no others, until
/// `leaseDuration` after `echo`.
package struct LoanGrant: Hashable, Sendable {
    /// The send time of the newest borrower report that the leader has received from this follower.
    package var echo: BorrowerTimestamp
    package var resources: [LendableResource]
    /// Whether the grant lasts `longLeaseDuration` after `echo`, because the process of the leader or the borrower is
    /// about to be replaced.
    package var isLong: Bool

    package init(echo: BorrowerTimestamp, resources: [LendableResource], isLong: Bool = false) {
        self.echo = echo
        self.resources = resources
        self.isLong = isLong
    }
}

/// The time at which a borrower sent a report, on its own clock. It is only meaningful to the process that `boot`
/// identifies.
package struct BorrowerTimestamp: Hashable, Sendable {
    package var boot: UInt64
    package var sentAt: Instant

    package init(boot: UInt64, sentAt: Instant) {
        self.boot = boot
        self.sentAt = sentAt
    }
}

/// The loan status that a potential borrower sends to the leader in every heartbeat reply.
package struct BorrowerReport: Hashable, Sendable {
    package var stamp: BorrowerTimestamp
    package var acceptsLoans: Bool
    /// The granted resources that the borrower no longer wants.
    package var returned: [LendableResource]
    /// The round of the newest grant in this term that the borrower has complied with, meaning that it uses no resource
    /// outside that grant. Zero if there is none.
    package var settledGrant: UInt64
    /// Whether the borrower needs a long grant because its process is about to be replaced.
    package var wantsLongGrant: Bool

    package init(
        stamp: BorrowerTimestamp, acceptsLoans: Bool, returned: [LendableResource], settledGrant: UInt64,
        wantsLongGrant: Bool = false
    ) {
        self.stamp = stamp
        self.acceptsLoans = acceptsLoans
        self.returned = returned
        self.settledGrant = settledGrant
        self.wantsLongGrant = wantsLongGrant
    }
}

/// The borrowing preferences that the host wants Raft to report to the leader.
package struct BorrowerRequest: Hashable, Sendable {
    package var acceptsLoans: Bool
    package var returned: [LendableResource]
    /// The newest grant that the host has complied with, meaning that it uses no resource outside that grant.
    package var settledGrant: GrantID?
    /// Whether the host needs a long grant because its process is about to be replaced.
    package var wantsLongGrant: Bool

    package init(
        acceptsLoans: Bool = false, returned: [LendableResource] = [], settledGrant: GrantID? = nil,
        wantsLongGrant: Bool = false
    ) {
        self.acceptsLoans = acceptsLoans
        self.returned = returned
        self.settledGrant = settledGrant
        self.wantsLongGrant = wantsLongGrant
    }
}

package struct GrantID: Hashable, Sendable {
    package var term: Term
    /// The round of the heartbeat that carried the grant.
    package var round: UInt64

    package init(term: Term, round: UInt64) {
        self.term = term
        self.round = round
    }
}

/// The resources that are lent to this node. A loan outlives the leader's term, so that an election does not revoke it.
package struct BorrowedResources: Hashable, Sendable {
    package var grant: GrantID
    package var resources: [LendableResource]
    /// The expiry time on the local clock. Compare it with the current time before every use of the resources.
    package var validUntil: Instant

    package init(grant: GrantID, resources: [LendableResource], validUntil: Instant) {
        self.grant = grant
        self.resources = resources
        self.validUntil = validUntil
    }
}

/// The leader's record of the resources that it has lent to one peer in the current term.
struct PeerLoans: Hashable, Sendable {
    /// A resource that the borrower may still be using.
    struct ActiveLoan: Hashable, Sendable {
        var resource: LendableResource
        var boot: UInt64
        /// The expiry time on the leader's clock. It is later than any expiry that the borrower can compute on its own
        /// clock.
        var until: Instant
        /// The first heartbeat round whose grant no longer included the resource.
        var revokedInRound: UInt64?
    }

    private(set) var report: BorrowerReport?
    private(set) var reportReceivedAt = Instant.zero
    /// The resources that the next grant will include.
    private(set) var assigned: [LendableResource] = []
    private(set) var inUse: [ActiveLoan] = []
    private var isLong = false
    private var firstLongRound: UInt64?
    /// The time on the leader's clock by which all long grants to this peer have expired.
    private(set) var longUntil = Instant.zero

    /// Whether any resource is lent to the peer or is still being recalled from it.
    var isActive: Bool { !assigned.isEmpty || !inUse.isEmpty }

    /// The resources that the borrower may use now or will receive with the next grant.
    var claims: [LendableResource] { assigned + inUse.map(\.resource).filter { !assigned.contains($0) } }

    var nextExpiry: Instant { inUse.map(\.until).min() ?? .distantFuture }

    /// Sets the resources and the duration of future grants, and returns whether anything changed.
    mutating func assign(_ resources: [LendableResource], isLong: Bool) -> Bool {
        guard assigned != resources || self.isLong != isLong else { return false }
        assigned = resources
        self.isLong = isLong
        firstLongRound = nil
        return true
    }

    /// Returns whether a borrower that has acknowledged `round` holds a long grant.
    func isLong(at round: UInt64) -> Bool { firstLongRound.map { $0 <= round } ?? false }

    mutating func handleReport(_ report: BorrowerReport, at now: Instant) {
        if let earlier = self.report?.stamp, earlier.boot == report.stamp.boot,
            earlier.sentAt > report.stamp.sentAt
        {
            return
        }
        self.report = report
        reportReceivedAt = now
        inUse.removeAll { use in use.revokedInRound.map { $0 <= report.settledGrant } ?? false }
    }

    /// Ends the loans that were not renewed in time. They end even if they are still assigned, because the leader may
    /// need the resources.
    mutating func expire(at now: Instant) {
        end { $0.until <= now }
    }

    /// Ends all loans of the dead borrower process that `boot` identifies.
    mutating func processEnded(boot: UInt64) {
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

    /// Returns the grant for the heartbeat of `round` and extends the loans accordingly. `short` and `long` are the
    /// maximum durations of a regular and a long grant on the leader's clock.
    mutating func grant(round: UInt64, lasting short: Nanoseconds, orLong long: Nanoseconds) -> LoanGrant? {
        guard isActive, let stamp = report?.stamp else { return nil }
        if isLong {
            firstLongRound = firstLongRound ?? round
            longUntil = max(longUntil, reportReceivedAt + long)
        }
        for position in inUse.indices where !assigned.contains(inUse[position].resource) {
            inUse[position].revokedInRound = inUse[position].revokedInRound ?? round
        }
        let end = reportReceivedAt + (isLong ? long : short)
        for resource in assigned {
            // Never shorten the expiry: this grant may be lost, and the borrower would then use an earlier, longer
            // grant until it ends.
            let previousExpiry = inUse.first { $0.resource == resource && $0.boot == stamp.boot }?.until ?? .zero
            inUse.removeAll { $0.resource == resource && $0.boot == stamp.boot }
            inUse.append(ActiveLoan(resource: resource, boot: stamp.boot, until: max(end, previousExpiry)))
        }
        return LoanGrant(echo: stamp, resources: assigned, isLong: isLong)
    }
}

/// Lending of resources from the leader to followers. Each grant is a follower's lease, timed like the leader's own.
///
/// A grant ends `leaseDuration` after the follower *sent* the report that the grant echoes, so network delays only
/// shorten it. The leader received that report later. It waits `leaseWaitTime` from then, or until the follower reports
/// that it no longer uses the resource. A leader only issues grants while its own lease is valid, so all grants of
/// earlier terms end at most `leaseWaitTime` after `claimableFrom`.
///
/// Long grants use `longLeaseDuration` and `longLeaseWaitTime` instead. They cover the replacement of the borrower's or
/// the leader's process. The host requests them only for loans that the next leader is certain to know about.
extension Raft {
    /// Replaces the set of resources that this leader lends. Omitted resources are recalled, and may be used elsewhere
    /// once they have disappeared from `PeerStatus.claims`. Has no effect on a follower.
    ///
    /// - Parameter long: The nodes that get long grants.
    package mutating func lend(_ resources: [NodeID: [LendableResource]], long: Set<NodeID> = [], at now: Instant) {
        advanceClock(to: now)
        guard let peers = leadership?.peers else { return }
        for (position, peer) in peers.enumerated() {
            let assigned = Array((resources[peer.id] ?? []).prefix(limits.maxResourcesPerNode))
            if leadership?.peers[position].loans.assign(assigned, isLong: long.contains(peer.id)) == true {
                leadership?.needsHeartbeat = true
            }
        }
    }

    /// Replaces the borrowing preferences that this node reports to the leader. A change is sent immediately.
    ///
    /// - Parameter request: Nil if the host does not take part in lending. A node that took part before then reports
    ///   that it wants nothing, because the leader acts on the last report that it received.
    package mutating func borrow(_ request: BorrowerRequest?, at now: Instant) {
        advanceClock(to: now)
        guard let request = request ?? self.borrowerRequest.map({ _ in BorrowerRequest() }),
            request != self.borrowerRequest
        else { return }
        self.borrowerRequest = request
        if leadership == nil, let leader, following.lastHeartbeat > .never { sendHeartbeatReply(to: leader) }
    }

    /// Reports that the process of `node` that `boot` identifies is dead, which ends all of its loans.
    package mutating func borrowerGone(_ node: NodeID, boot: UInt64, at now: Instant) {
        advanceClock(to: now)
        guard let position = leadership?.index(of: node) else { return }
        leadership?.peers[position].loans.processEnded(boot: boot)
    }

    /// Whether a heartbeat round, a message or a write of the commit index is waiting for the next `ready()`.
    package var hasPendingOutput: Bool {
        leadership?.needsHeartbeat == true || !output.messages.isEmpty || unrecordedCommit != nil
    }

    var report: BorrowerReport? {
        guard borrowerRequest != nil || borrowed != nil else { return nil }
        let request = self.borrowerRequest ?? BorrowerRequest()
        let settledGrant = request.settledGrant.flatMap { $0.term == term ? $0.round : nil } ?? 0
        return BorrowerReport(
            stamp: BorrowerTimestamp(boot: boot, sentAt: now), acceptsLoans: request.acceptsLoans,
            returned: request.returned, settledGrant: settledGrant, wantsLongGrant: request.wantsLongGrant)
    }

    /// Accepts a grant only if it echoes a report of this process, because only then is its timestamp known to be from
    /// the local clock.
    mutating func handleGrant(_ grant: LoanGrant?, round: UInt64) {
        guard let grant, grant.echo.boot == boot, grant.echo.sentAt <= now else { return }
        borrowed = BorrowedResources(
            grant: GrantID(term: term, round: round), resources: grant.resources,
            validUntil: grant.echo.sentAt + (grant.isLong ? timing.longLeaseDuration : timing.leaseDuration))
    }

    mutating func grant(to position: Int, round: UInt64) -> LoanGrant? {
        guard lease?.isHeld(at: now) == true else { return nil }
        let now = self.now
        leadership?.peers[position].loans.expire(at: now)
        let timing = self.timing
        return leadership?.peers[position].loans
            .grant(round: round, lasting: timing.leaseWaitTime, orLong: timing.longLeaseWaitTime)
    }

    mutating func expireLoans() {
        let now = self.now
        for position in leadership?.peers.indices ?? 0..<0 { leadership?.peers[position].loans.expire(at: now) }
        if let borrowed, borrowed.validUntil <= now { self.borrowed = nil }
    }
}
