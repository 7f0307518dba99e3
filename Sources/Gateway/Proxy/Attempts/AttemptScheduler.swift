import HTTP
import Model
import Posix
import Synchronization

/// Decides which backend gets a request's next attempt and when: load balancing, retries, concurrency limits and
/// outages. It does no I/O; the worker carries out each `BackendAttemptDecision`.
struct AttemptScheduler {
    /// The index of the worker that owns this scheduler.
    private let worker: Int
    /// The handles of all workers, because a queued request may belong to any of them.
    private let allWorkers: [WorkerHandle]
    private let counters: UnsafeMutablePointer<WorkerCounters>
    let health: PassiveHealthRecorder
    private var random: RandomSource

    init(_ handle: WorkerHandle, among allWorkers: [WorkerHandle], avoidance: Nanoseconds, seed: UInt64) {
        worker = handle.index
        self.allWorkers = allWorkers
        counters = handle.counters
        health = PassiveHealthRecorder(worker: handle.index, avoidance: avoidance)
        random = RandomSource(seed: seed)
    }

    /// Picks a backend and starts an attempt there, or else queues, delays or fails the request.
    mutating func selectBackend(_ attempts: inout Attempts, for owner: AttemptRequestInfo, at now: Instant)
        -> BackendAttemptDecision
    {
        guard let upstream = attempts.upstream else { return .unavailable }
        guard acquirePermit(&attempts, upstream) else {
            return queueForCapacity(&attempts, upstream, for: owner, at: now)
        }
        let hash = upstream.pointee.algorithm == .ipHash ? StableHash.hash(owner.clientAddress) : 0
        while true {
            let picked = upstream.pointee.pick(
                preferred: attempts.stickyBackend, clientHash: hash, random: &random, tried: attempts.tried, now: now)
            let decision = picked.map { .connect($0) } ?? fallBack(&attempts, upstream, for: owner, at: now)
            guard case .connect(let backendIndex) = decision else { return decision }
            // The sticky session's backend was skipped only temporarily. Treat the substitute backend as the sticky
            // one, so that the response sets no new cookie and the client's next request returns to the original
            // backend.
            if attempts.stickyBackend >= 0, attempts.stickyBackend != backendIndex,
                upstream.pointee.keepsAffinity(attempts.stickyBackend, now)
            {
                attempts.stickyBackend = backendIndex
            }
            let backend = upstream.pointee.backends[Int(backendIndex)].counters
            if backend.pointee.activeRequests.add(1, ordering: .relaxed).newValue
                <= upstream.pointee.maxRequestsPerBackend
            {
                backend.pointee.requests.add(1, ordering: .relaxed)
                startAttempt(&attempts, at: backendIndex, upstream, isRetried: owner.isRetried, now)
                return decision
            }
            // Another worker has just used up this backend's capacity, so pick again.
            backend.pointee.activeRequests.subtract(1, ordering: .relaxed)
        }
    }

    @inline(__always)
    private func startAttempt(
        _ attempts: inout Attempts, at backendIndex: Int32, _ upstream: UnsafePointer<CompiledUpstream>,
        isRetried: Bool,
        _ now: Instant
    ) {
        if attempts.wait.ticket != 0 {
            // This request was waiting for an upstream outage to end, so its attempt serves as a probe that shows the
            // other queued requests whether a backend has recovered.
            if attempts.wait.isForBackend {
                attempts.wait.isProbing = true
            } else {
                attempts.wait = Attempts.WaitState()
            }
        }
        // An attempt that probes an upstream outage is counted in the retry metrics only if a backend may have received
        // the request before.
        if isRetried, !attempts.wait.isProbing || attempts.retryCost != .none {
            counters.pointee.retries.increase()
            UpstreamCounters(upstream.pointee.counters, worker: worker).countRetry()
        }
        attempts.count += 1
        attempts.current.startedAt = now
        attempts.current.backendIndex = backendIndex
        attempts.current.wasNotAccepted = false
        attempts.current.hasErrorStatus = false
        attempts.current.wasClosedAfterReading = false
    }

    /// Counts a tunnel from another process against its backend and upstream, even beyond their limits. It has no
    /// backend here if that was removed from the upstream after the tunnel had started.
    mutating func continueAttempt(
        _ attempts: inout Attempts, at address: CompiledBackendAddress, onAnyPort: Bool, on connection: ConnectionSlot,
        now: Instant
    ) {
        attempts.count = 1
        attempts.current.connection = connection
        attempts.current.startedAt = now
        guard let upstream = attempts.upstream,
            let index = upstream.pointee.backends.firstIndex(where: {
                $0.address == address || onAnyPort && $0.address.socketAddress?.ip == address.socketAddress?.ip
            })
        else { return }
        _ = acquirePermit(&attempts, upstream)
        attempts.current.backendIndex = Int32(index)
        upstream.pointee.backends[index].counters.pointee.activeRequests.add(1, ordering: .relaxed)
    }

    /// Ends the request's current attempt, so that it no longer counts against the concurrency limits of its backend
    /// and upstream.
    @inline(__always)
    func endAttempt(_ attempts: inout Attempts) {
        attempts.backend?.pointee.counters.pointee.activeRequests.subtract(1, ordering: .releasing)
        attempts.current.backendIndex = -1
        attempts.current.connection = .none
        releasePermit(&attempts)
    }

    // MARK: - Retries

    /// Retries immediately or after a backoff, or fails the request if its attempts or the retry budget are used up.
    mutating func retry(_ attempts: inout Attempts, for owner: AttemptRequestInfo, at now: Instant)
        -> BackendAttemptDecision
    {
        guard let upstream = attempts.upstream else { return .unavailable }
        if attempts.isTestingForRestart, attempts.current.wasNotAccepted { return .unavailable }
        attempts.recordRestart()
        // The backend may have died, so another one gets the request. But a job that exceeds the application's time
        // limit would occupy a worker on each of them in turn.
        if attempts.droppedLongAttempts > 1 { return .unavailable }
        if attempts.droppedLongAttempts == 1 {
            attempts.isTestingForRestart = !upstream.pointee.hasAlternative(to: -1, attempts.tried, now)
            attempts.needsFreshConnection = true
        } else if attempts.current.wasNotAccepted, owner.mayQueue, upstream.pointee.busyBackend(from: 0, at: now) != nil
        {
            return waitForBusyBackend(&attempts, upstream, at: now)
        }
        if attempts.count > upstream.pointee.retries {
            return attempts.retryCost == .none ? retryUnseen(&attempts, upstream, for: owner, at: now) : .unavailable
        }
        if attempts.retryCost == .due, !chargeRetryBudget(attempts, upstream, at: now) { return .unavailable }
        // A server's workers may die a moment before the process that holds its listening socket.
        if attempts.isTestingForRestart { return .backOff(.milliseconds(100)) }
        let delay =
            attempts.retryCost == .none
            ? .zero : upstream.pointee.retry.backoffDelay(before: attempts.count, random: &random)
        return delay == .zero ? selectBackend(&attempts, for: owner, at: now) : .backOff(delay)
    }

    /// Repeats an attempt that was not accepted, without counting it. The request forgets where it has been, because
    /// avoidance already steers it elsewhere, and a busy backend ranks above the backups.
    private mutating func waitForBusyBackend(
        _ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>, at now: Instant
    ) -> BackendAttemptDecision {
        let start: Instant = attempts.unacceptedSince ?? attempts.current.startedAt
        let isFirstRepeat: Bool = attempts.unacceptedSince == nil
        guard isFirstRepeat || now < start + upstream.pointee.timeouts.response else { return .unavailable }
        attempts.unacceptedSince = start
        attempts.count -= 1
        attempts.tried = TriedBackends()
        let interval: Nanoseconds = RetryPolicy.reconnectInterval(after: now - start, random: &random)
        return .backOff(attempts.current.startedAt + interval - now)
    }

    /// Continues retrying a request that has used all its attempts without reaching any backend. Such attempts put no
    /// load on backends, so they are limited only by `waitForBackend`.
    private mutating func retryUnseen(
        _ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>, for owner: AttemptRequestInfo,
        at now: Instant
    ) -> BackendAttemptDecision {
        let wait = upstream.pointee.outageWait
        let isOutage = upstream.pointee.outageStart != nil
        if isOutage { setOutageDeadline(&attempts, upstream, at: now) }
        guard wait > .zero, isOutage ? !hasOutageWaitExpired(attempts, upstream, at: now) : now - owner.startedAt < wait
        else { return .unavailable }
        attempts.count = upstream.pointee.retries
        if !isOutage { return backOffBeforeSameBackend(&attempts, upstream) }
        let continuesProbe = attempts.wait.isProbing && attempts.tried.count < TriedBackends.capacity / 2
        // A connect that fails synchronously calls back into this retry code. Go through a zero-delay timer from time
        // to time, so that the stack stays bounded however many backends there are.
        return continuesProbe ? selectBackend(&attempts, for: owner, at: now) : .backOff(.zero)
    }

    /// Delays the next attempt of a request that has already tried every reachable backend, since the cause of its
    /// failures may be transient.
    private mutating func backOffBeforeSameBackend(
        _ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>
    )
        -> BackendAttemptDecision
    {
        releasePermit(&attempts)
        attempts.tried = TriedBackends()
        return .backOff(upstream.pointee.retry.backoffDelayForSameBackend(before: attempts.count, random: &random))
    }

    /// Charges the upstream's retry budget in advance for a retry at another backend. Returns false if there is no
    /// other backend, or if the request's attempts or the budget are used up.
    func reserveRetryAtOtherBackend(_ attempts: Attempts, at now: Instant) -> Bool {
        guard let upstream = attempts.upstream, attempts.count <= upstream.pointee.retries else { return false }
        // The application's own maintenance page is a better response than a sorry server's.
        let isChosen: Bool =
            upstream.pointee.ejection.countsAsDown || upstream.pointee.retry.statuses != RetryPolicy.standard.statuses
        let mayUseBackup: Bool =
            !attempts.current.hasErrorStatus || isChosen || attempts.backend?.pointee.isBackup == true
        guard
            upstream.pointee.hasAlternative(
                to: attempts.current.backendIndex, attempts.tried, now, includingBackups: mayUseBackup)
        else { return false }
        return chargeRetryBudget(attempts, upstream, at: now)
    }

    private func chargeRetryBudget(_ attempts: Attempts, _ upstream: UnsafePointer<CompiledUpstream>, at now: Instant)
        -> Bool
    {
        attempts.routingTable?.runtime(upstream: upstream.pointee.index)
            .acquireRetry(upstream.pointee.retry.budget, active: upstream.pointee.activeRequests, at: now) == true
    }

    // MARK: - Hedged attempts

    /// Picks another backend for a hedged attempt and reserves capacity there. Returns nil if none is available or the
    /// retry budget is exhausted.
    mutating func reserveHedgeBackend(_ attempts: inout Attempts, for owner: AttemptRequestInfo, at now: Instant)
        -> Int32?
    {
        guard let upstream = attempts.upstream,
            upstream.pointee.hasAlternative(to: attempts.current.backendIndex, attempts.tried, now)
        else { return nil }
        var tried = attempts.tried
        tried.insert(attempts.current.backendIndex)
        let hash = upstream.pointee.algorithm == .ipHash ? StableHash.hash(owner.clientAddress) : 0
        guard let backendIndex = upstream.pointee.pick(clientHash: hash, random: &random, tried: tried, now: now),
            acquireHedgeCapacity(&attempts, upstream, backend: backendIndex)
        else { return nil }
        if chargeRetryBudget(attempts, upstream, at: now) { return backendIndex }
        releaseHedgeCapacity(&attempts, backend: backendIndex)
        return nil
    }

    /// Counts the hedged attempt against the concurrency limits of the backend and the upstream. Returns false if
    /// either is reached.
    private func acquireHedgeCapacity(
        _ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>, backend: Int32
    ) -> Bool {
        let counters = upstream.pointee.backends[Int(backend)].counters
        let active = counters.pointee.activeRequests.add(1, ordering: .relaxed).newValue
        let (gate, limits) = (upstream.pointee.gate, upstream.pointee.limits)
        if active <= upstream.pointee.maxRequestsPerBackend,
            !limits.isSet || (gate.pointee.queueLength == 0 && gate.pointee.tryAcquire(limits))
        {
            attempts.hedged.holdsPermit = limits.isSet
            return true
        }
        counters.pointee.activeRequests.subtract(1, ordering: .relaxed)
        return false
    }

    func releaseHedgeCapacity(_ attempts: inout Attempts, backend: Int32) {
        guard let upstream = attempts.upstream else { return }
        upstream.pointee.backends[Int(backend)].counters.pointee.activeRequests.subtract(1, ordering: .releasing)
        guard attempts.hedged.holdsPermit else { return }
        attempts.hedged.holdsPermit = false
        upstream.pointee.gate.pointee.release()
        wakeNextQueued(attempts)
    }

    // MARK: - Queues for upstreams that are at their concurrency limit or unreachable

    /// Counts the request against the upstream's concurrency limit. Returns false if it has to be queued.
    @inline(__always)
    private func acquirePermit(_ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>) -> Bool {
        if !upstream.pointee.limits.isSet { return true }
        // A request that was woken from the queue goes first. Any other request must line up behind the queued ones.
        guard attempts.wait.isWoken || upstream.pointee.gate.pointee.queueLength == 0,
            upstream.pointee.gate.pointee.tryAcquire(upstream.pointee.limits)
        else { return false }
        attempts.current.holdsPermit = true
        return true
    }

    /// Stops counting the current attempt against the upstream's concurrency limit, if it was counted, and wakes the
    /// next queued request.
    @inline(__always)
    private func releasePermit(_ attempts: inout Attempts) {
        guard attempts.current.holdsPermit, let upstream = attempts.upstream else { return }
        attempts.current.holdsPermit = false
        upstream.pointee.gate.pointee.release()
        wakeNextQueued(attempts)
    }

    @inline(never)
    private func queueForCapacity(
        _ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>, for owner: AttemptRequestInfo,
        at now: Instant
    ) -> BackendAttemptDecision {
        if !attempts.wait.isForCapacity {
            attempts.wait.isForCapacity = true
            attempts.wait.deadline = now + upstream.pointee.limits.queueTimeout
        }
        let decision = enqueue(&attempts, upstream, for: owner, at: now)
        // Check for capacity again: another request may have finished just before this one was queued, and then found
        // no request to wake.
        if case .wait = decision, upstream.pointee.gate.pointee.hasCapacity(upstream.pointee.limits),
            upstream.pointee.hasCapacity(attempts.tried)
        {
            wakeNextQueued(attempts)
        }
        return decision
    }

    /// Adds the request to the upstream's queue, unless that is full. A request that was queued before regains its
    /// position and keeps its deadline.
    private func enqueue(
        _ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>, for owner: AttemptRequestInfo,
        at now: Instant
    ) -> BackendAttemptDecision {
        let (gate, ticket) = (upstream.pointee.gate, attempts.wait.ticket)
        if attempts.current.holdsPermit {
            attempts.current.holdsPermit = false
            gate.pointee.release()
        }
        attempts.wait.isWoken = false
        attempts.wait.isProbing = false
        if ticket == 0 || ticket == Attempts.WaitState.notQueued {
            guard owner.mayQueue,
                let waiter = gate.pointee.enqueue(worker: worker, request: owner.slot, upstream.pointee.limits)
            else {
                attempts.wait = Attempts.WaitState()
                return .queueFull
            }
            attempts.wait.ticket = waiter.ticket
        } else {
            gate.pointee.requeue(UpstreamRequestQueue.Waiter(worker: worker, request: owner.slot, ticket: ticket))
        }
        return continueWaiting(attempts, at: now)
    }

    private func continueWaiting(_ attempts: Attempts, at now: Instant) -> BackendAttemptDecision {
        let remaining = attempts.wait.deadline - now
        return .wait(attempts.wait.isForBackend ? min(remaining, UpstreamOutageProber.probeInterval) : remaining)
    }

    /// Handles the timer of a queued request: wakes requests that may probe a backend, and fails this one if its
    /// deadline has passed.
    func checkQueued(_ attempts: Attempts, at now: Instant) -> BackendAttemptDecision {
        guard let upstream = attempts.upstream else { return .unavailable }
        let isForBackend = attempts.wait.isForBackend
        if isForBackend {
            for _ in 0..<upstream.pointee.gate.pointee.withOutage({ $0.poll(at: now) }) { wakeNextQueued(attempts) }
        }
        guard isForBackend ? hasOutageWaitExpired(attempts, upstream, at: now) : attempts.wait.deadline <= now else {
            return continueWaiting(attempts, at: now)
        }
        upstream.pointee.gate.pointee.timedOut.add(1, ordering: .relaxed)
        return isForBackend || upstream.pointee.outageStart != nil ? .unavailable : .queueTimeout
    }

    /// Wakes the oldest request in the queue of the upstream of `attempts`, on whichever worker owns it.
    private func wakeNextQueued(_ attempts: Attempts) {
        guard let upstream = attempts.upstream, let waiter = upstream.pointee.gate.pointee.dequeue(),
            let table = attempts.routingTable
        else { return }
        postWakeup(waiter, table.runtime(upstream: upstream.pointee.index))
    }

    private func postWakeup(_ waiter: UpstreamRequestQueue.Waiter, _ upstream: SharedUpstreamState) {
        if !allWorkers[waiter.worker].mailbox.post(.wakeQueued(waiter, upstream)) {
            Log.error("proxy: cannot wake a queued request: a worker is stuck and its mailbox is full")
        }
    }

    /// Marks a request in the upstream's queue as woken. If the request has ended since the wakeup was posted, wakes
    /// the next queued request instead and returns false.
    func acceptWakeup(
        _ attempts: inout Attempts, as waiter: UpstreamRequestQueue.Waiter, at upstream: SharedUpstreamState
    ) -> Bool {
        // The wakeup may be stale: the request slot may now hold another request, which could even have the same queue
        // ticket at a different upstream.
        guard attempts.wait.ticket == waiter.ticket, attempts.upstream?.pointee.gate == upstream.gate else {
            passOnWakeup(at: upstream)
            return false
        }
        attempts.wait.isWoken = true
        // The request has waited out part of an outage, so let it try again the backends at which it failed earlier.
        if attempts.wait.isForBackend { attempts.tried = TriedBackends() }
        return true
    }

    /// Wakes the next queued request in place of one that has ended.
    func passOnWakeup(at upstream: SharedUpstreamState) {
        if let next = upstream.gate.pointee.dequeue() { postWakeup(next, upstream) }
    }

    /// Removes a request from its upstream's queue because it ends before it was woken, or before it handled the
    /// wakeup.
    @inline(__always)
    func cancelWaiting(_ attempts: inout Attempts) {
        if attempts.wait.ticket != 0 { leaveQueue(&attempts) }
    }

    @inline(never)
    private func leaveQueue(_ attempts: inout Attempts) {
        let wait = attempts.wait
        attempts.wait = Attempts.WaitState()
        if !wait.isWoken, wait.ticket != Attempts.WaitState.notQueued {
            attempts.upstream?.pointee.gate.pointee.cancel(wait.ticket)
        }
        // A request that was waiting for a reachable backend is leaving the queue. Wake the next one, because the
        // remaining requests may be waiting only for capacity and would never probe the backends.
        if wait.isForBackend { wakeNextQueued(attempts) }
    }

    // MARK: - Upstreams without a reachable backend

    /// Decides what happens to a request for which the load balancer finds no backend.
    @inline(never)
    private mutating func fallBack(
        _ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>, for owner: AttemptRequestInfo,
        at now: Instant
    ) -> BackendAttemptDecision {
        // While the upstream's request queue is draining after an outage, new requests must line up behind the queued ones.
        let isFirst: Bool = attempts.wait.isWoken || upstream.pointee.gate.pointee.queueLength == 0
        switch upstream.pointee.fallback(from: random.next(), tried: attempts.tried) {
        case .suspected(let backend):
            return isFirst ? .connect(backend) : queueForBackend(&attempts, upstream, for: owner, at: now)
        case .full: return queueForCapacity(&attempts, upstream, for: owner, at: now)
        case .allTried: return backOffBeforeSameBackend(&attempts, upstream)
        case .unreachable(let start):
            if isFirst, owner.mayQueue, let busy = upstream.pointee.busyBackend(from: random.next(), at: now) {
                return .connect(busy)
            }
            attempts.recordRestart()
            return probeOrWait(&attempts, upstream, since: start, for: owner, at: now)
        case .noneUsable: return .unavailable
        }
    }

    private mutating func probeOrWait(
        _ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>, since outageStart: Instant,
        for owner: AttemptRequestInfo, at now: Instant
    ) -> BackendAttemptDecision {
        // A request that is probing for the end of an outage tries one backend after another, up to a limit, before it
        // waits again.
        if attempts.wait.isProbing, attempts.tried.count < TriedBackends.capacity / 2,
            let next = upstream.pointee.backendToProbe(from: random.next(), tried: attempts.tried)
        {
            return .connect(next)
        }
        setOutageDeadline(&attempts, upstream, at: now)
        if !owner.isReplayable || (attempts.count > 0 && hasOutageWaitExpired(attempts, upstream, at: now)) {
            return .unavailable
        }
        let isFirst = attempts.wait.isWoken || upstream.pointee.gate.pointee.queueLength == 0
        switch upstream.pointee.gate.pointee.withOutage({ $0.decide(since: outageStart, isFirst: isFirst, at: now) }) {
        case .probe:
            attempts.tried = TriedBackends()
            if let backend = upstream.pointee.backendToProbe(from: random.next(), tried: attempts.tried) {
                attempts.wait.isWoken = true
                return .connect(backend)
            }
            // The upstream has no backend yet, or none is left to probe.
            guard now - outageStart < UpstreamOutageProber.waitWindow else { return .unavailable }
            return queueForBackend(&attempts, upstream, for: owner, at: now)
        case .wait: return queueForBackend(&attempts, upstream, for: owner, at: now)
        case .fail: return .unavailable
        }
    }

    private func queueForBackend(
        _ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>, for owner: AttemptRequestInfo,
        at now: Instant
    ) -> BackendAttemptDecision {
        setOutageDeadline(&attempts, upstream, at: now)
        if upstream.pointee.outageWait == .zero { return .unavailable }
        return enqueue(&attempts, upstream, for: owner, at: now)
    }

    /// Sets the deadline until which the request waits for a reachable backend, unless it already has such a deadline.
    /// If no backend has received the request, the wait counts from the start of its last attempt, so that a slow
    /// connect failure does not extend it.
    private func setOutageDeadline(
        _ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>, at now: Instant
    ) {
        if attempts.wait.isForBackend { return }
        attempts.wait.isForBackend = true
        if attempts.wait.ticket == 0 { attempts.wait.ticket = Attempts.WaitState.notQueued }
        let isUnseen = attempts.count > 0 && attempts.retryCost == .none
        let start = isUnseen ? attempts.current.startedAt : now
        attempts.wait.deadline = UpstreamOutageProber.deadline(of: upstream.pointee.outageWait, from: start)
    }

    private func hasOutageWaitExpired(
        _ attempts: Attempts, _ upstream: UnsafePointer<CompiledUpstream>, at now: Instant
    )
        -> Bool
    {
        let (deadline, wait) = (attempts.wait.deadline, upstream.pointee.outageWait)
        return upstream.pointee.gate.pointee.withOutage { $0.hasExpired(deadline, of: wait, at: now) }
    }

    /// Records that the attempt has connected to its backend. If the attempt is probing an upstream outage, this is a
    /// sign of recovery, so queued requests may wait longer.
    @inline(__always)
    func recordConnected(_ attempts: Attempts) {
        if attempts.wait.isProbing { attempts.upstream?.pointee.gate.pointee.withOutage { $0.recordConnected() } }
    }

    /// Handles the response to a request that probed an unreachable backend: marks the backend as reachable, and wakes
    /// requests that were queued during the outage.
    @inline(never)
    func recordProbeResponse(_ attempts: inout Attempts) {
        guard attempts.wait.isProbing, let upstream = attempts.upstream, let backend = attempts.backend else { return }
        backend.pointee.counters.pointee.recordReached(since: attempts.current.startedAt)
        recordConnected(attempts)
        attempts.wait = Attempts.WaitState()
        for _ in 0..<UpstreamOutageProber.wakeupsPerResponse { wakeNextQueued(attempts) }
        // The load balancer keeps avoiding the recovered backend until the upstream's request queue is empty, so that
        // new requests line up behind the queued ones.
        if upstream.pointee.gate.pointee.queueLength == 0 { backend.pointee.counters.pointee.stopAvoiding() }
    }
}
