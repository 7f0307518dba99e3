import Posix

/// What a node may decide by itself about the counts of a cluster.
package enum LimitMode: Sendable {
    /// It owns them.
    case all
    /// Nobody owns them, and each of so many nodes has an equal part.
    case part(of: UInt32)
    /// What the owner lends to it. Where that does not answer, this node has an equal part.
    case lent(elsePartOf: UInt32)
}

/// A part of all keys, with what this node may decide by itself: their counts, or what it was lent of them.
package struct LimitPart: ~Copyable, Sendable {
    /// What the owner of the counts has lent to this node, or said of a key that has nothing left.
    struct Lease: Sendable {
        var settings: LimitSettings
        var rest: UInt32
        var used: UInt32 = 0
        var end: Instant
        /// When the owner has something for the key again.
        var refusedUntil: Instant
        /// The owner has told all that it counts it.
        var isKnown = false

        /// A refusal can hold for a day, and only the table of counts is bounded: it is forgotten after a second.
        func isOver(at now: Instant) -> Bool { end <= now && min(refusedUntil, end + .seconds(1)) <= now }

        /// Gives back what is left.
        func returned(_ key: UInt64) -> LimitQuestion {
            LimitQuestion(key: key, settings: settings, waiting: 0, wanted: 0, returned: min(rest, settings.burst))
        }
    }

    private var table: LimitTable
    private var mode = LimitMode.part(of: 1)
    /// Keys that have used something of which other nodes know nothing yet. Of a part of the counts nobody is told before it ends.
    private var changed: [UInt64] = []
    private var leases: [UInt64: Lease] = [:]

    package init(seed: UInt64, mostPlaces: Int) { table = LimitTable(seed: seed, mostPlaces: mostPlaces) }

    package var count: Int { table.count }
    var bytes: Int { table.bytes }
    var hasLeases: Bool { !leases.isEmpty }

    /// What this node lets through by itself counts so many times, as the other nodes let through as much.
    private var weight: UInt64 {
        switch mode {
        case .all: 1
        case .part(let count), .lent(let count): UInt64(count)
        }
    }

    /// - Parameter isNews: other nodes are to be told of a key for the first time since `takeUses`.
    package mutating func take(
        _ key: UInt64, _ settings: LimitSettings, at now: Instant, isNews: inout Bool
    ) -> LimitDecision {
        if case .lent = mode { return takeLent(key, at: now) }
        return takeUnasked(key, settings, at: now, isNews: &isNews)
    }

    /// The same without the owner of the counts.
    mutating func takeUnasked(
        _ key: UInt64, _ settings: LimitSettings, at now: Instant, isNews: inout Bool
    ) -> LimitDecision {
        // Without a place the key has used nothing that would be worth one.
        guard let entry = table.findOrMake(key, at: now) else { return .admitted }
        let begin = max(entry.pointee.fullAt, now)
        let wait = (begin + settings.interval * weight) - (now + settings.span)
        // A part is at least one request.
        guard wait == .zero || begin == now else { return .refused(wait) }
        isNews = charge(entry, settings.interval, from: begin)
        return .admitted
    }

    private mutating func charge(
        _ entry: UnsafeMutablePointer<LimitTable.Entry>, _ time: Nanoseconds, from begin: Instant
    ) -> Bool {
        entry.pointee.fullAt = begin + time * weight
        let isFirst = entry.pointee.untold == .zero
        entry.pointee.untold = entry.pointee.untold + time
        if case .part = mode { return isFirst }
        if isFirst { changed.append(entry.pointee.key) }
        return isFirst
    }

    private mutating func takeLent(_ key: UInt64, at now: Instant) -> LimitDecision {
        guard let place = leases.index(forKey: key) else { return .unknown }
        let lease = leases.values[place]
        if lease.rest > 0, now < lease.end {
            leases.values[place].rest -= 1
            leases.values[place].used += 1
            return .admitted
        }
        return now < lease.refusedUntil ? .refused(lease.refusedUntil - now) : .unknown
    }

    /// A request that was admitted is refused for another reason.
    package mutating func giveBack(_ key: UInt64, _ settings: LimitSettings, count: UInt32 = 1) {
        if case .lent = mode {
            leases[key]?.rest += count
        } else if let entry = table.find(key) {
            let time = settings.interval * UInt64(count)
            let untold = min(entry.pointee.untold, time)
            entry.pointee.fullAt = entry.pointee.fullAt - (untold * weight + (time - untold))
            entry.pointee.untold = entry.pointee.untold - untold
        }
    }

    // Requests under way, which each node counts by itself.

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

    // What other nodes know.

    /// Begins to decide in another way.
    /// - Parameters:
    ///   - uses: the others are to be told of it.
    ///   - returned: what was lent and not used, for the next owner of the counts.
    package mutating func change(
        to mode: LimitMode, at now: Instant, into uses: inout [LimitUse], _ returned: inout [LimitQuestion]
    ) {
        takeUses(at: now, into: &uses)
        // What a dead owner did not tell is forgotten anyway.
        for (key, lease) in leases where lease.rest > 0 && lease.isKnown { returned.append(lease.returned(key)) }
        leases = [:]
        self.mode = mode
    }

    /// What this node has let through by itself since the last call.
    mutating func takeUses(at now: Instant, into uses: inout [LimitUse]) {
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

    /// All that is known of keys that have not everything.
    func all(at now: Instant, into changes: inout [LimitChange]) {
        let weight = weight
        table.forEach { entry in
            var known = entry.pointee
            let rest = known.tell(weight, at: now).rest
            if rest > .zero { changes.append(LimitChange(key: known.key, rest: rest)) }
        }
    }

    /// What another node knows.
    mutating func adopt(_ change: LimitChange, at now: Instant) {
        guard let entry = place(for: change.key, change.rest, at: now) else { return }
        entry.pointee.fullAt = max(entry.pointee.fullAt, now + change.rest + entry.pointee.untold * weight)
    }

    /// Counts what another node has let through by itself.
    /// - Parameters:
    ///   - isLenders: this node has borrowed from it.
    ///   - isOwners: it still owns the counts, and knows better than this node. Of a former owner others may know more.
    mutating func add(_ use: LimitUse, isLenders: Bool, isOwners: Bool, at now: Instant) {
        if isLenders { leases[use.key]?.isKnown = true }
        guard let entry = place(for: use.key, use.rest, at: now) else { return }
        let told = now + use.rest + entry.pointee.untold * weight
        entry.pointee.fullAt = isOwners ? told : max(max(entry.pointee.fullAt, now) + use.used, told)
    }

    private mutating func place(
        for key: UInt64, _ rest: Nanoseconds, at now: Instant
    ) -> UnsafeMutablePointer<LimitTable.Entry>? {
        rest == .zero ? table.find(key) : table.findOrMake(key, at: now)
    }

    // What is lent.

    /// Lends some requests to another node, of those that the key has left.
    mutating func lend(_ question: LimitQuestion, at now: Instant) -> LimitAnswer {
        let settings = question.settings
        if question.returned > 0 { giveBack(question.key, settings, count: question.returned) }
        guard question.waiting > 0, let entry = table.findOrMake(question.key, at: now) else {
            return LimitAnswer(key: question.key, lent: question.waiting, refused: .zero)
        }
        var begin = max(entry.pointee.fullAt, now)
        var lent = min(settings.rest(until: begin, at: now), question.waiting)
        // What is used later counts as of then, or a burst could come on top of it. What lies at a node unused is missed by others.
        let end = max(begin, now + LimitAgent.lease)
        let more = min(question.wanted, settings.rest(until: end, at: now) / 8)
        if more > question.waiting { (lent, begin) = (more, end) }
        if lent > 0 { _ = charge(entry, settings.interval * UInt64(lent), from: begin) }
        let wait = lent < question.waiting ? (entry.pointee.fullAt + settings.interval) - (now + settings.span) : .zero
        return LimitAnswer(key: question.key, lent: lent, refused: wait)
    }

    mutating func keep(_ lease: Lease, of key: UInt64) { leases[key] = lease }

    /// Nothing of it is used any more.
    mutating func endLease(of key: UInt64) -> Lease? { leases.removeValue(forKey: key) }

    /// The same of all that are over.
    mutating func endLeases(at now: Instant, _ ended: (UInt64, Lease) -> Void) {
        for (key, lease) in leases.filter({ $0.value.isOver(at: now) }) {
            ended(key, lease)
            leases[key] = nil
        }
    }

    package mutating func tidy(at now: Instant) { table.tidy(at: now) }
}

extension LimitTable.Entry {
    /// From now on what this node has let through counts once: others count it too.
    fileprivate mutating func tell(_ weight: UInt64, at now: Instant) -> LimitUse {
        // What has come back since is not worth a word.
        let used = min(untold, (fullAt - now) / weight)
        fullAt = fullAt - used * (weight - 1)
        untold = .zero
        return LimitUse(key: key, rest: fullAt - now, used: used)
    }
}
