import Posix

/// How much of the cluster's rate limits this node may admit without consulting another node.
package enum RateLimitMode: Sendable {
    /// This node owns the buckets and may use each limit in full.
    case all
    /// The buckets have no owner, so each of the given number of nodes may use an equal share of each limit.
    case part(of: UInt32)
    /// This node admits only what the owner lends it. If the owner does not respond, it falls back to an equal share.
    case lent(elsePartOf: UInt32)
}

/// One shard of a node's rate limit state: the buckets of a subset of the keys, and the quota that was borrowed for
/// them.
package struct RateLimitShard: ~Copyable, Sendable {
    /// Quota for one key that the owner has lent to this node, or the owner's refusal if the key has none left.
    struct QuotaLease: Sendable {
        var settings: GCRAParameters
        var rest: UInt32
        var used: UInt32 = 0
        var end: Instant
        /// Until this time, requests beyond the lease are refused without consulting the owner.
        var refusedUntil: Instant
        /// Whether the owner has reported this quota to all nodes, so that the next owner counts it too.
        var isKnown = false

        /// Whether the lease can be removed. A refusal can last a day and the lease table is unbounded, so a refusal is
        /// kept for only a second after the lease ends.
        func isOver(at now: Instant) -> Bool { end <= now && min(refusedUntil, end + .seconds(1)) <= now }

        /// Returns the message that gives the lease's unused quota back to the owner.
        func returned(_ key: UInt64) -> QuotaRequest {
            QuotaRequest(key: key, settings: settings, waiting: 0, wanted: 0, returned: min(rest, settings.burst))
        }
    }

    private var table: RateLimitTable
    private var mode = RateLimitMode.part(of: 1)
    /// The keys with usage that has not been reported to the peers. It stays empty in equal-share mode, whose usage is
    /// reported only when the mode ends.
    private var changed: [UInt64] = []
    private var leases: [UInt64: QuotaLease] = [:]

    package init(seed: UInt64, mostPlaces: Int) { table = RateLimitTable(seed: seed, mostPlaces: mostPlaces) }

    package var count: Int { table.count }
    var bytes: Int { table.bytes }
    var hasLeases: Bool { !leases.isEmpty }

    /// The factor by which a locally admitted request is charged, on the assumption that every other node admits as
    /// many.
    private var weight: UInt64 {
        switch mode {
        case .all: 1
        case .part(let count), .lent(let count): UInt64(count)
        }
    }

    /// Decides whether to admit one request for `key`, and charges it if so.
    ///
    /// - Parameter needsSync: Set to true if this is the key's first unreported usage since `drainUsage`.
    package mutating func take(
        _ key: UInt64, _ settings: GCRAParameters, at now: Instant, isNews: inout Bool
    ) -> RateLimitDecision {
        if case .lent = mode { return takeLent(key, at: now) }
        return takeUnasked(key, settings, at: now, isNews: &isNews)
    }

    /// Decides from the local bucket whether to admit one request (GCRA), without consulting the owner.
    mutating func takeUnasked(
        _ key: UInt64, _ settings: GCRAParameters, at now: Instant, isNews: inout Bool
    ) -> RateLimitDecision {
        // Fail open if the table has no free slot: an untracked key has no recorded usage.
        guard let entry = table.findOrMake(key, at: now) else { return .admitted }
        let begin = max(entry.pointee.fullAt, now)
        let wait = (begin + settings.interval * weight) - (now + settings.span)
        // A full bucket always admits one request, even if this node's share is less than one.
        guard wait == .zero || begin == now else { return .refused(wait) }
        isNews = charge(entry, settings.interval, from: begin)
        return .admitted
    }

    private mutating func charge(
        _ entry: UnsafeMutablePointer<RateLimitTable.Entry>, _ time: Nanoseconds, from begin: Instant
    ) -> Bool {
        entry.pointee.fullAt = begin + time * weight
        let isFirst = entry.pointee.untold == .zero
        entry.pointee.untold = entry.pointee.untold + time
        if case .part = mode { return isFirst }
        if isFirst { changed.append(entry.pointee.key) }
        return isFirst
    }

    private mutating func takeLent(_ key: UInt64, at now: Instant) -> RateLimitDecision {
        guard let place = leases.index(forKey: key) else { return .unknown }
        let lease = leases.values[place]
        if lease.rest > 0, now < lease.end {
            leases.values[place].rest -= 1
            leases.values[place].used += 1
            return .admitted
        }
        return now < lease.refusedUntil ? .refused(lease.refusedUntil - now) : .unknown
    }

    /// Returns quota that was charged but not used, for example because another limit refused the request.
    package mutating func giveBack(_ key: UInt64, _ settings: GCRAParameters, count: UInt32 = 1) {
        if case .lent = mode {
            leases[key]?.rest += count
        } else if let entry = table.find(key) {
            let time = settings.interval * UInt64(count)
            let untold = min(entry.pointee.untold, time)
            entry.pointee.fullAt = entry.pointee.fullAt - (untold * weight + (time - untold))
            entry.pointee.untold = entry.pointee.untold - untold
        }
    }

    // Concurrency limits count the requests in flight on each node separately.

    package mutating func enter(_ key: UInt64, limit: UInt32, at now: Instant) -> Bool {
        guard let entry = table.findOrMake(key, at: now) else { return true }
        if entry.pointee.underWay >= limit { return false }
        entry.pointee.underWay += 1
        return true
    }

    package mutating func leave(_ key: UInt64) {
        guard let entry = table.find(key), entry.pointee.underWay > 0 else { return }
        entry.pointee.underWay -= 1
    }


    /// Switches to another mode and ends all leases.
    ///
    /// - Parameters:
    ///   - usages: Receives the unreported usage, which must be sent to the peers.
    ///   - returned: Receives the unused borrowed quota, which must be returned to the next owner.
    package mutating func change(
        to mode: RateLimitMode, at now: Instant, into uses: inout [RateLimitUsage], _ returned: inout [QuotaRequest]
    ) {
        takeUses(at: now, into: &uses)
        // Return only quota that the owner has reported. If it died before reporting, no other node has charged that
        // quota.
        for (key, lease) in leases where lease.rest > 0 && lease.isKnown { returned.append(lease.returned(key)) }
        leases = [:]
        self.mode = mode
    }

    /// Appends the usage that this node has admitted locally since the last call, and marks it as reported.
    mutating func takeUses(at now: Instant, into uses: inout [RateLimitUsage]) {
        let weight = weight
        if case .part = mode {
            table.forEach { entry in
                if entry.pointee.untold > .zero { uses.append(entry.pointee.tell(weight, at: now)) }
            }
        } else {
            for key in changed {
                if let entry = table.find(key) { uses.append(entry.pointee.tell(weight, at: now)) }
            }
        }
        changed.removeAll(keepingCapacity: changed.count <= 1024)
    }

    /// Appends the state of every key whose bucket is not full.
    func all(at now: Instant, into changes: inout [RateLimitKeyState]) {
        let weight = weight
        table.forEach { entry in
            var known = entry.pointee
            let rest = known.tell(weight, at: now).rest
            if rest > .zero { changes.append(RateLimitKeyState(key: known.key, rest: rest)) }
        }
    }

    /// Merges a key's state from a peer's snapshot, keeping the higher usage.
    mutating func adopt(_ change: RateLimitKeyState, at now: Instant) {
        guard let entry = place(for: change.key, change.rest, at: now) else { return }
        entry.pointee.fullAt = max(entry.pointee.fullAt, now + change.rest + entry.pointee.untold * weight)
    }

    /// Charges usage that a peer has admitted on its own authority.
    ///
    /// - Parameters:
    ///   - isFromLender: Whether this node has borrowed quota from the sender.
    ///   - isFromOwner: Whether the sender is the current owner, whose state is authoritative. A former owner's usage
    ///     is added instead, because other nodes may know more.
    mutating func add(_ use: RateLimitUsage, isLenders: Bool, isOwners: Bool, at now: Instant) {
        if isLenders { leases[use.key]?.isKnown = true }
        guard let entry = place(for: use.key, use.rest, at: now) else { return }
        let told = now + use.rest + entry.pointee.untold * weight
        entry.pointee.fullAt = isOwners ? told : max(max(entry.pointee.fullAt, now) + use.used, told)
    }

    private mutating func place(
        for key: UInt64, _ rest: Nanoseconds, at now: Instant
    ) -> UnsafeMutablePointer<RateLimitTable.Entry>? {
        rest == .zero ? table.find(key) : table.findOrMake(key, at: now)
    }


    /// Charges a key's bucket for quota that another node requests, and returns how much was lent.
    mutating func lend(_ question: QuotaRequest, at now: Instant) -> QuotaResponse {
        let settings = question.settings
        if question.returned > 0 { giveBack(question.key, settings, count: question.returned) }
        guard question.waiting > 0, let entry = table.findOrMake(question.key, at: now) else {
            return QuotaResponse(key: question.key, lent: question.waiting, refused: .zero)
        }
        var begin = max(entry.pointee.fullAt, now)
        var lent = min(settings.rest(until: begin, at: now), question.waiting)
        // Quota for future requests is charged as of the lease's end, or a full burst could come on top of it. It is
        // capped at an eighth of what remains, because other nodes cannot use it while it is lent.
        let end = max(begin, now + RateLimitCoordinator.lease)
        let more = min(question.wanted, settings.rest(until: end, at: now) / 8)
        if more > question.waiting { (lent, begin) = (more, end) }
        if lent > 0 { _ = charge(entry, settings.interval * UInt64(lent), from: begin) }
        let wait = lent < question.waiting ? (entry.pointee.fullAt + settings.interval) - (now + settings.span) : .zero
        return QuotaResponse(key: question.key, lent: lent, refused: wait)
    }

    mutating func keep(_ lease: QuotaLease, of key: UInt64) { leases[key] = lease }

    /// Removes and returns a key's lease, so that no more of its quota is used.
    mutating func endLease(of key: UInt64) -> QuotaLease? { leases.removeValue(forKey: key) }

    /// Removes all expired leases and calls `ended` with each.
    mutating func endLeases(at now: Instant, _ ended: (UInt64, QuotaLease) -> Void) {
        for (key, lease) in leases.filter({ $0.value.isOver(at: now) }) {
            ended(key, lease)
            leases[key] = nil
        }
    }

    package mutating func tidy(at now: Instant) { table.tidy(at: now) }
}

extension RateLimitTable.Entry {
    /// Returns the key's unreported usage and removes its extra weighting, because the peers will now count that usage
    /// too.
    fileprivate mutating func tell(_ weight: UInt64, at now: Instant) -> RateLimitUsage {
        // Usage that has already been refilled does not need to be reported.
        let used = min(untold, (fullAt - now) / weight)
        fullAt = fullAt - used * (weight - 1)
        untold = .zero
        return RateLimitUsage(key: key, rest: fullAt - now, used: used)
    }
}
