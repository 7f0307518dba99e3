import Posix
import Synchronization

/// Queueing of requests that no backend can take right now, because the upstream is at its concurrency limit or
/// unreachable.
extension Worker where E: ~Copyable {
    /// Counts the request against the upstream's concurrency limit. Returns false if it has been queued or rejected
    /// instead.
    @inline(__always)
    mutating func takeRoom(_ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>) -> Bool {
        if !route.pointee.limits.isSet { return true }
        // A request that was woken from the queue goes first. Any other request must line up behind the queued ones.
        if request.pointee.wait.isCalled || route.pointee.gate.pointee.waiting == 0,
            route.pointee.gate.pointee.enter(route.pointee.limits)
        {
            request.pointee.attempt.hasRoom = true
            return true
        }
        waitForRoom(request, route)
        return false
    }

    mutating func waitForRoom(_ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>) {
        if !request.pointee.wait.isForRoom {
            request.pointee.wait.isForRoom = true
            request.pointee.wait.end = now + route.pointee.limits.queueTimeout
        }
        guard standInLine(request, route) else { return }
        // Check again, because a request that released capacity just before this one was queued did not see it.
        if route.pointee.gate.pointee.hasRoom(route.pointee.limits), route.pointee.hasRoom(request.pointee.tried) {
            callNext(request)
        }
    }

    /// Adds the request to the upstream's queue. A request that was queued before regains its position and keeps its
    /// deadline. Returns false if the queue is full and the request was rejected.
    mutating func standInLine(_ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>) -> Bool {
        if request.pointee.attempt.hasRoom {
            request.pointee.attempt.hasRoom = false
            route.pointee.gate.pointee.leave()
        }
        let ticket = request.pointee.wait.ticket
        request.pointee.wait.isCalled = false
        request.pointee.wait.isTrying = false
        if ticket == 0 || ticket == Request.WaitState.unplaced {
            let (slot, limits) = (request.pointee.slot, route.pointee.limits)
            guard let waiter = route.pointee.gate.pointee.wait(worker: index, request: slot, limits) else {
                request.pointee.wait = Request.WaitState()
                report(.answered(.overloaded), request)
                return false
            }
            request.pointee.wait.ticket = waiter.ticket
        } else {
            route.pointee.gate.pointee.waitOn(
                RequestQueue.Waiter(worker: index, request: request.pointee.slot, ticket: ticket))
        }
        setWaitingTimer(request)
        return true
    }

    private mutating func setWaitingTimer(_ request: UnsafeMutablePointer<Request>) {
        let rest = request.pointee.wait.end - now
        setTimer(.queue, request, request.pointee.wait.isForBackend ? min(rest, OutageProber.interval) : rest)
    }

    /// Wakes the oldest request in the queue of this request's upstream, on whichever worker owns it.
    func callNext(_ request: UnsafeMutablePointer<Request>) {
        guard let table = request.pointee.table, let route = request.pointee.route,
            let waiter = route.pointee.gate.pointee.call()
        else { return }
        call(waiter, table.pointee.table.takeUnretainedValue().runtime(upstream: route.pointee.index))
    }

    private func call(_ waiter: RequestQueue.Waiter, _ upstream: UpstreamRuntime) {
        if !peers[waiter.worker].mailbox.post(.serve(waiter, upstream)) {
            Log.error("proxy: cannot wake a queued request: a worker is stuck and its mailbox is full")
        }
    }

    /// Resumes a queued request of this worker that has been woken. If the request has ended meanwhile, the wakeup
    /// passes to the next one.
    mutating func serveWaiting(_ waiter: RequestQueue.Waiter, _ upstream: UpstreamRuntime) {
        let request = requests[waiter.request]
        // The slot may now hold another request, which could even have the same ticket at a different upstream.
        guard request.pointee.wait.ticket == waiter.ticket, request.pointee.route?.pointee.gate == upstream.gate else {
            if let next = upstream.gate.pointee.call() { call(next, upstream) }
            return
        }
        request.pointee.wait.isCalled = true
        // The backends at which the request failed earlier may have recovered.
        if request.pointee.wait.isForBackend { request.pointee.tried = TriedBackends() }
        if adoptPresentTable(request) { connect(request) } else { report(.unavailable, request) }
    }

    /// Ends the wait of a request that is starting an attempt. If it was waiting out an outage, the attempt becomes a
    /// probe.
    @inline(__always)
    mutating func endWait(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.wait.ticket == 0 { return }
        if request.pointee.timer == .queue { request.pointee.timer = .none }
        if request.pointee.wait.isForBackend {
            request.pointee.wait.isTrying = true
        } else {
            request.pointee.wait = Request.WaitState()
        }
    }

    /// Removes a request from the queue because it ends before it was woken, or before it handled the wakeup.
    @inline(__always)
    mutating func giveUpWaiting(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.wait.ticket == 0 { return }
        leaveLine(request)
    }

    @inline(never)
    private mutating func leaveLine(_ request: UnsafeMutablePointer<Request>) {
        let wait = request.pointee.wait
        request.pointee.wait = Request.WaitState()
        if !wait.isCalled, wait.ticket != Request.WaitState.unplaced {
            request.pointee.route?.pointee.gate.pointee.giveUp(wait.ticket)
        }
        // Wake the next request, because the remaining ones may be waiting only for capacity and would never probe the
        // backends.
        if wait.isForBackend { callNext(request) }
    }

    /// Handles the timer of a queued request: wakes requests that may probe a backend, and fails this one if its
    /// deadline has passed.
    mutating func queueTimeout(_ request: UnsafeMutablePointer<Request>) {
        guard let route = request.pointee.route else { return }
        let isForBackend = request.pointee.wait.isForBackend
        if isForBackend { lookForBackend(request, route) }
        guard isForBackend ? hasWaitedInVain(request, route) : request.pointee.wait.end <= now else {
            return setWaitingTimer(request)
        }
        route.pointee.gate.pointee.timedOut.add(1, ordering: .relaxed)
        let isOut = isForBackend || route.pointee.outageBegin != nil
        report(isOut ? .unavailable : .answered(.waitedTooLong), request)
    }

    /// Releases the attempt's share of the upstream's concurrency limit, if it holds one, and wakes the next queued
    /// request.
    @inline(__always)
    mutating func giveBackRoom(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.attempt.hasRoom, let route = request.pointee.route else { return }
        request.pointee.attempt.hasRoom = false
        makeRoom(request, route)
    }

    func makeRoom(_ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>) {
        route.pointee.gate.pointee.leave()
        callNext(request)
    }
}
