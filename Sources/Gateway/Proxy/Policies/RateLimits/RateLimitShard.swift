import Posix

/// How much of the cluster's rate limits this node may admit without consulting another node.
package enum RateLimitQuotaMode: Sendable {
    /// This node, normally the leader, owns the cluster's rate limit buckets and may use each limit in full.
    case owner
    /// No node owns the rate limit buckets, for example because there is no leader, so each of the given number of
    /// nodes may use an equal share of each limit.
    case equalShare(of: UInt32)
    /// This node admits only requests for which the leader lends it rate limit quota. If the leader does not respond,
    /// it enforces each limit divided by the given number of nodes.
    case borrower(fallbackShareOf: UInt32)
}

/// One shard of a node's rate limit state: the buckets of a subset of the keys, and the quota that was borrowed for
/// them.
package struct RateLimitShard: ~Copyable, Sendable {
    /// Rate limit quota for one key that the leader has lent to this node, or the leader's refusal if the key has none
    /// left.
    struct QuotaLease: Sendable {
        var settings: GCRAParameters
        var remaining: UInt32
        var used: UInt32 = 0
        var expiresAt: Instant
        /// Until this time, requests that exceed the borrowed rate limit quota are refused without asking the leader
        /// for more.
        var refusedUntil: Instant
        /// Whether the leader that lent this rate limit quota has reported it as used to all nodes, so that the next
        /// leader counts it too.
        var isReported = false

        /// Whether this lease of rate limit quota can be removed. It may also record a refusal that lasts a day, but
        /// the table of leases is unbounded, so a refusal is kept for only a second after the lease ends.
        func isExpired(at now: Instant) -> Bool {
            expiresAt <= now && min(refusedUntil, expiresAt + .seconds(1)) <= now
        }

        /// Returns the message that gives the unused part of this borrowed rate limit quota back to the leader.
        func returnRequest(_ key: UInt64) -> RateLimitQuotaRequest {
            RateLimitQuotaRequest(
                key: key, settings: settings, waitingRequests: 0, expectedDemand: 0,
                returned: min(remaining, settings.burst))
        }
    }

    private static let maxRefundedCounts: Int = 512

    private var table: RateLimitTable
    private var mode = RateLimitQuotaMode.equalShare(of: 1)
    /// The rate limit keys with usage that has not been reported to the other nodes. It stays empty while each node
    /// enforces an equal share, because that usage is reported only when the mode ends.
    private var unreportedKeys: [UInt64] = []
    private var leases: [UInt64: QuotaLease] = [:]
    /// The highest counts that this node reported before borrowers returned a part of them. Other nodes' snapshots may
    /// still hold these counts, and must not undo the refunds.
    private var refundedCounts: [UInt64: Instant] = [:]
    /// The quotas to which other nodes have added usage. This node reports their totals once it is the owner.
    private var mergedKeys: Set<UInt64> = []

    /// The latest time that a caller has stated.
    private(set) var clock = Instant.zero

    package init(seed: UInt64, maxCapacity: Int) { table = RateLimitTable(seed: seed, maxCapacity: maxCapacity) }

    package var count: Int { table.count }
    var bytes: Int { table.bytes }
    var hasLeases: Bool { !leases.isEmpty }

    /// The factor by which a locally admitted request is charged to its rate limit bucket: 1 if this node owns the
    /// buckets, and otherwise the number of nodes, on the assumption that each admits as many.
    private var weight: UInt64 {
        switch mode {
        case .owner: 1
        case .equalShare(let count), .borrower(let count): UInt64(count)
        }
    }

    /// Workers read the time once for each turn. To one that has been delayed since, the others' later charges would
    /// look like a burst, so time never goes back within a shard.
    private mutating func advanceClock(to now: Instant) -> Instant {
        clock = max(clock, now)
        return clock
    }

    /// Decides whether the rate limit admits one request for `key`, and charges it if so.
    ///
    /// - Parameter needsSync: Set to true if this is the key's first usage since the last report to the other nodes.
    package mutating func acquire(
        _ key: UInt64, _ settings: GCRAParameters, at now: Instant, needsSync: inout Bool
    ) -> RateLimitDecision {
        if case .borrower = mode { return acquireFromLease(key, at: now) }
        return acquireLocally(key, settings, at: now, needsSync: &needsSync)
    }

    /// Decides from this node's own rate limit bucket whether to admit one request (GCRA), without borrowing quota from
    /// the leader.
    mutating func acquireLocally(
        _ key: UInt64, _ settings: GCRAParameters, at now: Instant, needsSync: inout Bool
    ) -> RateLimitDecision {
        let now = advanceClock(to: now)
        // Admit the request if the rate limit table has no free slot for its key: an untracked key has no recorded
        // usage.
        guard let entry = table.findOrInsert(key, at: now) else { return .admitted }
        let start = settings.start(from: entry.pointee.fullAt, at: now)
        let wait = settings.wait(forRequests: weight, until: start, at: now)
        // A full rate limit bucket always admits one request, even if this node's share of the burst is less than one
        // request.
        guard wait == .zero || settings.usage(until: start, at: now) == .zero else { return .refused(wait) }
        needsSync = charge(entry, settings.interval, from: start)
        return .admitted
    }

    private mutating func charge(
        _ entry: UnsafeMutablePointer<RateLimitTable.Entry>, _ time: Nanoseconds, from start: Instant
    ) -> Bool {
        entry.pointee.fullAt = start + time * weight
        let isFirst = entry.pointee.unreported == .zero
        entry.pointee.unreported = entry.pointee.unreported + time
        if case .equalShare = mode { return isFirst }
        if isFirst { unreportedKeys.append(entry.pointee.key) }
        return isFirst
    }

    private mutating func acquireFromLease(_ key: UInt64, at now: Instant) -> RateLimitDecision {
        let now = advanceClock(to: now)
        guard let index = leases.index(forKey: key) else { return .unknown }
        let lease = leases.values[index]
        if lease.remaining > 0, now < lease.expiresAt {
            leases.values[index].remaining -= 1
            leases.values[index].used += 1
            return .admitted
        }
        return now < lease.refusedUntil ? .refused(lease.refusedUntil - now) : .unknown
    }

    /// Returns when the bucket of `key` is full again. A node that borrows quota knows this from the leader's last
    /// report.
    func fullAt(_ key: UInt64) -> Instant { table.find(key)?.pointee.fullAt ?? .zero }

    /// Returns the requests that are charged to a quota.
    func usedRequests(_ key: UInt64, _ settings: GCRAParameters, at now: Instant) -> UInt64 {
        guard var entry = table.find(key)?.pointee else { return 0 }
        _ = entry.markReported(weight, at: now)
        return settings.count(until: entry.fullAt, at: now).requests
    }

    /// Returns the state that resets a quota on each node that adopts it.
    ///
    /// - Parameter mark: The lowest `QuotaCount.resetMark` to use. It should exceed those of resets that this node missed.
    func resetState(_ key: UInt64, _ settings: GCRAParameters, mark: UInt64, at now: Instant) -> RateLimitKeyState {
        var count = settings.count(until: fullAt(key), at: now)
        (count.requests, count.resetMark) = (0, max(mark, count.resetMark + 1))
        return RateLimitKeyState(key: key, timeToFull: count.fullAt.timeToFull(at: now))
    }

    /// Gives back rate limit quota that was charged but not used, for example because another limit refused the
    /// request.
    package mutating func refund(_ key: UInt64, _ settings: GCRAParameters, count: UInt32 = 1) {
        if case .borrower = mode {
            leases[key]?.remaining += count
        } else if let entry = table.find(key) {
            let time = settings.interval * UInt64(count)
            let unreported = min(entry.pointee.unreported, time)
            entry.pointee.fullAt = entry.pointee.fullAt.refunding(unreported * weight + (time - unreported))
            entry.pointee.unreported = entry.pointee.unreported - unreported
            if time > unreported { reportCorrection(of: entry.pointee) }
        }
    }

    /// A quota does not refill, so without this report the other nodes would keep a wrong count until the next charge.
    private mutating func reportCorrection(of entry: RateLimitTable.Entry) {
        if case .owner = mode, QuotaCount(entry.fullAt) != nil { unreportedKeys.append(entry.key) }
    }

    // Counts a request against the concurrency limit of `key`, and returns false if `limit` is reached. Unlike rates,
    // requests in flight are counted on each node separately.

    package mutating func acquireConcurrent(_ key: UInt64, limit: UInt32, at now: Instant) -> Bool {
        guard let entry = table.findOrInsert(key, at: now) else { return true }
        if entry.pointee.inFlight >= limit { return false }
        entry.pointee.inFlight += 1
        return true
    }

    package mutating func releaseConcurrent(_ key: UInt64) {
        guard let entry = table.find(key), entry.pointee.inFlight > 0 else { return }
        entry.pointee.inFlight -= 1
    }

    /// Changes how this shard enforces rate limits, and ends all leases of borrowed quota.
    ///
    /// - Parameters:
    ///   - usages: Receives the unreported usage, which must be sent to the other nodes.
    ///   - returned: Receives the unused borrowed quota, which must be returned to the next leader.
    package mutating func switchMode(
        to mode: RateLimitQuotaMode, at now: Instant, into usages: inout [RateLimitUsage],
        _ returned: inout [RateLimitQuotaRequest]
    ) {
        drainUsage(at: now, into: &usages)
        // Return only borrowed quota that the lending leader has reported as used. If it died before reporting, no
        // other node has charged that quota, so there is nothing to refund.
        for (key, lease) in leases where lease.remaining > 0 && lease.isReported {
            returned.append(lease.returnRequest(key))
        }
        leases = [:]
        self.mode = mode
    }

    /// Appends the rate limit usage that this node has admitted locally since the last call to `usages`, and marks it
    /// as reported to the other nodes.
    mutating func drainUsage(at now: Instant, into usages: inout [RateLimitUsage]) {
        let weight = weight
        if case .owner = mode {
            unreportedKeys += mergedKeys
            mergedKeys = []
        }
        if case .equalShare = mode {
            table.forEach { entry in
                if entry.pointee.unreported > .zero { usages.append(entry.pointee.markReported(weight, at: now)) }
            }
        } else {
            for key in unreportedKeys {
                if let entry = table.find(key) { usages.append(entry.pointee.markReported(weight, at: now)) }
            }
        }
        unreportedKeys.removeAll(keepingCapacity: unreportedKeys.count <= 1024)
    }

    /// Appends the state of every rate limit bucket that is not full to `states`.
    ///
    /// - Parameter withUnreported: False for other nodes, because they add that usage when it is reported.
    func snapshot(withUnreported: Bool, at now: Instant, into states: inout [RateLimitKeyState]) {
        let weight = weight
        table.forEach { entry in
            var copy = entry.pointee
            let unreported = copy.markReported(weight, at: now).used
            let timeToFull = copy.fullAt.refunding(withUnreported ? .zero : unreported).timeToFull(at: now)
            if timeToFull > .zero { states.append(RateLimitKeyState(key: copy.key, timeToFull: timeToFull)) }
        }
    }

    /// Merges a rate limit bucket from another node's snapshot into the local one, keeping the higher usage.
    mutating func adopt(_ state: RateLimitKeyState, at now: Instant) {
        guard let entry = findEntry(for: state.key, state.timeToFull, at: now) else { return }
        let reported = Instant(timeToFull: state.timeToFull, at: now)
        let merged = reported + entry.pointee.unreported * weight
        guard merged > entry.pointee.fullAt else { return }
        if reported > refundedCounts[state.key, default: .zero] { entry.pointee.fullAt = merged }
        reportCorrection(of: entry.pointee)
    }

    /// Charges the rate limit usage that another node has reported to the local bucket.
    ///
    /// - Parameters:
    ///   - isFromLender: Whether this node has borrowed quota from the sender.
    ///   - isFromOwner: Whether the sender currently owns the buckets, so that its state replaces the local one. A
    ///     former owner's usage is added instead, because other nodes may know more.
    mutating func add(_ usage: RateLimitUsage, isFromLender: Bool, isFromOwner: Bool, at now: Instant) {
        let now = advanceClock(to: now)
        if isFromLender { leases[usage.key]?.isReported = true }
        guard let entry = findEntry(for: usage.key, usage.timeToFull, at: now) else { return }
        let reportedFullAt = Instant(timeToFull: usage.timeToFull, at: now) + entry.pointee.unreported * weight
        let sum = max(entry.pointee.fullAt, now) + usage.used
        if isFromOwner {
            entry.pointee.fullAt = reportedFullAt
            mergedKeys = []
        } else if QuotaCount(sum) != nil {
            // The sender's total may include refunded quota, or a third node's usage whose report is still on its way.
            entry.pointee.fullAt = sum
            if usage.used > .zero, mergedKeys.count < table.count { mergedKeys.insert(usage.key) }
        } else {
            entry.pointee.fullAt = max(sum, reportedFullAt)
        }
    }

    /// Returns the entry into which another node's report is merged. A count starts at zero if its key or its reset is
    /// new to this node. Returns nil for a report from before the latest reset.
    private mutating func findEntry(
        for key: UInt64, _ timeToFull: Nanoseconds, at now: Instant
    ) -> UnsafeMutablePointer<RateLimitTable.Entry>? {
        guard let entry = timeToFull == .zero ? table.find(key) : table.findOrInsert(key, at: now) else { return nil }
        let knownMark = QuotaCount(entry.pointee.fullAt)?.resetMark ?? 0
        guard var reported = QuotaCount(Instant(timeToFull: timeToFull, at: now)) else {
            return knownMark == 0 ? entry : nil
        }
        if reported.resetMark > knownMark || entry.pointee.fullAt <= now {
            reported.requests = 0
            (entry.pointee.fullAt, entry.pointee.unreported) = (reported.fullAt, .zero)
            leases[key]?.refusedUntil = .zero
            refundedCounts[key] = nil
        }
        return reported.resetMark < knownMark ? nil : entry
    }

    /// Lends rate limit quota to another node: charges the key's bucket, and returns how much was lent.
    mutating func lend(_ request: RateLimitQuotaRequest, at now: Instant, _ time: WallTime) -> RateLimitQuotaResponse {
        var settings = request.settings
        if request.resetsIn > .zero {
            (settings.resetsAt, settings.endDay) = (
                now + request.resetsIn, QuotaPeriod.day(nearest: time + request.resetsIn)
            )
        }
        let now = advanceClock(to: now)
        if request.returned > 0 { takeBack(request) }
        guard request.waitingRequests > 0, let entry = table.findOrInsert(request.key, at: now) else {
            return RateLimitQuotaResponse(key: request.key, lent: request.waitingRequests, retryAfter: .zero)
        }
        var start = settings.start(from: entry.pointee.fullAt, at: now)
        var lent = min(settings.remainingRequests(until: start, at: now), request.waitingRequests)
        // Rate limit quota that is lent for future requests is charged as of the end of the lease, or a full burst
        // could come on top of it. It is capped at an eighth of what the bucket holds, because other nodes cannot use
        // it while it is lent.
        let leaseEnd = max(start, now + RateLimitCoordinator.leaseDuration)
        let anticipated = min(request.expectedDemand, settings.remainingRequests(until: leaseEnd, at: now) / 8)
        if anticipated > request.waitingRequests { (lent, start) = (anticipated, leaseEnd) }
        if lent > 0 { _ = charge(entry, settings.interval * UInt64(lent), from: start) }
        let wait = lent < request.waitingRequests ? settings.wait(until: entry.pointee.fullAt, at: now) : .zero
        return RateLimitQuotaResponse(key: request.key, lent: lent, retryAfter: wait)
    }

    private mutating func takeBack(_ request: RateLimitQuotaRequest) {
        if let entry = table.find(request.key)?.pointee, QuotaCount(entry.fullAt) != nil {
            if refundedCounts.count >= Self.maxRefundedCounts { refundedCounts.removeAll() }
            let reported = entry.fullAt.refunding(entry.unreported)
            refundedCounts[request.key] = max(reported, refundedCounts[request.key, default: .zero])
        }
        refund(request.key, request.settings, count: request.returned)
    }

    mutating func storeLease(_ lease: QuotaLease, of key: UInt64) { leases[key] = lease }

    /// Removes and returns the lease of rate limit quota that was borrowed for `key`, so that no more of it is used.
    mutating func endLease(of key: UInt64) -> QuotaLease? { leases.removeValue(forKey: key) }

    /// Removes all expired leases of borrowed rate limit quota, and calls `ended` with each key and lease.
    mutating func endLeases(at now: Instant, _ ended: (UInt64, QuotaLease) -> Void) {
        for (key, lease) in leases.filter({ $0.value.isExpired(at: now) }) {
            ended(key, lease)
            leases[key] = nil
        }
    }

    package mutating func trim(at now: Instant) { table.trim(at: now) }

    mutating func evictExpiredQuotas(at time: WallTime) {
        table.evict { QuotaCount($0.fullAt)?.hasExpired(at: time) == true }
    }
}

extension RateLimitTable.Entry {
    /// Returns the rate limit key's unreported usage and marks it as reported. That usage was charged `weight` times to
    /// allow for other nodes, and now counts only once, because they will count it too.
    fileprivate mutating func markReported(_ weight: UInt64, at now: Instant) -> RateLimitUsage {
        // Report only the usage that the rate limit bucket has not refilled yet.
        let used = min(unreported, (fullAt - now) / weight)
        fullAt = fullAt.refunding(used * (weight - 1))
        unreported = .zero
        return RateLimitUsage(key: key, timeToFull: fullAt.timeToFull(at: now), used: used)
    }
}
