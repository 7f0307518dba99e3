import Posix
import Synchronization

/// Requests that no backend takes at once: they wait in a line, for room or for a backend that can be reached.
extension Worker where E: ~Copyable {
    /// Takes room for the request. False if it now waits, or was refused.
    @inline(__always)
    mutating func takeRoom(_ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>) -> Bool {
        if !route.pointee.limits.isSet { return true }
        // Whoever was called goes first; all others stand behind those who wait.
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
        // What made room just before could not see that somebody waits.
        if route.pointee.gate.pointee.hasRoom(route.pointee.limits), route.pointee.hasRoom(request.pointee.tried) {
            callNext(request)
        }
    }

    /// Puts the request into the line, or back to its place there, where the time that it may wait goes on. False if it was
    /// refused.
    mutating func standInLine(_ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>) -> Bool {
        if request.pointee.attempt.hasRoom {
            request.pointee.attempt.hasRoom = false
            route.pointee.gate.pointee.leave()
        }
        let ticket = request.pointee.wait.ticket
        request.pointee.wait.isCalled = false
        request.pointee.wait.isTrying = false
        if ticket == 0 || ticket == Request.Wait.unplaced {
            let (slot, limits) = (request.pointee.slot, route.pointee.limits)
            guard let waiter = route.pointee.gate.pointee.wait(worker: index, request: slot, limits) else {
                request.pointee.wait = Request.Wait()
                report(.answered(.overloaded), request)
                return false
            }
            request.pointee.wait.ticket = waiter.ticket
        } else {
            route.pointee.gate.pointee.waitOn(
                WaitingLine.Waiter(worker: index, request: request.pointee.slot, ticket: ticket))
        }
        setWaitingTimer(request)
        return true
    }

    private mutating func setWaitingTimer(_ request: UnsafeMutablePointer<Request>) {
        let rest = request.pointee.wait.end - now
        setTimer(.queue, request, request.pointee.wait.isForBackend ? min(rest, Outage.interval) : rest)
    }

    /// Calls whoever has waited longest for the upstream of this request.
    func callNext(_ request: UnsafeMutablePointer<Request>) {
        guard let table = request.pointee.table, let route = request.pointee.route,
            let waiter = route.pointee.gate.pointee.call()
        else { return }
        call(waiter, table.pointee.table.takeUnretainedValue().runtime(upstream: route.pointee.index))
    }

    private func call(_ waiter: WaitingLine.Waiter, _ upstream: UpstreamRuntime) {
        if !peers[waiter.worker].mailbox.post(.serve(waiter, upstream)) {
            Log.error("proxy: a worker is stuck, its waiting requests are not called")
        }
    }

    /// A request of this worker was called, unless it has left meanwhile; then the next one is.
    mutating func serveWaiting(_ waiter: WaitingLine.Waiter, _ upstream: UpstreamRuntime) {
        let request = requests[waiter.request]
        // Another request can have its place, and a wait of that number at another upstream.
        guard request.pointee.wait.ticket == waiter.ticket, request.pointee.route?.pointee.gate == upstream.gate else {
            if let next = upstream.gate.pointee.call() { call(next, upstream) }
            return
        }
        request.pointee.wait.isCalled = true
        // Whoever failed it before may be back.
        if request.pointee.wait.isForBackend { request.pointee.tried = TriedBackends() }
        if adoptPresentTable(request) { connect(request) } else { report(.unavailable, request) }
    }

    /// It has what it waited for.
    @inline(__always)
    mutating func endWait(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.wait.ticket == 0 { return }
        if request.pointee.timer == .queue { request.pointee.timer = .none }
        if request.pointee.wait.isForBackend {
            request.pointee.wait.isTrying = true
        } else {
            request.pointee.wait = Request.Wait()
        }
    }

    /// The request ends before it was called, or before it took notice.
    @inline(__always)
    mutating func giveUpWaiting(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.wait.ticket == 0 { return }
        leaveLine(request)
    }

    @inline(never)
    private mutating func leaveLine(_ request: UnsafeMutablePointer<Request>) {
        let wait = request.pointee.wait
        request.pointee.wait = Request.Wait()
        if !wait.isCalled, wait.ticket != Request.Wait.unplaced {
            request.pointee.route?.pointee.gate.pointee.giveUp(wait.ticket)
        }
        // Those behind it may wait for room alone, and would not look whether a backend is back.
        if wait.isForBackend { callNext(request) }
    }

    /// Sees whether those who wait may go on, and whether this one has waited for as long as it may.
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

    /// The request has left its backend, or given up.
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
