import Model
import Posix

/// Scheduling of requests for upstreams that have no reachable backend. `UpstreamOutageProber` decides which requests
/// try a backend to see whether it has recovered, and which wait or fail.
extension AttemptScheduler {
    /// Decides what happens to a request for which the load balancer finds no backend.
    @inline(never)
    mutating func fallBack(
        _ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>, for owner: AttemptRequestInfo,
        at now: Instant
    ) -> BackendAttemptDecision {
        switch upstream.pointee.fallback(from: random.next(), tried: attempts.tried) {
        case .suspected(let backend):
            // While the upstream's request queue is draining after an outage, new requests must line up behind the
            // queued ones.
            if attempts.wait.isWoken || upstream.pointee.gate.pointee.queueLength == 0 { return .connect(backend) }
            return queueForBackend(&attempts, upstream, for: owner, at: now)
        case .full: return queueForCapacity(&attempts, upstream, for: owner, at: now)
        case .allTried: return backOffBeforeSameBackend(&attempts, upstream)
        case .unreachable(let start): return probeOrWait(&attempts, upstream, since: start, for: owner, at: now)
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
        if upstream.pointee.retry.waitForBackend == .zero { return .unavailable }
        return enqueue(&attempts, upstream, for: owner, at: now)
    }

    /// Sets the deadline until which the request waits for a reachable backend, unless it already has such a deadline.
    /// If no backend has received the request, the wait counts from the start of its last attempt, so that a slow
    /// connect failure does not extend it.
    func setOutageDeadline(_ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>, at now: Instant) {
        if attempts.wait.isForBackend { return }
        attempts.wait.isForBackend = true
        if attempts.wait.ticket == 0 { attempts.wait.ticket = Attempts.WaitState.notQueued }
        let isUnseen = attempts.count > 0 && attempts.retryCost == .none
        let start = isUnseen ? attempts.current.startedAt : now
        attempts.wait.deadline = UpstreamOutageProber.deadline(of: upstream.pointee.retry.waitForBackend, from: start)
    }

    func hasOutageWaitExpired(_ attempts: Attempts, _ upstream: UnsafePointer<CompiledUpstream>, at now: Instant)
        -> Bool
    {
        let (deadline, wait) = (attempts.wait.deadline, upstream.pointee.retry.waitForBackend)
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
