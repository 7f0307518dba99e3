import Posix
import Raft

/// Synchronizes rate limits across the cluster: it reports this node's usage to its peers and borrows quota from the
/// owner of the buckets.
///
/// The leader owns all buckets. It usually holds the virtual address, so most decisions need only local memory. Other
/// nodes borrow quota from the leader, which charges it before lending, so the total never exceeds a limit. Every node
/// sends its usage to all others, because any of them can be the next leader. Without a leader, each node enforces an
/// equal share of every limit; see `RateLimitOwnership`.
///
/// Apart from the bucket store, which it shares with the workers, this is a pure state machine: time, messages and
/// checks go in, and messages and decisions come out.
package struct RateLimitCoordinator {
    package enum Output: Sendable {
        case send(RateLimitMessage, to: NodeID)
        case decided(SuspendedRequest, RateLimitDecision)
    }

    /// The client requests for one rate limit key that are waiting for quota from the owner.
    private struct PendingQuota {
        var settings: GCRAParameters
        var waiters: [SuspendedRequest]
        /// The number of waiters that the quota request covered, or 0 if it has not been sent yet.
        var told = 0
        var since: Instant
    }

    /// The maximum delay before usage is sent to peers. It lets them learn of a request within 100 ms even when threads
    /// wait for a CPU.
    package static let interval = Nanoseconds.milliseconds(50)
    /// How long a node may use the quota that it has borrowed.
    static let lease = Nanoseconds.milliseconds(50)
    /// How long a borrower waits for the owner before it decides locally. A busy owner is worth waiting for, because it
    /// has the accurate counts.
    static let patience = Nanoseconds.milliseconds(500)
    /// The interval between passes that evict idle keys and shrink the rate limit tables.
    private static let tidying = Nanoseconds.seconds(10)
    /// The approximate number of key states that are sent to newly connected peers in each sync interval.
    private static let changesAtOnce = 10_000
    private static let mostEarlyQuestions = 1000

    private let counts: RateLimitStore
    private var ownership = RateLimitOwnership()
    /// Quota requests from peers that learned before this node did that it is the owner.
    private var earlyQuestions: [(question: QuotaRequest, node: NodeID, at: Instant)] = []
    /// Quota that was borrowed from the previous owner and not used, to be returned to the next owner.
    private var unusedLoans: [QuotaRequest] = []
    private var asked: [UInt64: PendingQuota] = [:]
    /// The quota requests that have not been sent to the owner yet.
    private var questions: [QuotaRequest] = []
    private var nextTelling = Instant.distantFuture
    private var nextTidying = Instant.distantFuture
    /// The next shard to send in the snapshot for new peers. It equals the shard count when no snapshot is in progress.
    private var nextPart = RateLimitStore.partCount
    private var outputs: [Output] = []

    package init(_ limiter: RateLimiter) { counts = limiter.counts }

    /// The time at which `turn` must be called next.
    package var nextDeadline: Instant {
        let answers = asked.values.reduce(Instant.distantFuture) { min($0, $1.since + Self.patience) }
        return min(nextTelling, nextTidying, answers, ownership.nextDeadline)
    }

    package mutating func follow(_ sight: ClusterSnapshot, at now: Instant) {
        let isNew = ownership.sight.openedConnections != sight.openedConnections
        change(at: now) { $0.follow(sight, at: now) }
        if isNew {
            nextPart = 0
            nextTelling = now
            tellStanding()
        }
        noteChange(at: now)
    }

    /// Stops coordinating with other nodes, decides all waiting requests locally, and returns the final outputs.
    package mutating func end(at now: Instant) -> [Output] {
        var last = ownership.sight
        last.role = .alone
        // Reset the ownership state, because a node that is shutting down cannot wait for its peers' final reports.
        ownership = RateLimitOwnership()
        ownership.follow(last, at: now)
        takeCourse(at: now)
        return turn(at: now)
    }

    private mutating func change(at now: Instant, _ body: (inout RateLimitOwnership) -> Void) {
        let former = ownership.course
        body(&ownership)
        if ownership.course != former { takeCourse(at: now) }
    }

    /// Switches the store to the mode of the new ownership phase, after reporting to the peers what this node has
    /// admitted so far.
    private mutating func takeCourse(at now: Instant) {
        switch ownership.course {
        // Borrowed quota stays valid while this node waits for the previous owner's final report.
        case .waiting: break
        case .part(let count): take(.part(of: count), at: now)
        case .borrower: take(.lent(elsePartOf: UInt32(max(ownership.sight.voters, 1))), at: now)
        case .owner: take(.all, at: now)
        }
        tellStanding()
        askAnew(at: now)
        switch ownership.course {
        case .waiting, .part: return
        case .borrower: questions += unusedLoans
        case .owner:
            for loan in unusedLoans { _ = lend(loan, at: now) }
            for early in earlyQuestions where now - early.at < Self.patience {
                answer([early.question], early.node, at: now)
            }
        }
        (unusedLoans, earlyQuestions) = ([], [])
    }

    private mutating func take(_ mode: RateLimitMode, at now: Instant) {
        let (uses, returned) = counts.change(to: mode, at: now)
        unusedLoans += returned
        send(uses) { .uses($0) }
    }

    /// Decides the waiting requests locally, or queues them for the new owner.
    private mutating func askAnew(at now: Instant) {
        let waiting = asked
        asked = [:]
        questions = []
        for (key, asked) in waiting {
            for waiter in asked.waiters { ask(PendingRateLimitCheck(key: key, settings: asked.settings, waiter: waiter), at: now) }
        }
    }

    private mutating func tellStanding() {
        for node in ownership.sight.connected {
            let standing: RateLimitPeerRole =
                switch ownership.course {
                case .owner: .owner
                case .borrower(of: node): .borrowerOfReceiver
                case .borrower, .part, .waiting: .other
                }
            outputs.append(.send(.standing(standing), to: node))
        }
    }

    /// The node from which this node borrows quota, or nil if it is not a borrower.
    private var owner: NodeID? {
        if case .borrower(let owner) = ownership.course { owner } else { nil }
    }

    /// Schedules a usage report to the peers and a trim of the tables, because the buckets have changed.
    package mutating func noteChange(at now: Instant) {
        nextTelling = min(nextTelling, now + Self.interval)
        nextTidying = min(nextTidying, now + Self.tidying)
    }

    package mutating func ask(_ ask: PendingRateLimitCheck, at now: Instant) {
        guard owner != nil || ownership.course == .waiting else { return decide(ask, at: now) }
        noteChange(at: now)
        if asked[ask.key]?.waiters.append(ask.waiter) != nil { return }
        // A lease for this key may have arrived since the worker submitted the check.
        var isNews = false
        let decision = counts.take(ask.key, ask.settings, at: now, isNews: &isNews)
        if decision != .unknown { return outputs.append(.decided(ask.waiter, decision)) }
        asked[ask.key] = PendingQuota(settings: ask.settings, waiters: [ask.waiter], since: now)
    }

    private mutating func decide(_ ask: PendingRateLimitCheck, at now: Instant) {
        var isNews = false
        outputs.append(.decided(ask.waiter, counts.take(ask.key, ask.settings, at: now, isNews: &isNews)))
        if isNews { noteChange(at: now) }
    }

    package mutating func received(_ note: RateLimitMessage, from node: NodeID, at now: Instant) {
        switch note {
        case .changes(let changes):
            for change in changes { counts.withPart(of: change.key) { $0.adopt(change, at: now) } }
            nextTidying = min(nextTidying, now + Self.tidying)
        case .uses(let uses):
            let isLenders = ownership.isLender(node)
            let isOwners = owner == node
            for use in uses {
                counts.withPart(of: use.key) { $0.add(use, isLenders: isLenders, isOwners: isOwners, at: now) }
            }
            nextTidying = min(nextTidying, now + Self.tidying)
        case .standing(let standing): change(at: now) { $0.heard(standing, from: node, at: now) }
        case .questions(let questions):
            if ownership.course == .owner { return answer(questions, node, at: now) }
            earlyQuestions.removeAll { now - $0.at >= Self.patience }
            let room = Self.mostEarlyQuestions - earlyQuestions.count
            earlyQuestions += questions.prefix(room).map { ($0, node, now) }
        case .answers(let answers):
            guard owner == node else { return }
            for answer in answers { take(answer, at: now) }
        }
    }

    private mutating func answer(_ questions: [QuotaRequest], _ node: NodeID, at now: Instant) {
        var answers: [QuotaResponse] = []
        for question in questions {
            let answer = lend(question, at: now)
            if question.waiting > 0 { answers.append(answer) }
        }
        noteChange(at: now)
        if !answers.isEmpty { outputs.append(.send(.answers(answers), to: node)) }
    }

    private func lend(_ question: QuotaRequest, at now: Instant) -> QuotaResponse {
        counts.withPart(of: question.key) { $0.lend(question, at: now) }
    }

    private mutating func take(_ answer: QuotaResponse, at now: Instant) {
        guard var question = asked.removeValue(forKey: answer.key) else { return }
        let admitted = min(Int(answer.lent), question.waiters.count)
        for waiter in question.waiters[..<admitted] { outputs.append(.decided(waiter, .admitted)) }
        var late = question.waiters[admitted...]
        if answer.refused > .zero {
            for waiter in late { outputs.append(.decided(waiter, .refused(answer.refused))) }
            late = []
        }
        let lease = RateLimitShard.QuotaLease(
            settings: question.settings, rest: answer.lent - UInt32(admitted), used: UInt32(admitted),
            end: question.since + Self.lease,
            refusedUntil: now + answer.refused)
        counts.withPart(of: answer.key) { $0.keep(lease, of: answer.key) }
        nextTelling = min(nextTelling, now + Self.interval)
        if late.isEmpty { return }
        question.waiters = Array(late)
        question.told = 0
        question.since = now
        asked[answer.key] = question
    }

    /// Handles timeouts and sends the messages that are due. Call this after each batch of events and at
    /// `nextDeadline`.
    ///
    /// - Returns: The actions to perform.
    package mutating func turn(at now: Instant) -> [Output] {
        change(at: now) { $0.turn(at: now) }
        giveUpAsking(at: now)
        sendQuestions(at: now)
        if now >= nextTelling {
            nextTelling = .distantFuture
            tellChanges(at: now)
            tellAll(at: now)
            endLeases(at: now)
        }
        if now >= nextTidying {
            for index in 0..<RateLimitStore.partCount { counts.withPart(index) { $0.tidy(at: now) } }
            nextTidying = counts.reduce(0) { $0 + $1.count } > 0 ? now + Self.tidying : .distantFuture
        }
        defer { outputs = [] }
        return outputs
    }

    /// Decides requests from the local buckets if the owner has not responded in time, since it has probably failed or
    /// lost ownership.
    private mutating func giveUpAsking(at now: Instant) {
        for (key, question) in asked.filter({ $0.value.since + Self.patience <= now }) {
            asked[key] = nil
            for waiter in question.waiters {
                let decision = counts.withPart(of: key) { part in
                    var isNews = false
                    return part.takeUnasked(key, question.settings, at: now, isNews: &isNews)
                }
                outputs.append(.decided(waiter, decision))
            }
        }
    }

    private mutating func sendQuestions(at now: Instant) {
        guard let owner else { return }
        for (key, question) in asked where question.told == 0 {
            asked[key]!.told = question.waiters.count
            let former = counts.withPart(of: key) { $0.endLease(of: key) }
            let isUsedUp = former.map { $0.rest == 0 && now < $0.end } ?? false
            let used = former?.used ?? 0
            questions.append(
                QuotaRequest(
                    key: key, settings: question.settings, waiting: UInt32(question.waiters.count),
                    wanted: isUsedUp ? used &* 2 : used, returned: min(former?.rest ?? 0, question.settings.burst)))
        }
        for part in questions.inParts(of: RateLimitMessage.limit) { outputs.append(.send(.questions(part), to: owner)) }
        questions = []
    }

    private mutating func tellChanges(at now: Instant) {
        // Usage of an equal share is reported only when the buckets have an owner again.
        if case .part = ownership.course { return }
        send(counts.takeUses(at: now)) { .uses($0) }
    }

    /// Sends a list to all connected peers, split into messages that fit the size limit.
    private mutating func send<Element>(_ list: [Element], _ note: ([Element]) -> RateLimitMessage) {
        for part in list.inParts(of: RateLimitMessage.limit) {
            for node in ownership.sight.connected { outputs.append(.send(note(part), to: node)) }
        }
    }

    /// Sends the next few shards of this node's state to the peers, so that a newly started process learns the current
    /// counts.
    private mutating func tellAll(at now: Instant) {
        guard nextPart < RateLimitStore.partCount else { return }
        var changes: [RateLimitKeyState] = []
        while nextPart < RateLimitStore.partCount, changes.count < Self.changesAtOnce {
            counts.withPart(nextPart) { $0.all(at: now, into: &changes) }
            nextPart += 1
        }
        if nextPart < RateLimitStore.partCount { nextTelling = now + Self.interval }
        send(changes) { .changes($0) }
    }

    /// Ends the expired leases and returns their unused quota to the owner.
    private mutating func endLeases(at now: Instant) {
        guard owner != nil else { return }
        var isLeft = false
        for index in 0..<RateLimitStore.partCount {
            counts.withPart(index) { part in
                part.endLeases(at: now) { key, lease in
                    if lease.rest > 0 { questions.append(lease.returned(key)) }
                }
                isLeft = isLeft || part.hasLeases
            }
        }
        if isLeft { nextTelling = min(nextTelling, now + Self.interval) }
        sendQuestions(at: now)
    }
}

extension Array {
    fileprivate func inParts(of count: Int) -> [[Element]] {
        stride(from: 0, to: self.count, by: count).map { Array(self[$0..<Swift.min($0 + count, self.count)]) }
    }
}
