import HTTP
import Model
import Posix
import Synchronization

/// Hedged requests: if the primary backend is slow, a second backend gets the request too. `HedgeStateMachine` makes
/// the decisions, and this extension carries them out.
extension Worker where E: ~Copyable {
    /// Starts the hedge delay if the upstream and the request allow hedging. Call this once the primary backend has
    /// been sent the complete request.
    @inline(__always)
    mutating func armHedge(_ request: UnsafeMutablePointer<Request>) {
        guard let delay = request.pointee.upstream?.pointee.retry.hedgeDelay, delay > .zero else { return }
        armHedge(request, after: delay)
    }

    @inline(never)
    private mutating func armHedge(_ request: UnsafeMutablePointer<Request>, after delay: Nanoseconds) {
        let traits = request.pointee.exchange.request
        guard traits.method == .get || traits.method == .head, traits.framing.isEmpty, !traits.wantsUpgrade
        else { return }
        switch request.pointee.hedge.handle(.primarySent) {
        case .arm: setTimer(.hedge, request, delay)
        case .none, .connectHedge, .sendHedge, .cancelHedge, .promoteHedge: break
        }
    }

    mutating func handleHedgeTimer(_ request: UnsafeMutablePointer<Request>) {
        guard request.pointee.hedge.phase == .armed else { return }
        let backendIndex = reserveHedgeBackend(of: request)
        _ = performHedgeAction(
            request.pointee.hedge.handle(.delayElapsed(canHedge: backendIndex != nil)), request,
            backendIndex: backendIndex)
    }

    /// Picks another backend for the hedged attempt and reserves capacity there. Returns nil if none is available or
    /// the retry budget is exhausted.
    private mutating func reserveHedgeBackend(of request: UnsafeMutablePointer<Request>) -> Int32? {
        guard let upstream = request.pointee.upstream, request.pointee.exchange.canRetrySafely,
            isServing(request.pointee.attempt.connection),
            !backendConnections[request.pointee.attempt.connection].pointee.hasResponded,
            upstream.pointee.hasAlternative(to: request.pointee.attempt.backendIndex, request.pointee.tried, now)
        else { return nil }
        var tried = request.pointee.tried
        tried.insert(request.pointee.attempt.backendIndex)
        let hash = upstream.pointee.algorithm == .ipHash ? StableHash.hash(request.pointee.clientAddress) : 0
        let backendIndex = upstream.pointee.pick(clientHash: hash, random: &random, tried: tried, now: now)
        guard let backendIndex, acquireHedgeCapacity(upstream, backend: backendIndex, request) else { return nil }
        if chargeRetryBudget(request, upstream) { return backendIndex }
        releaseHedgeCapacity(request, backend: backendIndex)
        return nil
    }

    /// Counts the hedged attempt against the concurrency limits of the backend and the upstream. Returns false if
    /// either is reached.
    private func acquireHedgeCapacity(
        _ upstream: UnsafePointer<UpstreamTable>, backend: Int32, _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        let counters = upstream.pointee.backends[Int(backend)].counters
        let active = counters.pointee.activeRequests.add(1, ordering: .relaxed).newValue
        let isLimited = upstream.pointee.limits.isSet
        if active <= upstream.pointee.maxRequestsPerBackend,
            !isLimited
                || (upstream.pointee.gate.pointee.queueLength == 0
                    && upstream.pointee.gate.pointee.tryAcquire(upstream.pointee.limits))
        {
            request.pointee.hedgeAttempt.holdsPermit = isLimited
            return true
        }
        counters.pointee.activeRequests.subtract(1, ordering: .relaxed)
        return false
    }

    private mutating func releaseHedgeCapacity(_ request: UnsafeMutablePointer<Request>, backend: Int32) {
        guard let upstream = request.pointee.upstream else { return }
        upstream.pointee.backends[Int(backend)].counters.pointee.activeRequests.subtract(1, ordering: .releasing)
        guard request.pointee.hedgeAttempt.holdsPermit else { return }
        request.pointee.hedgeAttempt.holdsPermit = false
        releasePermitAndWake(request, upstream)
    }

    /// Performs an action of the hedge state machine. Returns true if the hedged attempt has replaced the primary one.
    private mutating func performHedgeAction(
        _ action: HedgeStateMachine.Action, _ request: UnsafeMutablePointer<Request>, backendIndex: Int32? = nil
    ) -> Bool {
        switch action {
        case .none, .arm: break
        case .connectHedge: if let backendIndex { connectHedge(backendIndex, request) }
        case .sendHedge: sendHedge(request)
        case .cancelHedge: cancelHedge(request)
        case .promoteHedge:
            promoteHedge(request)
            return true
        }
        return false
    }

    private mutating func connectHedge(_ backendIndex: Int32, _ request: UnsafeMutablePointer<Request>) {
        guard let upstream = request.pointee.upstream else { return }
        let backend = upstream.pointee.backends[Int(backendIndex)]
        backend.counters.pointee.requests.add(1, ordering: .relaxed)
        UpstreamCounters(upstream.pointee.counters, worker: index).countHedge()
        request.pointee.logEntry?.pointee.isHedged = true
        request.pointee.hedgeAttempt.backendIndex = backendIndex
        request.pointee.hedgeAttempt.startedAt = now
        if let pooled = takePooledConnection(backend, for: request) {
            request.pointee.hedgeAttempt.connection = pooled
            backendConnections[pooled].pointee.request = request.pointee.slot
            backendConnections[pooled].pointee.isReused = true
            _ = performHedgeAction(request.pointee.hedge.handle(.hedgeConnected), request)
            return
        }
        do throws(SystemError) {
            if let slot = try dial(backend, upstream.pointee.timeouts.connect, for: request) {
                request.pointee.hedgeAttempt.connection = slot
                backendConnections[slot].pointee.state = .connectingHedge
                return
            }
        } catch {
            if !isLocalResourceError(error.code) { recordHedgeFailure(.connect(error.code), request) }
        }
        _ = performHedgeAction(request.pointee.hedge.handle(.hedgeFailed), request)
    }

    // MARK: - Events of the hedged attempt

    mutating func handleHedgeConnected(_ slot: ConnectionSlot) {
        let request = requests[backendConnections[slot].pointee.request]
        let isProxyHeaderSent = sendProxyHeader(request, to: slot)
        _ = performHedgeAction(
            request.pointee.hedge.handle(isProxyHeaderSent ? .hedgeConnected : .hedgeFailed), request)
    }

    private mutating func sendHedge(_ request: UnsafeMutablePointer<Request>) {
        let slot = request.pointee.hedgeAttempt.connection
        let connection = backendConnections[slot]
        connection.pointee.startExchange(.hedging)
        connection.pointee.wireBytesBefore = engine.wireBytes(slot, of: connection.pointee.sentBytes)
        engine.receive(slot, limit: ScratchBuffer.unreadCapacity)
        connection.pointee.sentBytes += UInt64(request.pointee.replayBuffer.count)
        switch engine.send(slot, request.pointee.replayBuffer.bytes) {
        case .done, .pending: break
        // The pending receive will report the broken connection.
        case .failed: connection.pointee.isSendBroken = true
        }
        if let upstream = request.pointee.upstream {
            setTimer(.responseHead, backend: slot, upstream.pointee.timeouts.response)
        }
    }

    /// Handles a hedged attempt that could not connect or lost its connection. `failure` is nil if the backend is not
    /// at fault.
    mutating func handleHedgeFailed(_ slot: ConnectionSlot, _ failure: PassiveFailure?) {
        let request = requests[backendConnections[slot].pointee.request]
        if let failure { recordHedgeFailure(failure, request) }
        _ = performHedgeAction(request.pointee.hedge.handle(.hedgeFailed), request)
    }

    private mutating func recordHedgeFailure(_ failure: PassiveFailure, _ request: UnsafeMutablePointer<Request>) {
        let hedgeAttempt = request.pointee.hedgeAttempt
        recordFailure(failure, of: request, at: hedgeAttempt.backendIndex, since: hedgeAttempt.startedAt)
        request.pointee.tried.insert(hedgeAttempt.backendIndex)
    }

    /// Handles the first response bytes of the hedged attempt. Returns true if it has won, in which case the caller
    /// processes `bytes` as the request's response.
    mutating func handleHedgeData(_ slot: ConnectionSlot, _ bytes: UnsafeRawBufferPointer) -> Bool {
        let request = requests[backendConnections[slot].pointee.request]
        let failure = detectFailure(in: bytes, request)
        if let failure { recordHedgeFailure(failure, request) }
        return performHedgeAction(request.pointee.hedge.handle(.hedgeResponded(isFailure: failure != nil)), request)
    }

    /// Returns the failure that the start of a response shows, or nil if the response is acceptable or its head is
    /// incomplete.
    private func detectFailure(
        in bytes: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>
    ) -> PassiveFailure? {
        var progress = ParseProgress()
        let method = request.pointee.exchange.request.method
        let limits = tables.current.pointee.clients.responseHeadLimits
        switch ResponseParser.parse(bytes, to: method, fields: fields, progress: &progress, limits: limits) {
        case .incomplete: return nil
        case .invalid(let error): return .invalidResponse(error)
        case .complete(let head):
            let status = head.traits.status
            let isRetryable = request.pointee.upstream?.pointee.retry.statuses.contains(status) ?? false
            return isRetryable || EjectionPolicy.isFailure(status: status) ? .status(status) : nil
        }
    }

    // MARK: - Events of the primary attempt

    /// Handles a failure of the primary attempt. Returns true if the hedged attempt has taken over, so that the caller
    /// need not retry.
    mutating func failOverToHedge(_ request: UnsafeMutablePointer<Request>) -> Bool {
        if request.pointee.hedge.phase == .unused { return false }
        let failed = request.pointee.attempt.backendIndex
        guard performHedgeAction(request.pointee.hedge.handle(.primaryFailed), request) else { return false }
        request.pointee.tried.insert(failed)
        return true
    }

    /// Cancels the hedged attempt, if there is one, because the primary attempt has started to respond.
    @inline(__always)
    mutating func handlePrimaryResponded(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.hedgeAttempt.connection == .none { return }
        _ = performHedgeAction(request.pointee.hedge.handle(.primaryResponded), request)
    }

    /// Cancels any pending or running hedge, because the request no longer needs a backend.
    @inline(__always)
    mutating func endHedging(_ request: UnsafeMutablePointer<Request>) {
        if request.pointee.hedge.phase == .unused { return }
        _ = performHedgeAction(request.pointee.hedge.handle(.ended), request)
    }

    private mutating func cancelHedge(_ request: UnsafeMutablePointer<Request>) {
        let hedgeAttempt = request.pointee.hedgeAttempt
        request.pointee.hedgeAttempt.connection = .none
        request.pointee.hedgeAttempt.backendIndex = -1
        releaseHedgeCapacity(request, backend: hedgeAttempt.backendIndex)
        if hedgeAttempt.connection != .none { closeBackendConnection(hedgeAttempt.connection) }
    }

    private mutating func promoteHedge(_ request: UnsafeMutablePointer<Request>) {
        guard let upstream = request.pointee.upstream else { return }
        // The primary backend lost the race, so its latency is at least the time that has elapsed.
        if upstream.pointee.algorithm == .peakEWMA {
            observeLatency(request.pointee.backend, since: request.pointee.attempt.startedAt)
        }
        UpstreamCounters(upstream.pointee.counters, worker: index).countHedgeWon()
        let hedgeAttempt = request.pointee.hedgeAttempt
        request.pointee.hedgeAttempt = BackendAttempt()
        discardBackendConnection(of: request)
        request.pointee.attempt = hedgeAttempt
        request.pointee.logEntry?.pointee.backend = upstream.pointee.backends[Int(hedgeAttempt.backendIndex)].address
        backendConnections[hedgeAttempt.connection].pointee.state = .serving
    }
}
