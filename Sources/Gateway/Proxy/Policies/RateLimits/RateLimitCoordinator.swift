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
        case send(RateLimitSyncMessage, to: NodeID)
        case decided(SuspendedRequestHandle, RateLimitDecision)
    }

    /// The client requests for one rate limit key that are waiting for the leader, which owns the buckets, to lend
    /// quota.
    private struct PendingQuota {
        var settings: GCRAParameters
        var waiters: [SuspendedRequestHandle]
        /// The number of waiting client requests for which rate limit quota was requested from the leader, or 0 if it
        /// has not been asked yet.
        var reportedWaiters = 0
        var startedAt: Instant
    }

    /// The maximum delay before rate limit usage is sent to other nodes. It lets them learn of a request within 100 ms
    /// even when threads wait for a CPU.
    package static let syncInterval = Nanoseconds.milliseconds(50)
    /// How long a node may use the rate limit quota that it has borrowed from the leader.
    static let leaseDuration = Nanoseconds.milliseconds(50)
    /// How long a node waits for rate limit quota from the leader, which owns the buckets, before it decides locally. A
    /// busy leader is worth waiting for, because it has the accurate counts.
    private static let ownerTimeout = Nanoseconds.milliseconds(500)
    /// The interval between passes that evict idle keys and shrink the rate limit tables.
    private static let trimInterval = Nanoseconds.seconds(10)
    /// The approximate number of rate limit buckets that are sent in each sync interval to bring a newly connected node
    /// up to date.
    private static let snapshotBatchSize = 10_000
    private static let maxEarlyRequests = 1000

    private let store: RateLimitStore
    private let wallClock: () -> WallTime
    private var clockTrust: WallClockTrust = WallClockTrust()
    private var ownership = RateLimitOwnership()
    /// Other nodes' requests for rate limit quota that arrived before this node learned that it is the leader and owns
    /// the buckets.
    private var earlyRequests: [(question: RateLimitQuotaRequest, node: NodeID, at: Instant)] = []
    /// Rate limit quota that was borrowed from the previous leader and not used, to be returned to the next leader.
    private var unusedQuota: [RateLimitQuotaRequest] = []
    private var pending: [UInt64: PendingQuota] = [:]
    /// The requests to borrow or return rate limit quota that have not been sent to the leader yet.
    private var quotaRequests: [RateLimitQuotaRequest] = []
    private var nextSync = Instant.distantFuture
    private var nextTrim = Instant.distantFuture
    /// The next shard of rate limit buckets to send in the snapshot for newly connected nodes. It equals the shard
    /// count when no snapshot is in progress.
    private var nextSnapshotShard = RateLimitStore.shardCount
    private var outputs: [Output] = []

    package init(_ limiter: RateLimiter, wallClock: @escaping () -> WallTime = WallTime.now) {
        store = limiter.store
        self.wallClock = wallClock
    }

    /// The time of the next usage report, cleanup or timeout for rate limits, at which `advance` must be called.
    package var nextDeadline: Instant {
        let responseDeadline = pending.values.reduce(Instant.distantFuture) {
            min($0, $1.startedAt + Self.ownerTimeout)
        }
        return min(nextSync, nextTrim, responseDeadline, ownership.nextDeadline)
    }

    package mutating func update(_ cluster: ClusterSnapshot, at now: Instant) {
        let hasNewConnection = ownership.cluster.openedConnections != cluster.openedConnections
        updateOwnership(at: now) { $0.update(cluster, at: now) }
        if hasNewConnection {
            nextSnapshotShard = 0
            nextSync = now
            announceRole()
        }
        scheduleSync(at: now)
    }

    /// Stops coordinating rate limits with other nodes, and decides all requests that wait for quota locally. Returns
    /// the last messages and decisions to deliver.
    package mutating func shutDown(at now: Instant) -> [Output] {
        endLeases(expiringBy: .distantFuture, at: now)
        var last = ownership.cluster
        last.role = .leaderless
        // Forget which node owns the rate limit buckets, because a node that is shutting down cannot wait for the other
        // nodes' final usage reports.
        ownership = RateLimitOwnership()
        ownership.update(last, at: now)
        enterPhase(at: now)
        return advance(at: now)
    }

    private mutating func updateOwnership(at now: Instant, _ body: (inout RateLimitOwnership) -> Void) {
        let previous = ownership.phase
        body(&ownership)
        if ownership.phase != previous { enterPhase(at: now) }
    }

    /// Applies a change of this node's rate limit role, such as from borrowing quota to owning the buckets. The usage
    /// admitted so far is reported to the other nodes first.
    private mutating func enterPhase(at now: Instant) {
        switch ownership.phase {
        // Borrowed rate limit quota stays valid while this node waits for the previous leader's final usage report.
        case .awaitingPreviousOwner: break
        case .equalShare(let count): apply(.equalShare(of: count), at: now)
        case .borrower: apply(.borrower(fallbackShareOf: UInt32(max(ownership.cluster.voters, 1))), at: now)
        case .owner: apply(.owner, at: now)
        }
        announceRole()
        retryPending(at: now)
        switch ownership.phase {
        case .awaitingPreviousOwner, .equalShare: return
        case .borrower: quotaRequests += unusedQuota
        case .owner:
            scheduleSync(at: now)
            for unused in unusedQuota { _ = lend(unused, at: now) }
            for early in earlyRequests where now - early.at < Self.ownerTimeout {
                respond([early.question], early.node, at: now)
            }
        }
        (unusedQuota, earlyRequests) = ([], [])
    }

    private mutating func apply(_ mode: RateLimitQuotaMode, at now: Instant) {
        let (usages, returned) = store.switchMode(to: mode, at: now)
        unusedQuota += returned
        broadcast(usages) { .usage($0) }
    }

    /// After a change of the node that owns the rate limit buckets, decides the requests that wait for quota locally,
    /// or queues them for the new owner.
    private mutating func retryPending(at now: Instant) {
        let waiting = pending
        pending = [:]
        quotaRequests = []
        for (key, pending) in waiting {
            for waiter in pending.waiters {
                check(PendingRateLimitCheck(key: key, settings: pending.settings, waiter: waiter), at: now)
            }
        }
    }

    private mutating func announceRole() {
        for node in ownership.cluster.connectedPeers {
            let role: RateLimitPeerRole =
                switch ownership.phase {
                case .owner: .owner
                case .borrower(of: node): .borrowerOfReceiver
                case .borrower, .equalShare, .awaitingPreviousOwner: .other
                }
            outputs.append(.send(.role(role), to: node))
        }
    }

    /// The node from which this node borrows rate limit quota, or nil if it does not borrow.
    private var owner: NodeID? {
        if case .borrower(let owner) = ownership.phase { owner } else { nil }
    }

    /// Schedules a report of rate limit usage to the other nodes and an eviction of idle keys, because the buckets have
    /// changed.
    package mutating func scheduleSync(at now: Instant) {
        nextSync = min(nextSync, now + Self.syncInterval)
        nextTrim = min(nextTrim, now + Self.trimInterval)
    }

    /// Sends a quota that was reset on this node to the others. Those that are not connected get it with a snapshot.
    package mutating func announce(_ reset: RateLimitKeyState, at now: Instant) {
        broadcast([reset]) { .snapshot($0) }
        scheduleSync(at: now)
    }

    package mutating func check(_ check: PendingRateLimitCheck, at now: Instant) {
        guard owner != nil || ownership.phase == .awaitingPreviousOwner else { return decideLocally(check, at: now) }
        scheduleSync(at: now)
        if pending[check.key]?.waiters.append(check.waiter) != nil { return }
        // Try the local rate limit state again, because borrowed quota for this key may have arrived since the worker
        // suspended the request.
        var needsSync = false
        let decision = store.acquire(check.key, check.settings, at: now, needsSync: &needsSync)
        if decision != .unknown { return outputs.append(.decided(check.waiter, decision)) }
        pending[check.key] = PendingQuota(settings: check.settings, waiters: [check.waiter], startedAt: now)
    }

    private mutating func decideLocally(_ check: PendingRateLimitCheck, at now: Instant) {
        var needsSync = false
        outputs.append(.decided(check.waiter, store.acquire(check.key, check.settings, at: now, needsSync: &needsSync)))
        if needsSync { scheduleSync(at: now) }
    }

    package mutating func handle(_ message: RateLimitSyncMessage, from node: NodeID, at now: Instant) {
        switch message {
        case .snapshot(let states):
            for state in states { store.withShard(of: state.key) { $0.adopt(state, at: now) } }
            scheduleSync(at: now)
        case .usage(let usages):
            let isFromLender = ownership.isLender(node)
            let isFromOwner = ownership.isOwner(node)
            for usage in usages {
                store.withShard(of: usage.key) {
                    $0.add(usage, isFromLender: isFromLender, isFromOwner: isFromOwner, at: now)
                }
            }
            scheduleSync(at: now)
        case .role(let role): updateOwnership(at: now) { $0.handle(role, from: node, at: now) }
        case .quotaRequests(let quotaRequests):
            if ownership.phase == .owner { return respond(quotaRequests, node, at: now) }
            earlyRequests.removeAll { now - $0.at >= Self.ownerTimeout }
            let capacity = Self.maxEarlyRequests - earlyRequests.count
            earlyRequests += quotaRequests.prefix(capacity).map { ($0, node, now) }
        case .quotaResponses(let responses):
            guard owner == node else { return }
            for response in responses { apply(response, at: now) }
        }
    }

    private mutating func respond(_ quotaRequests: [RateLimitQuotaRequest], _ node: NodeID, at now: Instant) {
        var responses: [RateLimitQuotaResponse] = []
        for request in quotaRequests {
            let response = lend(request, at: now)
            if request.waitingRequests > 0 { responses.append(response) }
        }
        scheduleSync(at: now)
        if !responses.isEmpty { outputs.append(.send(.quotaResponses(responses), to: node)) }
    }

    private func lend(_ request: RateLimitQuotaRequest, at now: Instant) -> RateLimitQuotaResponse {
        let time = wallClock()
        return store.withShard(of: request.key) { $0.lend(request, at: now, time) }
    }

    private mutating func apply(_ response: RateLimitQuotaResponse, at now: Instant) {
        guard var entry = pending.removeValue(forKey: response.key) else { return }
        let admitted = min(Int(response.lent), entry.waiters.count)
        for waiter in entry.waiters[..<admitted] { outputs.append(.decided(waiter, .admitted)) }
        var remaining = entry.waiters[admitted...]
        if response.retryAfter > .zero {
            for waiter in remaining { outputs.append(.decided(waiter, .refused(response.retryAfter))) }
            remaining = []
        }
        // A worker may have read its clock before `now`, so only a refusal gets a time.
        let lease = RateLimitShard.QuotaLease(
            settings: entry.settings, remaining: response.lent - UInt32(admitted), used: UInt32(admitted),
            expiresAt: entry.startedAt + Self.leaseDuration,
            refusedUntil: response.retryAfter > .zero ? now + response.retryAfter : .zero)
        store.withShard(of: response.key) { $0.storeLease(lease, of: response.key) }
        nextSync = min(nextSync, now + Self.syncInterval)
        if remaining.isEmpty { return }
        entry.waiters = Array(remaining)
        entry.reportedWaiters = 0
        entry.startedAt = now
        pending[response.key] = entry
    }

    /// Handles timeouts and sends the rate limit messages that are due. Call this after each batch of events and at
    /// `nextDeadline`.
    ///
    /// - Returns: The actions to perform.
    package mutating func advance(at now: Instant) -> [Output] {
        updateOwnership(at: now) { $0.advance(at: now) }
        expirePending(at: now)
        sendQuotaRequests(at: now)
        if now >= nextSync {
            nextSync = .distantFuture
            broadcastUsage(at: now)
            broadcastSnapshot(at: now)
            endLeases(expiringBy: now, at: now)
        }
        let time: WallTime = wallClock()
        let isClockTrusted: Bool = clockTrust.trusts(time, at: now)
        if now >= nextTrim {
            for index in 0..<RateLimitStore.shardCount {
                store.withShard(index) { shard in
                    if isClockTrusted { shard.evictExpiredQuotas(at: time) }
                    shard.trim(at: now)
                }
            }
            nextTrim = store.reduce(0) { $0 + $1.count } > 0 ? now + Self.trimInterval : .distantFuture
        }
        defer { outputs = [] }
        return outputs
    }

    /// Decides requests that wait for rate limit quota from the local buckets if the leader has not responded in time,
    /// since it has probably failed or lost leadership.
    private mutating func expirePending(at now: Instant) {
        for (key, entry) in pending.filter({ $0.value.startedAt + Self.ownerTimeout <= now }) {
            pending[key] = nil
            for waiter in entry.waiters {
                let decision = store.withShard(of: key) { shard in
                    var needsSync = false
                    return shard.acquireLocally(key, entry.settings, at: now, needsSync: &needsSync)
                }
                outputs.append(.decided(waiter, decision))
            }
        }
    }

    private mutating func sendQuotaRequests(at now: Instant) {
        guard let owner else { return }
        for (key, entry) in pending where entry.reportedWaiters == 0 {
            pending[key]!.reportedWaiters = entry.waiters.count
            let previous = store.withShard(of: key) { $0.endLease(of: key) }
            let isUsedUp = previous.map { $0.remaining == 0 && now < $0.expiresAt } ?? false
            let used = previous?.used ?? 0
            quotaRequests.append(
                RateLimitQuotaRequest(
                    key: key, settings: entry.settings, waitingRequests: UInt32(entry.waiters.count),
                    expectedDemand: isUsedUp ? used &* 2 : used,
                    returned: min(previous?.remaining ?? 0, entry.settings.burst),
                    resetsIn: entry.settings.resetsAt - now))
        }
        for batch in quotaRequests.batches(of: RateLimitSyncMessage.maxEntries) {
            outputs.append(.send(.quotaRequests(batch), to: owner))
        }
        quotaRequests = []
    }

    private mutating func broadcastUsage(at now: Instant) {
        // While each node enforces an equal share of the rate limits, usage is not broadcast. It is reported once a
        // leader owns the buckets again.
        if case .equalShare = ownership.phase { return }
        broadcast(store.drainUsage(at: now)) { .usage($0) }
    }

    /// Sends a list of rate limit updates to all connected nodes, split into messages that fit the size limit.
    private mutating func broadcast<Element>(_ list: [Element], _ message: ([Element]) -> RateLimitSyncMessage) {
        for batch in list.batches(of: RateLimitSyncMessage.maxEntries) {
            for node in ownership.cluster.connectedPeers { outputs.append(.send(message(batch), to: node)) }
        }
    }

    /// Sends the next few shards of this node's rate limit buckets to the other nodes, so that a newly started process
    /// learns the current counts.
    private mutating func broadcastSnapshot(at now: Instant) {
        guard nextSnapshotShard < RateLimitStore.shardCount else { return }
        var states: [RateLimitKeyState] = []
        while nextSnapshotShard < RateLimitStore.shardCount, states.count < Self.snapshotBatchSize {
            store.withShard(nextSnapshotShard) { $0.snapshot(withUnreported: false, at: now, into: &states) }
            nextSnapshotShard += 1
        }
        if nextSnapshotShard < RateLimitStore.shardCount { nextSync = now + Self.syncInterval }
        broadcast(states) { .snapshot($0) }
    }

    /// Ends leases of borrowed rate limit quota, and returns the unused quota to the leader.
    private mutating func endLeases(expiringBy end: Instant, at now: Instant) {
        guard owner != nil else { return }
        var hasLeases = false
        for index in 0..<RateLimitStore.shardCount {
            store.withShard(index) { shard in
                shard.endLeases(at: end) { key, lease in
                    if lease.remaining > 0 { quotaRequests.append(lease.returnRequest(key)) }
                }
                hasLeases = hasLeases || shard.hasLeases
            }
        }
        if hasLeases { nextSync = min(nextSync, now + Self.syncInterval) }
        sendQuotaRequests(at: now)
    }

    // MARK: - Cluster snapshot

    /// This node's view of the cluster, as far as rate limiting needs it.
    package struct ClusterSnapshot: Equatable, Sendable {
        package enum Role: Equatable, Sendable {
            case owner
            case borrower(of: NodeID)
            case leaderless
        }

        package var role: Role
        package var voters: Int
        package var connectedPeers: [NodeID]
        /// The number of connections to other nodes opened so far. An increase can mean that a node has restarted and
        /// needs a snapshot of all rate limit buckets.
        package var openedConnections: UInt64

        package init(role: Role, voters: Int, connectedPeers: [NodeID], openedConnections: UInt64) {
            self.role = role
            self.voters = voters
            self.connectedPeers = connectedPeers
            self.openedConnections = openedConnections
        }
    }
}

extension Array {
    fileprivate func batches(of count: Int) -> [[Element]] {
        stride(from: 0, to: self.count, by: count).map { Array(self[$0..<Swift.min($0 + count, self.count)]) }
    }
}
