import Posix

extension Worker where E: ~Copyable {
    /// Feeds an event into the request's `Exchange` state machine, and performs the resulting actions.
    @inline(__always)
    mutating func report(_ event: ExchangeEvent, _ request: UnsafeMutablePointer<Request>) {
        assertInvariant(request.pointee.brokenInvariant == nil, "\(request.pointee.brokenInvariant ?? "") at \(event)")
        let actions = request.pointee.exchange.handle(event)
        perform(actions, request)
    }

    /// Performs the exchange actions that need no message bytes. The caller that holds the bytes performs the others:
    /// `forwardRequestBody`, `forwardInterim`, `forwardResponse` and `forwardResponseBody`.
    mutating func perform(_ actions: ExchangeActions, _ request: UnsafeMutablePointer<Request>) {
        if actions.isEmpty { return }
        if actions.contains(.keepUpstream) { keepUpstream(of: request) }
        if actions.contains(.discardUpstream) {
            if !actions.contains(.retry) { endRace(request) }
            discardUpstream(of: request)
        }
        if actions.contains(.connect) { return connect(request) }
        if actions.contains(.retry) { return retry(request) }
        if actions.contains(.forwardRequest) { forwardRequest(request) }
        if actions.contains(.halfCloseUpstream) { engine.finishSending(request.pointee.attempt.upstream) }
        if actions.contains(.halfCloseClient) { engine.finishSending(request.pointee.client) }
        if actions.contains(.endResponse) { endResponse(request) }
        if actions.contains(.respond) {
            if request.pointee.cacheUse == .stale, answersInstead(request) { return }
            respond(request)
        }
        if !actions.isDisjoint(with: .endings) { end(request, with: actions) }
    }

    /// Ends the request, and then keeps the client connection alive, closes it or resets it.
    private mutating func end(_ request: UnsafeMutablePointer<Request>, with actions: ExchangeActions) {
        let (slot, client) = (request.pointee.client, clients[request.pointee.client])
        let next = client.pointee.session.next(after: actions, request.pointee.replyFraming)
        if next != .request { countIfCutShort(request) }
        if actions.contains(.cutShort), request.pointee.isCall { cutCallShort(request) }
        end(request)
        switch next {
        case .request: nextRequest(slot, client)
        case .close: finishClient(slot, client)
        case .reset: closeClient(slot, .reset)
        }
    }

    /// Counts a response whose connection ends before the response is complete. Tunnels are excluded, since they always
    /// end that way.
    private func countIfCutShort(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.table != nil, request.pointee.status >= 200,
            !request.pointee.isReplyEnded
        {
            counters.pointee.cutShort.increase()
        }
    }

    /// Releases a request and everything that it holds. Its slot is not reused before the next engine completion.
    @inline(__always)
    private mutating func end(_ request: UnsafeMutablePointer<Request>) {
        assertInvariant(
            request.pointee.attempt.upstream == .none && request.pointee.second.upstream == .none,
            "backend connections must be released before their request")
        dropKeptRequest(request)
        giveUpWaiting(request)
        if let pipe = request.pointee.pipe {
            request.pointee.pipe = nil
            pipes.giveBack(pipe)
        }
        if let entry = request.pointee.logEntry {
            request.pointee.logEntry = nil
            entry.pointee.failure = request.pointee.exchange.failure
            accessLog.end(entry, client: request.pointee.address, now: now)
        }
        if request.pointee.isAddressCounted { admission.leave(from: request.pointee.address) }
        if let table = request.pointee.table {
            count(request)
            if request.pointee.facts.base != nil || request.pointee.token != nil { endSteps(request) }
            if let planTable = request.pointee.planTable, tables.end(planTable) { reportOldestTable() }
            counters.pointee.activeRequests.change(by: -1)
            if tables.end(table) { reportOldestTable() }
        }
        let client = clients[request.pointee.client]
        client.pointee.session.isRequestRead = request.pointee.exchange.requestEnded
        client.pointee.request = .none
        request.pointee.client = .none
        requestTimers.cancel(request.pointee.slot)
        requests.remove(request.pointee.slot)
    }

    @inline(__always)
    private func count(_ request: UnsafeMutablePointer<Request>) {
        if let plan = request.pointee.plan {
            RouteCounters(plan.pointee.cells, worker: index).count(
                status: request.pointee.status, duration: now - request.pointee.startedAt)
        }
        guard let route = request.pointee.route, request.pointee.cacheUse != .hit || request.pointee.attempts > 0 else {
            return
        }
        UpstreamCounters(route.pointee.cells, worker: index).count(
            status: request.pointee.status, request.pointee.exchange.failure?.failure,
            duration: now - request.pointee.startedAt, bytesReceived: request.pointee.receivedBytes,
            bytesSent: request.pointee.sentBytes)
    }

    func countRetry(at route: UnsafePointer<UpstreamTable>) {
        counters.pointee.retries.increase()
        UpstreamCounters(route.pointee.cells, worker: index).countRetry()
    }
}
