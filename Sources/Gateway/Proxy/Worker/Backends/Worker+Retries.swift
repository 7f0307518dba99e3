import Posix

/// Retries and passive health checking: when a failed request gets another attempt, and when a failing backend is
/// avoided or ejected.
extension Worker where E: ~Copyable {
    // MARK: - Retries

    /// Retries the request immediately or after a backoff, or fails it if its attempts or the retry budget are used up.
    mutating func retry(_ request: UnsafeMutablePointer<Request>) {
        guard let route = request.pointee.route else { return report(.unavailable, request) }
        if request.pointee.attempts > route.pointee.retries {
            guard request.pointee.retryCost == .none else { return report(.unavailable, request) }
            return goOn(request, route)
        }
        if request.pointee.retryCost == .due, !takeRetry(request, route) { return report(.unavailable, request) }
        let pause =
            request.pointee.retryCost == .none
            ? .zero : route.pointee.retry.pause(before: request.pointee.attempts, random: &random)
        if pause == .zero { connect(request) } else { setTimer(.backoff, request, pause) }
    }

    /// Continues retrying a request that has used all its attempts without reaching any backend. Such attempts put no
    /// load on backends, so they are limited only by `waitForBackend`.
    private mutating func goOn(_ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>) {
        let wait = route.pointee.retry.waitForBackend
        let isOut = route.pointee.outageBegin != nil
        if isOut { beginWaitForBackend(request, route) }
        guard wait > .zero, isOut ? !hasWaitedInVain(request, route) : now - request.pointee.startedAt < wait else {
            return report(.unavailable, request)
        }
        request.pointee.attempts = route.pointee.retries
        if !isOut { return pauseAtSameBackend(request, route) }
        let isOneGo = request.pointee.wait.isTrying && request.pointee.tried.count < TriedBackends.capacity / 2
        // A connect that fails synchronously recurses. Go through a timer to bound the stack, however many backends
        // there are.
        if isOneGo { connect(request) } else { setTimer(.backoff, request, .zero) }
    }

    /// Delays the next attempt of a request that has already tried every reachable backend, since the cause of its
    /// failures may be transient.
    mutating func pauseAtSameBackend(_ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>) {
        giveBackRoom(request)
        request.pointee.tried = TriedBackends()
        let pause = route.pointee.retry.pauseAtSameBackend(before: request.pointee.attempts, random: &random)
        setTimer(.backoff, request, pause)
    }

    func takeRetry(_ request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>) -> Bool {
        runtime(of: request, route).takeRetry(route.pointee.retry.budget, active: route.pointee.activeRequests, at: now)
    }

    /// Abandons the current attempt in favor of a running hedge or another backend. Returns false if there is neither,
    /// or no retry is allowed.
    private mutating func tryAgain(after failure: LocalResponse, _ request: UnsafeMutablePointer<Request>) -> Bool {
        if secondStandsIn(request) { return true }
        return request.pointee.exchange.mayTryAgain && leaveBackend(.tryAgain(failure), request)
    }

    private mutating func leaveBackend(_ event: ExchangeEvent, _ request: UnsafeMutablePointer<Request>) -> Bool {
        guard let route = request.pointee.route, request.pointee.attempts <= route.pointee.retries,
            route.pointee.hasAlternative(to: request.pointee.attempt.backendIndex, request.pointee.tried, now),
            takeRetry(request, route)
        else { return false }
        failAttempt(event, request, cost: .paid)
        return true
    }

    /// Updates the backend's health from a response head, and retries elsewhere if the status calls for that. Every
    /// response head passes through here.
    ///
    /// - Returns: True if the response is discarded in favor of another attempt.
    @inline(__always)
    mutating func isRejected(_ traits: ResponseTraits, _ request: UnsafeMutablePointer<Request>) -> Bool {
        if request.pointee.wait.ticket != 0 { noteAnswer(request) }
        guard traits.status >= 500 else {
            if let backend = request.pointee.backend {
                if backend.pointee.counters.pointee.hasFailed() {
                    backend.pointee.counters.pointee.noteSuccess(since: request.pointee.attempt.startedAt)
                }
                if request.pointee.route?.pointee.algorithm == .peakEWMA {
                    observeLatency(backend, since: request.pointee.attempt.startedAt)
                }
            }
            return false
        }
        return isRejected(status: traits.status, request)
    }

    @inline(never)
    private mutating func isRejected(status: UInt16, _ request: UnsafeMutablePointer<Request>) -> Bool {
        if EjectionPolicy.isFailure(status: status) { noteFailure(.status(status), of: request) }
        guard let route = request.pointee.route, route.pointee.retry.statuses.contains(status) else { return false }
        return tryAgain(after: .backendRefused(status), request)
    }

    /// Retries a gRPC call at another backend if the `grpc-status` in its response head is retryable. Returns true if
    /// the response is discarded.
    @inline(never)
    mutating func isRejected(
        call head: ResponseHead, _ source: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        guard let status = GRPCStatus(head, of: source, fields),
            request.pointee.route?.pointee.retry.callStatuses.contains(status) == true
        else { return false }
        return secondStandsIn(request) || request.pointee.exchange.canTryAgain && leaveBackend(.declined, request)
    }

    mutating func refuseResponse(_ fault: HTTPError, _ request: UnsafeMutablePointer<Request>) {
        noteFailure(.invalidResponse(fault), of: request)
        if !tryAgain(after: .backendFaulty(fault), request) { report(.invalidResponse(fault), request) }
    }

    /// Handles the per-try timeout by failing over to another backend. If that is not possible, the attempt gets the
    /// rest of the response timeout.
    mutating func tryTimeout(_ slot: ConnectionSlot, _ upstream: UnsafeMutablePointer<BackendConnection>) {
        let request = requests[upstream.pointee.request]
        guard let route = request.pointee.route, let spent = route.pointee.retry.tryTimeout else { return }
        noteFailure(.responseTimedOut, of: request)
        if !upstream.pointee.hasReplied, tryAgain(after: .responseTimeout, request) { return }
        setTimer(.responseHead, upstream: slot, route.pointee.timeouts.response - spent)
    }

    // MARK: - Total timeout

    mutating func setDeadline(_ request: UnsafeMutablePointer<Request>, after total: Nanoseconds) {
        request.pointee.deadline = now + total
        requestTimers.set(request.pointee.slot, at: request.pointee.deadline)
    }

    mutating func totalTimeout(_ request: UnsafeMutablePointer<Request>) {
        request.pointee.deadline = .distantFuture
        report(.timeout(.total), request)
    }

    // MARK: - Passive health checking

    /// Records a failure of the backend in the request's current attempt, and avoids or ejects that backend if
    /// warranted.
    func noteFailure(_ failure: PassiveFailure, of request: UnsafeMutablePointer<Request>) {
        noteFailure(
            failure, of: request, at: request.pointee.attempt.backendIndex,
            since: request.pointee.attempt.startedAt)
    }

    /// Records a failure of the backend at `backendIndex` in the request's upstream, and avoids or ejects that backend
    /// if warranted.
    func noteFailure(
        _ failure: PassiveFailure, of request: UnsafeMutablePointer<Request>, at place: Int32,
        since attemptedAt: Instant
    ) {
        guard place >= 0, let route = request.pointee.route,
            let table = request.pointee.table?.pointee.table.takeUnretainedValue()
        else { return }
        let backend = route.pointee.backends.baseAddress! + Int(place)
        let count = backend.pointee.counters.pointee.countFailure(failure)
        let upstream = route.pointee.index
        tellFailure(failure, of: request, at: place)
        switch failure {
        case .connectRefused, .connectTimedOut, .connectFailed, .closedBeforeReply, .notSecured:
            // The backend is unreachable, so avoid it immediately, until a health check succeeds or the time is up.
            table.runtime(upstream: upstream, backend: place)
                .avoid(until: now + options.pauses.ejection, because: failure)
            // A single close may have been caused by that one request. Repeated closes suggest a port forwarder that
            // accepts connections for a server that is down.
            if failure != .closedBeforeReply || count > 1 { noteUnreachable(backend, route) }
        case .responseTimedOut: observeLatency(backend, since: attemptedAt)
        // Error responses are often fast. Recording their latency would attract more requests to a failing backend.
        case .invalidResponse, .status: break
        }
        // Count only reachable backends, so that the last reachable one is never ejected.
        let others = route.pointee.usableCount - (backend.pointee.counters.pointee.isReachable() ? 1 : 0)
        let ejections = table.runtime(upstream: upstream).ejections(
            after: failure, of: backend.pointee.runtimeID, inARow: count, among: max(0, others) + 1,
            route.pointee.ejection, at: now
        ) { route.pointee.tallies }
        for ejection in ejections {
            guard let index = route.pointee.backends.firstIndex(where: { $0.runtimeID == ejection.backend }) else {
                continue
            }
            table.runtime(upstream: upstream, backend: Int32(index)).eject(
                until: ejection.until, because: ejection.cause)
            Log.warning(
                "proxy: upstream \(table.upstreamNames[Int(upstream)]): \(route.pointee.backends[index].address) is ejected "
                    + "for \(Int((ejection.until - now).seconds.rounded(.up))) s: \(ejection.cause)")
        }
    }

    /// Logs a backend failure that may cause a 502, at a limited rate. Error statuses are skipped because they are the
    /// backend's own responses, and TLS handshake failures are logged elsewhere.
    func tellFailure(_ failure: PassiveFailure, of request: UnsafeMutablePointer<Request>, at place: Int32) {
        guard place >= 0, failure.kind != .status, failure.kind != .notSecured, let route = request.pointee.route,
            let table = request.pointee.table?.pointee.table.takeUnretainedValue()
        else { return }
        let runtime = table.runtime(upstream: route.pointee.index, backend: place)
        guard let others = runtime.nextFailureLine(at: now) else { return }
        let (upstream, backend) = (upstreamName(of: request), route.pointee.backends[Int(place)].address)
        Log.warning(
            "proxy: upstream \(upstream): \(backend): \(failure)\(others)",
            [.event("backend-failed"), .upstream(upstream), .address("\(backend)"), .reason("\(failure)")])
    }

    /// Feeds the time until the backend responded or timed out into its peak EWMA.
    @inline(never)
    func observeLatency(_ backend: UnsafePointer<BackendSlot>?, since attemptedAt: Instant) {
        backend?.pointee.counters.pointee.observe(now - attemptedAt, at: now)
    }

    private func runtime(
        of request: UnsafeMutablePointer<Request>, _ route: UnsafePointer<UpstreamTable>
    ) -> UpstreamRuntime {
        request.pointee.table!.pointee.table.takeUnretainedValue().runtime(upstream: route.pointee.index)
    }
}
