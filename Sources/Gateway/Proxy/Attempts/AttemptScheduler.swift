import HTTP
import Model
import Posix
import Synchronization

/// Decides which backend gets a request's next attempt and when: load balancing, retries, concurrency limits and
/// outages. It does no I/O; the worker carries out each `BackendAttemptDecision`.
struct AttemptScheduler {
    /// The index of the worker that owns this scheduler.
    let worker: Int
    /// The handles of all workers, because a queued request may belong to any of them.
    let allWorkers: [WorkerHandle]
    let counters: UnsafeMutablePointer<WorkerCounters>
    /// How long the load balancer steers requests away from a backend that could not be reached.
    let avoidance: Nanoseconds
    var random: RandomSource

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
        if attempts.count > upstream.pointee.retries {
            return attempts.retryCost == .none ? retryUnseen(&attempts, upstream, for: owner, at: now) : .unavailable
        }
        if attempts.retryCost == .due, !chargeRetryBudget(attempts, upstream, at: now) { return .unavailable }
        let delay =
            attempts.retryCost == .none
            ? .zero : upstream.pointee.retry.backoffDelay(before: attempts.count, random: &random)
        return delay == .zero ? selectBackend(&attempts, for: owner, at: now) : .backOff(delay)
    }

    /// Continues retrying a request that has used all its attempts without reaching any backend. Such attempts put no
    /// load on backends, so they are limited only by `waitForBackend`.
    private mutating func retryUnseen(
        _ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>, for owner: AttemptRequestInfo,
        at now: Instant
    ) -> BackendAttemptDecision {
        let wait = upstream.pointee.retry.waitForBackend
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
    mutating func backOffBeforeSameBackend(_ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>)
        -> BackendAttemptDecision
    {
        releasePermit(&attempts)
        attempts.tried = TriedBackends()
        return .backOff(upstream.pointee.retry.backoffDelayForSameBackend(before: attempts.count, random: &random))
    }

    /// Charges the upstream's retry budget in advance for a retry at another backend. Returns false if there is no
    /// other backend, or if the request's attempts or the budget are used up.
    func reserveRetryAtOtherBackend(_ attempts: Attempts, at now: Instant) -> Bool {
        guard let upstream = attempts.upstream, attempts.count <= upstream.pointee.retries,
            upstream.pointee.hasAlternative(to: attempts.current.backendIndex, attempts.tried, now)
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
}
