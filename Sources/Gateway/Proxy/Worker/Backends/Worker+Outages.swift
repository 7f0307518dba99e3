import HTTP
import Model
import Posix

/// Handling of upstreams with no reachable backend. `OutageProber` decides which requests probe, wait or fail, and this
/// extension carries that out. Healthy traffic never runs this code.
extension Worker where E: ~Copyable {
    /// Returns a last-resort backend when the load balancer finds none. Returns nil if the request has been queued,
    /// delayed or failed instead.
    @inline(never)
    mutating func pickFallbackBackend(
        _ request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>
    ) -> Int32? {
        switch upstream.pointee.fallback(from: random.next(), tried: request.pointee.tried) {
        case .suspected(let backend):
            // While the queue is draining, new requests must line up behind the queued ones.
            if request.pointee.wait.isWoken || upstream.pointee.gate.pointee.queueLength == 0 { return backend }
            queueForBackend(request, upstream)
        case .full: queueForCapacity(request, upstream)
        case .allTried: backOffBeforeSameBackend(request, upstream)
        case .unreachable(let outageStart): return pickProbeBackend(request, upstream, since: outageStart)
        case .noneUsable: handleEvent(.unavailable, request)
        }
        return nil
    }

    /// Handles a request during an outage. Returns the backend that it should probe, or nil if it has been queued or
    /// failed.
    private mutating func pickProbeBackend(
        _ request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>,
        since outageStart: Instant
    ) -> Int32? {
        // A single probe tries all backends in turn, up to a limit.
        if request.pointee.wait.isProbing, request.pointee.tried.count < TriedBackends.capacity / 2,
            let next = upstream.pointee.backendToProbe(from: random.next(), tried: request.pointee.tried)
        {
            return next
        }
        setOutageDeadline(request, upstream)
        if request.pointee.replayBuffer.base == nil
            || (request.pointee.attempts > 0 && hasOutageWaitExpired(request, upstream))
        {
            handleEvent(.unavailable, request)
            return nil
        }
        let isFirst = request.pointee.wait.isWoken || upstream.pointee.gate.pointee.queueLength == 0
        let currentTime = now
        switch upstream.pointee.gate.pointee.withOutage({
            $0.decide(since: outageStart, isFirst: isFirst, at: currentTime)
        }) {
        case .probe:
            request.pointee.tried = TriedBackends()
            if let backend = upstream.pointee.backendToProbe(from: random.next(), tried: request.pointee.tried) {
                request.pointee.wait.isWoken = true
                return backend
            }
            // The upstream has no backend yet, or none is left to probe.
            if now - outageStart < OutageProber.waitWindow {
                queueForBackend(request, upstream)
            } else {
                handleEvent(.unavailable, request)
            }
        case .wait: queueForBackend(request, upstream)
        case .fail: handleEvent(.unavailable, request)
        }
        return nil
    }

    /// Sets the deadline until which the request waits for a reachable backend, unless it has one. If no backend has
    /// seen the request, the wait counts from the start of its attempt, so that a slow connect failure does not extend
    /// it.
    func setOutageDeadline(_ request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>) {
        if request.pointee.wait.isForBackend { return }
        request.pointee.wait.isForBackend = true
        if request.pointee.wait.ticket == 0 { request.pointee.wait.ticket = Request.WaitState.notQueued }
        let isUnseen = request.pointee.attempts > 0 && request.pointee.retryCost == .none
        let start = isUnseen ? request.pointee.attempt.startedAt : now
        request.pointee.wait.deadline = OutageProber.deadline(of: upstream.pointee.retry.waitForBackend, from: start)
    }

    private mutating func queueForBackend(
        _ request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>
    ) {
        setOutageDeadline(request, upstream)
        if upstream.pointee.retry.waitForBackend == .zero { return handleEvent(.unavailable, request) }
        _ = enqueueRequest(request, upstream)
    }

    func hasOutageWaitExpired(_ request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>)
        -> Bool
    {
        let (deadline, wait, now) = (request.pointee.wait.deadline, upstream.pointee.retry.waitForBackend, now)
        return upstream.pointee.gate.pointee.withOutage { $0.hasExpired(deadline, of: wait, at: now) }
    }

    func wakeProbingRequests(_ request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>) {
        let now = now
        let count = upstream.pointee.gate.pointee.withOutage { $0.poll(at: now) }
        for _ in 0..<count { wakeNextQueued(request) }
    }

    // MARK: - Probe results

    func recordUnreachable(_ backend: UnsafePointer<BackendSlot>, _ upstream: UnsafePointer<UpstreamTable>) {
        let now = now
        backend.pointee.counters.pointee.recordUnreachable(at: now)
        upstream.pointee.gate.pointee.withOutage { $0.recordFailure(at: now) }
    }

    func recordProbeConnected(_ request: UnsafeMutablePointer<Request>) {
        request.pointee.upstream?.pointee.gate.pointee.withOutage { $0.recordConnected() }
    }

    /// Handles a response to an outage probe: marks the backend as reachable and wakes queued requests.
    @inline(never)
    mutating func recordProbeResponse(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.wait.isProbing, let upstream = request.pointee.upstream,
            let backend = request.pointee.backend
        else { return }
        request.pointee.wait = Request.WaitState()
        backend.pointee.counters.pointee.recordReached(since: request.pointee.attempt.startedAt)
        recordProbeConnected(request)
        for _ in 0..<OutageProber.wakeupsPerResponse { wakeNextQueued(request) }
        // The backend stays avoided until the queue is empty, so that new requests line up behind the queued ones.
        if upstream.pointee.gate.pointee.queueLength == 0 { backend.pointee.counters.pointee.stopAvoiding() }
    }

    // MARK: - Routing tables

    /// Moves a request that was queued to the current routing table, because backends may have been added or removed
    /// meanwhile. Returns false if its upstream no longer exists.
    mutating func moveToCurrentTable(_ request: UnsafeMutablePointer<Request>) -> Bool {
        let current = tables.current
        guard let previous = request.pointee.table, previous != current, let upstream = request.pointee.upstream
        else {
            return true
        }
        let table = current.pointee.table.takeUnretainedValue()
        guard let target = table.target(matching: upstream.pointee, of: upstreamName(of: request)) else { return false }
        let sticky = request.pointee.stickyBackend
        if sticky >= 0 {
            let stickyID = upstream.pointee.backends[Int(sticky)].runtimeID
            let newIndex = table.targets[Int(target)].backends.firstIndex { $0.runtimeID == stickyID }
            request.pointee.stickyBackend = newIndex.map { Int32($0) } ?? -1
        }
        request.pointee.tried = TriedBackends()
        request.pointee.table = current
        request.pointee.upstreamIndex = target
        current.pointee.activeRequests += 1
        if request.pointee.planTable == nil {
            // The request continues with its original route plan, so the table that owns the plan must stay alive.
            request.pointee.planTable = previous
        } else if tables.endRequest(previous) {
            publishOldestGeneration()
        }
        return true
    }
}
