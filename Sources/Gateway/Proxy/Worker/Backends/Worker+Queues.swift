import HTTP
import Model
import Posix
import Synchronization

/// Queueing of requests that no backend can take right now, because the upstream is at its concurrency limit or
/// unreachable.
extension Worker where E: ~Copyable {
    /// Counts the request against the upstream's concurrency limit. Returns false if it has been queued or rejected
    /// instead.
    @inline(__always)
    mutating func acquireUpstreamPermit(
        _ request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>
    ) -> Bool {
        if !upstream.pointee.limits.isSet { return true }
        // A request that was woken from the queue goes first. Any other request must line up behind the queued ones.
        if request.pointee.wait.isWoken || upstream.pointee.gate.pointee.queueLength == 0,
            upstream.pointee.gate.pointee.tryAcquire(upstream.pointee.limits)
        {
            request.pointee.attempt.holdsPermit = true
            return true
        }
        queueForCapacity(request, upstream)
        return false
    }

    mutating func queueForCapacity(_ request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>) {
        if !request.pointee.wait.isForCapacity {
            request.pointee.wait.isForCapacity = true
            request.pointee.wait.deadline = now + upstream.pointee.limits.queueTimeout
        }
        guard enqueueRequest(request, upstream) else { return }
        // Check again, because a request that released capacity just before this one was queued did not see it.
        if upstream.pointee.gate.pointee.hasCapacity(upstream.pointee.limits),
            upstream.pointee.hasCapacity(request.pointee.tried)
        {
            wakeNextQueued(request)
        }
    }

    /// Adds the request to the upstream's queue. A request that was queued before regains its position and keeps its
    /// deadline. Returns false if the queue is full and the request was rejected.
    mutating func enqueueRequest(_ request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>)
        -> Bool
    {
        if request.pointee.attempt.holdsPermit {
            request.pointee.attempt.holdsPermit = false
            upstream.pointee.gate.pointee.release()
        }
        let ticket = request.pointee.wait.ticket
        request.pointee.wait.isWoken = false
        request.pointee.wait.isProbing = false
        if ticket == 0 || ticket == Request.WaitState.notQueued {
            let (slot, limits) = (request.pointee.slot, upstream.pointee.limits)
            guard let waiter = upstream.pointee.gate.pointee.enqueue(worker: index, request: slot, limits) else {
                request.pointee.wait = Request.WaitState()
                handleEvent(.respondedLocally(.queueFull), request)
                return false
            }
            request.pointee.wait.ticket = waiter.ticket
        } else {
            upstream.pointee.gate.pointee.requeue(
                RequestQueue.Waiter(worker: index, request: request.pointee.slot, ticket: ticket))
        }
        armQueueTimer(request)
        return true
    }

    private mutating func armQueueTimer(_ request: UnsafeMutablePointer<Request>) {
        let remaining = request.pointee.wait.deadline - now
        setTimer(
            .queue, request, request.pointee.wait.isForBackend ? min(remaining, OutageProber.probeInterval) : remaining)
    }

    /// Wakes the oldest request in the queue of this request's upstream, on whichever worker owns it.
    func wakeNextQueued(_ request: UnsafeMutablePointer<Request>) {
        guard let table = request.pointee.table, let upstream = request.pointee.upstream,
            let waiter = upstream.pointee.gate.pointee.dequeue()
        else { return }
        postWakeup(waiter, table.pointee.table.takeUnretainedValue().runtime(upstream: upstream.pointee.index))
    }

    private func postWakeup(_ waiter: RequestQueue.Waiter, _ upstreamRuntime: UpstreamRuntime) {
        if !allWorkers[waiter.worker].mailbox.post(.wakeQueued(waiter, upstreamRuntime)) {
            Log.error("proxy: cannot wake a queued request: a worker is stuck and its mailbox is full")
        }
    }

    /// Resumes a queued request of this worker that has been woken. If the request has ended meanwhile, the wakeup
    /// passes to the next one.
    mutating func handleWakeup(_ waiter: RequestQueue.Waiter, _ upstreamRuntime: UpstreamRuntime) {
        let request = requests[waiter.request]
        // The slot may now hold another request, which could even have the same ticket at a different upstream.
        guard request.pointee.wait.ticket == waiter.ticket,
            request.pointee.upstream?.pointee.gate == upstreamRuntime.gate
        else {
            if let next = upstreamRuntime.gate.pointee.dequeue() { postWakeup(next, upstreamRuntime) }
            return
        }
        request.pointee.wait.isWoken = true
        // The backends at which the request failed earlier may have recovered.
        if request.pointee.wait.isForBackend { request.pointee.tried = TriedBackends() }
        if moveToCurrentTable(request) { connectToBackend(request) } else { handleEvent(.unavailable, request) }
    }

    /// Ends the wait of a request that is starting an attempt. If it was waiting out an outage, the attempt becomes a
    /// probe.
    @inline(__always)
    mutating func finishWaiting(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.wait.ticket == 0 { return }
        if request.pointee.timer == .queue { request.pointee.timer = .none }
        if request.pointee.wait.isForBackend {
            request.pointee.wait.isProbing = true
        } else {
            request.pointee.wait = Request.WaitState()
        }
    }

    /// Removes a request from the queue because it ends before it was woken, or before it handled the wakeup.
    @inline(__always)
    mutating func cancelWaiting(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.wait.ticket == 0 { return }
        leaveQueue(request)
    }

    @inline(never)
    private mutating func leaveQueue(_ request: UnsafeMutablePointer<Request>) {
        let wait = request.pointee.wait
        request.pointee.wait = Request.WaitState()
        if !wait.isWoken, wait.ticket != Request.WaitState.notQueued {
            request.pointee.upstream?.pointee.gate.pointee.cancel(wait.ticket)
        }
        // Wake the next request, because the remaining ones may be waiting only for capacity and would never probe the
        // backends.
        if wait.isForBackend { wakeNextQueued(request) }
    }

    /// Handles the timer of a queued request: wakes requests that may probe a backend, and fails this one if its
    /// deadline has passed.
    mutating func handleQueueTimer(_ request: UnsafeMutablePointer<Request>) {
        guard let upstream = request.pointee.upstream else { return }
        let isForBackend = request.pointee.wait.isForBackend
        if isForBackend { wakeProbingRequests(request, upstream) }
        guard isForBackend ? hasOutageWaitExpired(request, upstream) : request.pointee.wait.deadline <= now else {
            return armQueueTimer(request)
        }
        upstream.pointee.gate.pointee.timedOut.add(1, ordering: .relaxed)
        let isOutage = isForBackend || upstream.pointee.outageStart != nil
        handleEvent(isOutage ? .unavailable : .respondedLocally(.queueTimeout), request)
    }

    /// Releases the attempt's share of the upstream's concurrency limit, if it holds one, and wakes the next queued
    /// request.
    @inline(__always)
    mutating func releaseUpstreamPermit(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.attempt.holdsPermit, let upstream = request.pointee.upstream else { return }
        request.pointee.attempt.holdsPermit = false
        releasePermitAndWake(request, upstream)
    }

    func releasePermitAndWake(_ request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>) {
        upstream.pointee.gate.pointee.release()
        wakeNextQueued(request)
    }
}
