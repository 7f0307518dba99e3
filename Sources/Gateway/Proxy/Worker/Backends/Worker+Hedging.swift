import Posix
import Synchronization

/// Hedged requests: if the primary backend is slow, a second backend gets the request too. `HedgeStateMachine` makes
/// the decisions, and this extension carries them out.
extension Worker where E: ~Copyable {
    /// Starts the hedge delay if the upstream and the request allow hedging. Call this once the primary backend has
    /// been sent the complete request.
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

    /// Picks another backend for the hedged attempt and reserves capacity there. Returns nil if none is available or
    /// the retry budget is exhausted.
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

    /// Counts the hedged attempt against the concurrency limits of the backend and the upstream. Returns false if
    /// either is reached.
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

    /// Performs an action of the hedge state machine. Returns true if the hedged attempt has replaced the primary one.
    private mutating func carryOut(
        _ action: HedgeStateMachine.Action, _ request: UnsafeMutablePointer<Request>, choice: Int32? = nil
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
        UpstreamCounters(route.pointee.cells, worker: index).countHedge()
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

    // MARK: - Events of the hedged attempt

    mutating func secondConnected(_ upstreamSlot: ConnectionSlot) {
        let request = requests[upstreams[upstreamSlot].pointee.request]
        let isIntroduced = introduce(request, to: upstreamSlot)
        _ = carryOut(request.pointee.race.handle(isIntroduced ? .secondConnected : .secondFailed), request)
    }

    private mutating func sendToSecond(_ request: UnsafeMutablePointer<Request>) {
        let slot = request.pointee.second.upstream
        let upstream = upstreams[slot]
        upstream.pointee.beginExchange(.racing)
        upstream.pointee.wireBytesBefore = engine.wireBytes(slot, of: upstream.pointee.sentBytes)
        engine.receive(slot, limit: ScratchBuffer.unreadCapacity)
        upstream.pointee.sentBytes += UInt64(request.pointee.kept.count)
        switch engine.send(slot, request.pointee.kept.bytes) {
        case .done, .pending: break
        // The pending receive will report the broken connection.
        case .failed: upstream.pointee.isSendBroken = true
        }
        if let route = request.pointee.route {
            setTimer(.responseHead, upstream: slot, route.pointee.timeouts.response)
        }
    }

    /// Handles a hedged attempt that could not connect or lost its connection. `failure` is nil if the backend is not
    /// at fault.
    mutating func secondFailed(_ upstreamSlot: ConnectionSlot, _ failure: PassiveFailure?) {
        let request = requests[upstreams[upstreamSlot].pointee.request]
        if let failure { noteSecondFailure(failure, request) }
        _ = carryOut(request.pointee.race.handle(.secondFailed), request)
    }

    private mutating func noteSecondFailure(_ failure: PassiveFailure, _ request: UnsafeMutablePointer<Request>) {
        let second = request.pointee.second
        noteFailure(failure, of: request, at: second.backendIndex, since: second.startedAt)
        request.pointee.tried.insert(second.backendIndex)
    }

    /// Handles the first response bytes of the hedged attempt. Returns true if it has won, in which case the caller
    /// processes `bytes` as the request's response.
    mutating func secondReceived(_ upstreamSlot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) -> Bool {
        let request = requests[upstreams[upstreamSlot].pointee.request]
        let failure = failure(in: bytes, request)
        if let failure { noteSecondFailure(failure, request) }
        return carryOut(request.pointee.race.handle(.secondAnswered(isFailure: failure != nil)), request)
    }

    /// Returns the failure that the start of a response shows, or nil if the response is acceptable or its head is
    /// incomplete.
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

    // MARK: - Events of the primary attempt

    /// Handles a failure of the primary attempt. Returns true if the hedged attempt has taken over, so that the caller
    /// need not retry.
    mutating func secondStandsIn(_ request: UnsafeMutablePointer<Request>) -> Bool {
        if request.pointee.race.phase == .unused { return false }
        let failed = request.pointee.attempt.backendIndex
        guard carryOut(request.pointee.race.handle(.firstFailed), request) else { return false }
        request.pointee.tried.insert(failed)
        return true
    }

    /// Cancels the hedged attempt, if there is one, because the primary attempt has started to respond.
    @inline(__always)
    mutating func firstAnswered(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.second.upstream == .none { return }
        _ = carryOut(request.pointee.race.handle(.firstAnswered), request)
    }

    /// Cancels any pending or running hedge, because the request no longer needs a backend.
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
        // The primary backend lost the race, so its latency is at least the time that has elapsed.
        if route.pointee.algorithm == .peakEWMA {
            observeLatency(request.pointee.backend, since: request.pointee.attempt.startedAt)
        }
        UpstreamCounters(route.pointee.cells, worker: index).countHedgeWon()
        let second = request.pointee.second
        request.pointee.second = BackendAttempt()
        discardUpstream(of: request)
        request.pointee.attempt = second
        request.pointee.logEntry?.pointee.backend = route.pointee.backends[Int(second.backendIndex)].address
        upstreams[second.upstream].pointee.state = .serving
    }
}
