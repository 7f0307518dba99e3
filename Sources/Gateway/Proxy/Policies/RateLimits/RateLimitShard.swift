import Posix

/// How much of the cluster's rate limits this node may admit without consulting another node.
package enum RateLimitMode: Sendable {
    /// This node owns the buckets and may use each limit in full.
    case owner
    /// The buckets have no owner, so each of the given number of nodes may use an equal share of each limit.
    case equalShare(of: UInt32)
    /// This node admits only what the owner lends it. If the owner does not respond, it falls back to an equal share.
    case borrower(fallbackShareOf: UInt32)
}

/// One shard of a node's rate limit state: the buckets of a subset of the keys, and the quota that was borrowed for
/// them.
package struct RateLimitShard: ~Copyable, Sendable {
    /// Quota for one key that the owner has lent to this node, or the owner's refusal if the key has none left.
    struct QuotaLease: Sendable {
        var settings: GCRAParameters
        var remaining: UInt32
        var used: UInt32 = 0
        var expiresAt: Instant
        /// Until this time, requests beyond the lease are refused without consulting the owner.
        var refusedUntil: Instant
        /// Whether the owner has reported this quota to all nodes, so that the next owner counts it too.
        var isReported = false

        /// Whether the lease can be removed. A refusal can last a day and the lease table is unbounded, so a refusal is
        /// kept for only a second after the lease ends.
        func isExpired(at now: Instant) -> Bool {
            expiresAt <= now && min(refusedUntil, expiresAt + .seconds(1)) <= now
        }

        /// Returns the message that gives the lease's unused quota back to the owner.
        func returnRequest(_ key: UInt64) -> QuotaRequest {
            QuotaRequest(
                key: key, settings: settings, waitingRequests: 0, expectedDemand: 0,
                returned: min(remaining, settings.burst))
        }
    }

    private var table: RateLimitTable
    private var mode = RateLimitMode.equalShare(of: 1)
    /// The keys with usage that has not been reported to the peers. It stays empty in equal-share mode, whose usage is
    /// reported only when the mode ends.
    private var unreportedKeys: [UInt64] = []
    private var leases: [UInt64: QuotaLease] = [:]

    package init(seed: UInt64, maxCapacity: Int) { table = RateLimitTable(seed: seed, maxCapacity: maxCapacity) }

    package var count: Int { table.count }
    var bytes: Int { table.bytes }
    var hasLeases: Bool { !leases.isEmpty }

    /// The factor by which a locally admitted request is charged, on the assumption that every other node admits as
    /// many.
    private var weight: UInt64 {
        switch mode {
        case .owner: 1
        case .equalShare(let count), .borrower(let count): UInt64(count)
        }
    }

    /// Decides whether to admit one request for `key`, and charges it if so.
    ///
    /// - Parameter needsSync: Set to true if this is the key's first unreported usage since `drainUsage`.
    package mutating func acquire(
        _ key: UInt64, _ settings: GCRAParameters, at now: Instant, needsSync: inout Bool
    ) -> RateLimitDecision {
        if case .borrower = mode { return acquireFromLease(key, at: now) }
        return acquireLocally(key, settings, at: now, needsSync: &needsSync)
    }

    /// Decides from the local bucket whether to admit one request (GCRA), without consulting the owner.
    mutating func acquireLocally(
        _ key: UInt64, _ settings: GCRAParameters, at now: Instant, needsSync: inout Bool
    ) -> RateLimitDecision {
        // Fail open if the table has no free slot: an untracked key has no recorded usage.
        guard let entry = table.findOrInsert(key, at: now) else { return .admitted }
        let start = max(entry.pointee.fullAt, now)
        let wait = (start + settings.interval * weight) - (now + settings.refillTime)
        // A full bucket always admits one request, even if this node's share is less than one.
        guard wait == .zero || start == now else { return .refused(wait) }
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
        guard let index = leases.index(forKey: key) else { return .unknown }
        let lease = leases.values[index]
        if lease.remaining > 0, now < lease.expiresAt {
            leases.values[index].remaining -= 1
            leases.values[index].used += 1
            return .admitted
        }
        return now < lease.refusedUntil ? .refused(lease.refusedUntil - now) : .unknown
    }

    /// Returns quota that was charged but not used, for example because another limit refused the request.
    package mutating func refund(_ key: UInt64, _ settings: GCRAParameters, count: UInt32 = 1) {
        if case .borrower = mode {
            leases[key]?.remaining += count
        } else if let entry = table.find(key) {
            let time = settings.interval * UInt64(count)
            let unreported = min(entry.pointee.unreported, time)
            entry.pointee.fullAt = entry.pointee.fullAt - (unreported * weight + (time - unreported))
            entry.pointee.unreported = entry.pointee.unreported - unreported
        }
    }

    // Concurrency limits count the requests in flight on each node separately.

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

    /// Switches to another mode and ends all leases.
    ///
    /// - Parameters:
    ///   - usages: Receives the unreported usage, which must be sent to the peers.
    ///   - returned: Receives the unused borrowed quota, which must be returned to the next owner.
    package mutating func switchMode(
        to mode: RateLimitMode, at now: Instant, into usages: inout [RateLimitUsage], _ returned: inout [QuotaRequest]
    ) {
        drainUsage(at: now, into: &usages)
        // Return only quota that the owner has reported. If it died before reporting, no other node has charged that
        // quota.
        for (key, lease) in leases where lease.remaining > 0 && lease.isReported {
            returned.append(lease.returnRequest(key))
        }
        leases = [:]
        self.mode = mode
    }

    /// Appends the usage that this node has admitted locally since the last call, and marks it as reported.
    mutating func drainUsage(at now: Instant, into usages: inout [RateLimitUsage]) {
        let weight = weight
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

    /// Appends the state of every key whose bucket is not full.
    func snapshot(at now: Instant, into states: inout [RateLimitKeyState]) {
        let weight = weight
        table.forEach { entry in
            var copy = entry.pointee
            let timeToFull = copy.markReported(weight, at: now).timeToFull
            if timeToFull > .zero { states.append(RateLimitKeyState(key: copy.key, timeToFull: timeToFull)) }
        }
    }

    /// Merges a key's state from a peer's snapshot, keeping the higher usage.
    mutating func adopt(_ state: RateLimitKeyState, at now: Instant) {
        guard let entry = findEntry(for: state.key, state.timeToFull, at: now) else { return }
        entry.pointee.fullAt = max(entry.pointee.fullAt, now + state.timeToFull + entry.pointee.unreported * weight)
    }

    /// Charges usage that a peer has admitted on its own authority.
    ///
    /// - Parameters:
    ///   - isFromLender: Whether this node has borrowed quota from the sender.
    ///   - isFromOwner: Whether the sender is the current owner, whose state is authoritative. A former owner's usage
    ///     is added instead, because other nodes may know more.
    mutating func add(_ usage: RateLimitUsage, isFromLender: Bool, isFromOwner: Bool, at now: Instant) {
        if isFromLender { leases[usage.key]?.isReported = true }
        guard let entry = findEntry(for: usage.key, usage.timeToFull, at: now) else { return }
        let reportedFullAt = now + usage.timeToFull + entry.pointee.unreported * weight
        entry.pointee.fullAt =
            isFromOwner ? reportedFullAt : max(max(entry.pointee.fullAt, now) + usage.used, reportedFullAt)
    }

    private mutating func findEntry(
        for key: UInt64, _ timeToFull: Nanoseconds, at now: Instant
    ) -> UnsafeMutablePointer<RateLimitTable.Entry>? {
        timeToFull == .zero ? table.find(key) : table.findOrInsert(key, at: now)
    }

    /// Charges a key's bucket for quota that another node requests, and returns how much was lent.
    mutating func lend(_ request: QuotaRequest, at now: Instant) -> QuotaResponse {
        let settings = request.settings
        if request.returned > 0 { refund(request.key, settings, count: request.returned) }
        guard request.waitingRequests > 0, let entry = table.findOrInsert(request.key, at: now) else {
            return QuotaResponse(key: request.key, lent: request.waitingRequests, retryAfter: .zero)
        }
        var start = max(entry.pointee.fullAt, now)
        var lent = min(settings.remainingRequests(until: start, at: now), request.waitingRequests)
        // Quota for future requests is charged as of the lease's end, or a full burst could come on top of it. It is
        // capped at an eighth of what remains, because other nodes cannot use it while it is lent.
        let leaseEnd = max(start, now + RateLimitCoordinator.leaseDuration)
        let anticipated = min(request.expectedDemand, settings.remainingRequests(until: leaseEnd, at: now) / 8)
        if anticipated > request.waitingRequests { (lent, start) = (anticipated, leaseEnd) }
        if lent > 0 { _ = charge(entry, settings.interval * UInt64(lent), from: start) }
        let wait =
            lent < request.waitingRequests
            ? (entry.pointee.fullAt + settings.interval) - (now + settings.refillTime) : .zero
        return QuotaResponse(key: request.key, lent: lent, retryAfter: wait)
    }

    mutating func storeLease(_ lease: QuotaLease, of key: UInt64) { leases[key] = lease }

    /// Removes and returns a key's lease, so that no more of its quota is used.
    mutating func endLease(of key: UInt64) -> QuotaLease? { leases.removeValue(forKey: key) }

    /// Removes all expired leases and calls `ended` with each.
    mutating func endLeases(at now: Instant, _ ended: (UInt64, QuotaLease) -> Void) {
        for (key, lease) in leases.filter({ $0.value.isExpired(at: now) }) {
            ended(key, lease)
            leases[key] = nil
        }
    }

    package mutating func trim(at now: Instant) { table.trim(at: now) }
}

extension RateLimitTable.Entry {
    /// Returns the key's unreported usage and removes its extra weighting, because the peers will now count that usage
    /// too.
    fileprivate mutating func markReported(_ weight: UInt64, at now: Instant) -> RateLimitUsage {
        // Usage that has already been refilled does not need to be reported.
        let used = min(unreported, (fullAt - now) / weight)
        fullAt = fullAt - used * (weight - 1)
        unreported = .zero
        return RateLimitUsage(key: key, timeToFull: fullAt - now, used: used)
    }
}
