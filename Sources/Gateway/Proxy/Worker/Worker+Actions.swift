import HTTP
import Posix

extension Worker where E: ~Copyable {
    /// Feeds an event into the request's `Exchange` state machine, and performs the resulting actions.
    @inline(__always)
    mutating func handleEvent(_ event: ExchangeEvent, _ request: UnsafeMutablePointer<Request>) {
        assertInvariant(
            request.pointee.violatedInvariant == nil, "\(request.pointee.violatedInvariant ?? "") at \(event)")
        let actions = request.pointee.exchange.handle(event)
        perform(actions, request)
    }

    /// Performs the exchange actions that need no message bytes. Heads and bodies are forwarded by the
    /// caller that holds their bytes.
    mutating func perform(_ actions: ExchangeActions, _ request: UnsafeMutablePointer<Request>) {
        if actions.isEmpty { return }
        if request.pointee.isTCP { return performForTCP(actions, request) }
        if actions.contains(.poolBackend) { poolBackendConnection(of: request) }
        if actions.contains(.discardBackend) {
            if !actions.contains(.retry) { endHedging(request) }
            discardBackendConnection(of: request)
        }
        if actions.contains(.connect) { return connectToBackend(request) }
        if actions.contains(.retry) { return retry(request) }
        if actions.contains(.forwardRequest) { return forwardRequest(request) }
        if request.pointee.isSubrequest {
            if !actions.isDisjoint(with: .terminalActions) { finishSubrequest(request, with: actions) }
            return
        }
        if actions.contains(.halfCloseBackend) { engine.finishSending(request.pointee.backendConnection) }
        if actions.contains(.halfCloseClient) { engine.finishSending(request.pointee.client) }
        if actions.contains(.endResponse) { endResponse(request) }
        if !actions.isDisjoint(with: [.readRequestBody, .awaitUpload, .resumeResponse]) {
            performForUpload(actions, request)
        }
        if actions.contains(.respond) {
            if request.pointee.cacheStatus == .stale, serveStaleOnError(request) { return }
            sendLocalResponse(request)
        }
        if actions.isDisjoint(with: .terminalActions) { return }
        if let buffer = request.pointee.response.buffer, !actions.contains(.abandon) {
            return flushBufferedResponse(request, buffer)
        }
        finishExchange(request, with: actions)
    }

    /// Ends the request, and then keeps the client connection alive, closes it or resets it.
    private mutating func finishExchange(_ request: UnsafeMutablePointer<Request>, with actions: ExchangeActions) {
        let (slot, client) = (request.pointee.client, clients[request.pointee.client])
        let next = client.pointee.session.endRequest(
            with: actions, request.pointee.response.framing, isRead: request.pointee.exchange.requestEnded)
        if next != .keepAlive { countIfTruncated(request) }
        if actions.contains(.truncate), request.pointee.isGRPC { abortGRPCResponse(request) }
        if request.pointee.table != nil { counters.pointee.activeRequests.change(by: -1) }
        client.pointee.request = .none
        releaseRequest(request)
        switch next {
        case .keepAlive: awaitNextRequest(slot, client)
        case .close: closeClientGracefully(slot, client)
        case .reset: closeClient(slot, .reset)
        }
    }

    /// Counts a response whose connection ends before the response is complete. Tunnels are excluded, since they always
    /// end that way.
    private func countIfTruncated(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.table != nil, request.pointee.response.status >= 200,
            !request.pointee.response.isEnded
        {
            counters.pointee.truncatedResponses.increase()
        }
    }

    /// Releases a request and everything that it holds. Its slot may be reused by the next request or subrequest.
    @inline(__always)
    mutating func releaseRequest(_ request: UnsafeMutablePointer<Request>) {
        assertInvariant(
            request.pointee.backendConnection == .none && request.pointee.attempts.hedged.connection == .none,
            "backend connections must be released before their request")
        if request.pointee.body.buffer != nil || request.pointee.response.buffer != nil { releaseBodyBuffers(request) }
        releaseReplayBuffer(request)
        scheduler.cancelWaiting(&request.pointee.attempts)
        if let filter = request.pointee.response.filter {
            request.pointee.response.filter = nil
            if filter.pointee.coding != nil { overload.recordCompressed(request, at: now) }
            bodyFilters.release(filter)
        }
        if recorder.needsRecord(of: request, at: now) {
            recorder.record(request, on: clients[request.pointee.client], at: now)
        }
        request.pointee.history.release(to: &buffers)
        if request.pointee.isAddressCounted { admission.release(from: request.pointee.clientAddress) }
        if let table = request.pointee.table {
            statistics.count(request, at: now)
            releaseStepState(request)
            if let planTable = request.pointee.planTable, tables.endRequest(planTable) { publishOldestGeneration() }
            if tables.endRequest(table) { publishOldestGeneration() }
        } else {
            statistics.countUnrouted(request)
        }
        request.pointee.client = .none
        request.pointee.steps.suspensionID = 0
        requestTimers.cancel(request.pointee.slot)
        requests.remove(request.pointee.slot)
    }
}
