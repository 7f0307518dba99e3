import Posix
import Synchronization

/// Requests that a second backend gets too when the first one is slow. `Hedge` decides; what is done about it is here.
extension Worker where E: ~Copyable {
    /// The present backend has the whole request.
    @inline(__always)
    mutating func armHedge(_ request: UnsafeMutablePointer<Request>) {
        guard let delay = request.pointee.route?.pointee.retry.hedgeDelay, delay > .zero else { return }
        armHedge(request, after: delay)
    }

    @inline(never)
    private mutating func armHedge(_ request: UnsafeMutablePointer<Request>, after delay: Nanoseconds) {
        let traits = request.pointee.exchange.request
        guard traits.method == .get || traits.method == .head, traits.framing.isEmpty, !traits.wantsUpgrade
        else { return }
        switch request.pointee.race.handle(.sent) {
        case .arm: setTimer(.hedge, request, delay)
        case .none, .askSecond, .sendToSecond, .dropSecond, .replaceFirst: break
        }
    }

    mutating func hedgeDelayOver(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.race.phase == .armed else { return }
        let choice = secondBackend(of: request)
        _ = carryOut(request.pointee.race.handle(.delayed(mayAsk: choice != nil)), request, choice: choice)
    }

    /// A backend with room for one more attempt, at which that is counted; nil when there is none or the budget is spent.
    private mutating func secondBackend(of request: UnsafeMutablePointer<Request>) -> Int32? {
        guard let route = request.pointee.route, request.pointee.exchange.mayTryAgain,
            isServing(request.pointee.attempt.upstream),
            !upstreams[request.pointee.attempt.upstream].pointee.hasReplied,
            route.pointee.hasAlternative(to: request.pointee.attempt.backendIndex, request.pointee.tried, now)
        else { return nil }
        var tried = request.pointee.tried
        tried.insert(request.pointee.attempt.backendIndex)
        let hash = route.pointee.algorithm == .ipHash ? StableHash.hash(request.pointee.address) : 0
        let choice = route.pointee.pick(clientHash: hash, random: &random, tried: tried, now: now)
        guard let choice, enter(route, backend: choice, request) else { return nil }
        if takeRetry(request, route) { return choice }
        leaveSecond(request, backend: choice)
        return nil
    }

    /// Counts the second attempt where the limits count.
    private func enter(
        _ route: UnsafePointer<UpstreamTable>, backend: Int32, _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        let counters = route.pointee.backends[Int(backend)].counters
        let active = counters.pointee.activeRequests.add(1, ordering: .relaxed).newValue
        let isLimited = route.pointee.limits.isSet
        if active <= route.pointee.roomPerBackend,
            !isLimited
                || (route.pointee.gate.pointee.waiting == 0 && route.pointee.gate.pointee.enter(route.pointee.limits))
        {
            request.pointee.second.hasRoom = isLimited
            return true
        }
        counters.pointee.activeRequests.subtract(1, ordering: .relaxed)
        return false
    }

    private mutating func leaveSecond(_ request: UnsafeMutablePointer<Request>, backend: Int32) {
        guard let route = request.pointee.route else { return }
        route.pointee.backends[Int(backend)].counters.pointee.activeRequests.subtract(1, ordering: .releasing)
        guard request.pointee.second.hasRoom else { return }
        request.pointee.second.hasRoom = false
        makeRoom(request, route)
    }

    /// - Returns: whether the second attempt took the place of the first one.
    private mutating func carryOut(
        _ action: Hedge.Action, _ request: UnsafeMutablePointer<Request>, choice: Int32? = nil
    ) -> Bool {
        switch action {
        case .none, .arm: break
        case .askSecond: if let choice { ask(choice, request) }
        case .sendToSecond: sendToSecond(request)
        case .dropSecond: dropSecond(request)
        case .replaceFirst:
            replaceFirst(request)
            return true
        }
        return false
    }

    private mutating func ask(_ choice: Int32, _ request: UnsafeMutablePointer<Request>) {
        guard let route = request.pointee.route else { return }
        let backend = route.pointee.backends[Int(choice)]
        backend.counters.pointee.requests.add(1, ordering: .relaxed)
        UpstreamCells(route.pointee.cells, worker: index).countHedge()
        request.pointee.logEntry?.pointee.isHedged = true
        request.pointee.second.backendIndex = choice
        request.pointee.second.startedAt = now
        if let pooled = takeIdle(backend, for: request) {
            request.pointee.second.upstream = pooled
            upstreams[pooled].pointee.request = request.pointee.slot
            upstreams[pooled].pointee.isReused = true
            _ = carryOut(request.pointee.race.handle(.secondConnected), request)
            return
        }
        do throws(SystemError) {
            if let dialled = try dial(backend, route.pointee.timeouts.connect, for: request) {
                request.pointee.second.upstream = dialled
                upstreams[dialled].pointee.state = .connectingSecond
                return
            }
        } catch {
            if !isOwnShortage(error.code) { noteSecondFailure(.connect(error.code), request) }
        }
        _ = carryOut(request.pointee.race.handle(.secondFailed), request)
    }

    // What the second attempt comes to.

    mutating func secondConnected(_ upstreamSlot: Slot) {
        let request = requests[upstreams[upstreamSlot].pointee.request]
        let isIntroduced = introduce(request, to: upstreamSlot)
        _ = carryOut(request.pointee.race.handle(isIntroduced ? .secondConnected : .secondFailed), request)
    }

    private mutating func sendToSecond(_ request: UnsafeMutablePointer<Request>) {
        let slot = request.pointee.second.upstream
        let upstream = upstreams[slot]
        upstream.pointee.beginExchange(.racing)
        upstream.pointee.wireBytesBefore = engine.wireBytes(slot, of: upstream.pointee.sentBytes)
        engine.receive(slot, limit: Scratch.unreadCapacity)
        upstream.pointee.sentBytes += UInt64(request.pointee.kept.count)
        switch engine.send(slot, request.pointee.kept.bytes) {
        case .done, .pending: break
        // The receive brings the loss.
        case .failed: upstream.pointee.isSendBroken = true
        }
        if let route = request.pointee.route {
            setTimer(.responseHead, upstream: slot, route.pointee.timeouts.response)
        }
    }

    /// It was lost, or could not be reached; `failure` is nil where that is not the backend's fault.
    mutating func secondFailed(_ upstreamSlot: Slot, _ failure: PassiveFailure?) {
        let request = requests[upstreams[upstreamSlot].pointee.request]
        if let failure { noteSecondFailure(failure, request) }
        _ = carryOut(request.pointee.race.handle(.secondFailed), request)
    }

    private mutating func noteSecondFailure(_ failure: PassiveFailure, _ request: UnsafeMutablePointer<Request>) {
        let second = request.pointee.second
        noteFailure(failure, of: request, at: second.backendIndex, since: second.startedAt)
        request.pointee.tried.insert(second.backendIndex)
    }

    /// - Returns: whether the connection now serves the request, and the bytes are to be taken for its answer.
    mutating func secondReceived(_ upstreamSlot: Slot, _ bytes: UnsafeRawBufferPointer) -> Bool {
        let request = requests[upstreams[upstreamSlot].pointee.request]
        let failure = failure(in: bytes, request)
        if let failure { noteSecondFailure(failure, request) }
        return carryOut(request.pointee.race.handle(.secondAnswered(isFailure: failure != nil)), request)
    }

    /// What speaks against a beginning of an answer, if that can be seen yet.
    private func failure(
        in bytes: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>
    ) -> PassiveFailure? {
        var progress = ParseProgress()
        let method = request.pointee.exchange.request.method
        let limits = tables.current.pointee.clients.responseHead
        switch ResponseParser.parse(bytes, to: method, fields: fields, progress: &progress, limits: limits) {
        case .incomplete: return nil
        case .invalid(let fault): return .invalidResponse(fault)
        case .complete(let head):
            let status = head.traits.status
            let isRefused = request.pointee.route?.pointee.retry.statuses.contains(status) ?? false
            return isRefused || EjectionPolicy.isFailure(status: status) ? .status(status) : nil
        }
    }

    // What the first attempt comes to.

    /// The first attempt failed. True when the second one goes on in its place, and nothing more is to be done.
    mutating func secondStandsIn(_ request: UnsafeMutablePointer<Request>) -> Bool {
        if request.pointee.race.phase == .unused { return false }
        let failed = request.pointee.attempt.backendIndex
        guard carryOut(request.pointee.race.handle(.firstFailed), request) else { return false }
        request.pointee.tried.insert(failed)
        return true
    }

    /// The first attempt brings the answer.
    @inline(__always)
    mutating func firstAnswered(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.second.upstream == .none { return }
        _ = carryOut(request.pointee.race.handle(.firstAnswered), request)
    }

    /// The request has no use for any backend.
    @inline(__always)
    mutating func endRace(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.race.phase == .unused { return }
        _ = carryOut(request.pointee.race.handle(.ended), request)
    }

    private mutating func dropSecond(_ request: UnsafeMutablePointer<Request>) {
        let second = request.pointee.second
        request.pointee.second.upstream = .none
        request.pointee.second.backendIndex = -1
        leaveSecond(request, backend: second.backendIndex)
        if second.upstream != .none { closeUpstream(second.upstream) }
    }

    private mutating func replaceFirst(_ request: UnsafeMutablePointer<Request>) {
        guard let route = request.pointee.route else { return }
        // It took at least as long as that.
        if route.pointee.algorithm == .peakEWMA {
            observeLatency(request.pointee.backend, since: request.pointee.attempt.startedAt)
        }
        UpstreamCells(route.pointee.cells, worker: index).countHedgeWon()
        let second = request.pointee.second
        request.pointee.second = Attempt()
        discardUpstream(of: request)
        request.pointee.attempt = second
        request.pointee.logEntry?.pointee.backend = route.pointee.backends[Int(second.backendIndex)].address
        upstreams[second.upstream].pointee.state = .serving
    }
}
