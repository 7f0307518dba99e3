import Posix

/// Handling of upstreams with no reachable backend. `OutageProber` decides which requests probe, wait or fail, and this
/// extension carries that out. Healthy traffic never runs this code.
extension Worker where E: ~Copyable {
    /// Returns a last-resort backend when the load balancer finds none. Returns nil if the request has been queued,
    /// delayed or failed instead.
    @inline(never)
    mutating func standIn(_ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>) -> Int32? {
        switch route.pointee.remainder(from: random.next(), tried: request.pointee.tried) {
        case .suspected(let backend):
            // While the queue is draining, new requests must line up behind the queued ones.
            if request.pointee.wait.isCalled || route.pointee.gate.pointee.waiting == 0 { return backend }
            waitForBackend(request, route)
        case .full: waitForRoom(request, route)
        case .tried: pauseAtSameBackend(request, route)
        case .unreachable(let began): return probe(request, route, since: began)
        case .nothing: report(.unavailable, request)
        }
        return nil
    }

    /// Handles a request during an outage. Returns the backend that it should probe, or nil if it has been queued or
    /// failed.
    private mutating func probe(
        _ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>,
        since began: Instant
    ) -> Int32? {
        // A single probe tries all backends in turn, up to a limit.
        if request.pointee.wait.isTrying, request.pointee.tried.count < TriedBackends.capacity / 2,
            let next = route.pointee.unreachable(from: random.next(), tried: request.pointee.tried)
        {
            return next
        }
        beginWaitForBackend(request, route)
        if request.pointee.kept.base == nil || (request.pointee.attempts > 0 && hasWaitedInVain(request, route)) {
            report(.unavailable, request)
            return nil
        }
        let isFirst = request.pointee.wait.isCalled || route.pointee.gate.pointee.waiting == 0
        let present = now
        switch route.pointee.gate.pointee.withOutage({ $0.turn(since: began, isFirst: isFirst, at: present) }) {
        case .tries:
            request.pointee.tried = TriedBackends()
            if let backend = route.pointee.unreachable(from: random.next(), tried: request.pointee.tried) {
                request.pointee.wait.isCalled = true
                return backend
            }
            // The upstream has no backend yet, or none is left to probe.
            if now - began < OutageProber.beginning {
                waitForBackend(request, route)
            } else {
                report(.unavailable, request)
            }
        case .waits: waitForBackend(request, route)
        case .fails: report(.unavailable, request)
        }
        return nil
    }

    /// Sets the deadline until which the request waits for a reachable backend, unless it has one. If no backend has
    /// seen the request, the wait counts from the start of its attempt, so that a slow connect failure does not extend
    /// it.
    func beginWaitForBackend(_ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>) {
        if request.pointee.wait.isForBackend { return }
        request.pointee.wait.isForBackend = true
        if request.pointee.wait.ticket == 0 { request.pointee.wait.ticket = Request.WaitState.unplaced }
        let isUnseen = request.pointee.attempts > 0 && request.pointee.retryCost == .none
        let begin = isUnseen ? request.pointee.attempt.startedAt : now
        request.pointee.wait.end = OutageProber.end(of: route.pointee.retry.waitForBackend, from: begin)
    }

    private mutating func waitForBackend(
        _ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>
    ) {
        beginWaitForBackend(request, route)
        if route.pointee.retry.waitForBackend == .zero { return report(.unavailable, request) }
        _ = standInLine(request, route)
    }

    func hasWaitedInVain(_ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>) -> Bool {
        let (end, wait, now) = (request.pointee.wait.end, route.pointee.retry.waitForBackend, now)
        return route.pointee.gate.pointee.withOutage { $0.isOver(end, of: wait, at: now) }
    }

    func lookForBackend(_ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>) {
        let now = now
        let count = route.pointee.gate.pointee.withOutage { $0.look(at: now) }
        for _ in 0..<count { callNext(request) }
    }

    // MARK: - Probe results

    func noteUnreachable(_ backend: UnsafePointer<BackendSlot>, _ route: UnsafePointer<UpstreamTable>) {
        let now = now
        backend.pointee.counters.pointee.noteUnreachable(at: now)
        route.pointee.gate.pointee.withOutage { $0.failed(at: now) }
    }

    func noteConnected(_ request: UnsafeMutablePointer<Request>) {
        request.pointee.route?.pointee.gate.pointee.withOutage { $0.connected() }
    }

    /// Handles a response to an outage probe: marks the backend as reachable and wakes queued requests.
    @inline(never)
    mutating func noteAnswer(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.wait.isTrying, let route = request.pointee.route,
            let backend = request.pointee.backend
        else { return }
        request.pointee.wait = Request.WaitState()
        backend.pointee.counters.pointee.noteReached(since: request.pointee.attempt.startedAt)
        noteConnected(request)
        for _ in 0..<OutageProber.calledByAnswer { callNext(request) }
        // The backend stays avoided until the queue is empty, so that new requests line up behind the queued ones.
        if route.pointee.gate.pointee.waiting == 0 { backend.pointee.counters.pointee.readmit() }
    }

    // MARK: - Routing tables

    /// Moves a request that was queued to the current routing table, because backends may have been added or removed
    /// meanwhile. Returns false if its upstream no longer exists.
    mutating func adoptPresentTable(_ request: UnsafeMutablePointer<Request>) -> Bool {
        let present = tables.current
        guard let former = request.pointee.table, former != present, let route = request.pointee.route
        else {
            return true
        }
        let table = present.pointee.table.takeUnretainedValue()
        guard let target = table.target(like: route.pointee, of: upstreamName(of: request)) else { return false }
        let sticky = request.pointee.stickyBackend
        if sticky >= 0 {
            let home = route.pointee.backends[Int(sticky)].runtimeID
            let place = table.targets[Int(target)].backends.firstIndex { $0.runtimeID == home }
            request.pointee.stickyBackend = place.map { Int32($0) } ?? -1
        }
        request.pointee.tried = TriedBackends()
        request.pointee.table = present
        request.pointee.target = target
        present.pointee.users += 1
        if request.pointee.planTable == nil {
            // The request continues with its original route plan, so the table that owns the plan must stay alive.
            request.pointee.planTable = former
        } else if tables.end(former) {
            reportOldestTable()
        }
        return true
    }
}
