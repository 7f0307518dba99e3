import Model
import Posix
import Synchronization

/// Queueing of requests that no backend can take right now, because the upstream is at its concurrency limit or
/// unreachable.
extension AttemptScheduler {
    /// Counts the request against the upstream's concurrency limit. Returns false if it has to be queued.
    @inline(__always)
    func acquirePermit(_ attempts: inout Attempts, _ upstream: UnsafePointer<CompiledUpstream>) -> Bool {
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
    func releasePermit(_ attempts: inout Attempts) {
        guard attempts.current.holdsPermit, let upstream = attempts.upstream else { return }
        attempts.current.holdsPermit = false
        upstream.pointee.gate.pointee.release()
        wakeNextQueued(attempts)
    }

    @inline(never)
    func queueForCapacity(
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
    func enqueue(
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
    func wakeNextQueued(_ attempts: Attempts) {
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
}
