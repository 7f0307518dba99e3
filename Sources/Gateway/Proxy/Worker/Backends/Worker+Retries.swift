import HTTP
import Model
import Posix

/// Retries and passive health checking: when a failed request gets another attempt, and when a failing backend is
/// avoided or ejected.
extension Worker where E: ~Copyable {
    // MARK: - Retries

    /// Retries the request immediately or after a backoff, or fails it if its attempts or the retry budget are used up.
    mutating func retry(_ request: UnsafeMutablePointer<Request>) {
        guard let upstream = request.pointee.upstream else { return handleEvent(.unavailable, request) }
        if request.pointee.attempts > upstream.pointee.retries {
            guard request.pointee.retryCost == .none else { return handleEvent(.unavailable, request) }
            return retryUnseenRequest(request, upstream)
        }
        if request.pointee.retryCost == .due, !chargeRetryBudget(request, upstream) {
            return handleEvent(.unavailable, request)
        }
        let delay =
            request.pointee.retryCost == .none
            ? .zero : upstream.pointee.retry.backoffDelay(before: request.pointee.attempts, random: &random)
        if delay == .zero { connectToBackend(request) } else { setTimer(.backoff, request, delay) }
    }

    /// Continues retrying a request that has used all its attempts without reaching any backend. Such attempts put no
    /// load on backends, so they are limited only by `waitForBackend`.
    private mutating func retryUnseenRequest(
        _ request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>
    ) {
        let wait = upstream.pointee.retry.waitForBackend
        let isOutage = upstream.pointee.outageStart != nil
        if isOutage { setOutageDeadline(request, upstream) }
        guard wait > .zero, isOutage ? !hasOutageWaitExpired(request, upstream) : now - request.pointee.startedAt < wait
        else {
            return handleEvent(.unavailable, request)
        }
        request.pointee.attempts = upstream.pointee.retries
        if !isOutage { return backOffBeforeSameBackend(request, upstream) }
        let continuesProbe = request.pointee.wait.isProbing && request.pointee.tried.count < TriedBackends.capacity / 2
        // A connect that fails synchronously recurses. Go through a timer to bound the stack, however many backends
        // there are.
        if continuesProbe { connectToBackend(request) } else { setTimer(.backoff, request, .zero) }
    }

    /// Delays the next attempt of a request that has already tried every reachable backend, since the cause of its
    /// failures may be transient.
    mutating func backOffBeforeSameBackend(
        _ request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>
    ) {
        releaseUpstreamPermit(request)
        request.pointee.tried = TriedBackends()
        let delay = upstream.pointee.retry.backoffDelayForSameBackend(before: request.pointee.attempts, random: &random)
        setTimer(.backoff, request, delay)
    }

    func chargeRetryBudget(_ request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>) -> Bool {
        runtime(of: request, upstream).acquireRetry(
            upstream.pointee.retry.budget, active: upstream.pointee.activeRequests, at: now)
    }

    /// Abandons the current attempt in favor of a running hedge or another backend. Returns false if there is neither,
    /// or no retry is allowed.
    private mutating func tryFailover(after failure: LocalResponse, _ request: UnsafeMutablePointer<Request>) -> Bool {
        if failOverToHedge(request) { return true }
        return request.pointee.exchange.canRetrySafely && retryAtOtherBackend(.retry(failure), request)
    }

    private mutating func retryAtOtherBackend(_ event: ExchangeEvent, _ request: UnsafeMutablePointer<Request>) -> Bool
    {
        guard let upstream = request.pointee.upstream, request.pointee.attempts <= upstream.pointee.retries,
            upstream.pointee.hasAlternative(to: request.pointee.attempt.backendIndex, request.pointee.tried, now),
            chargeRetryBudget(request, upstream)
        else { return false }
        failAttempt(event, request, cost: .paid)
        return true
    }

    /// Updates the backend's health from a response head, and retries elsewhere if the status calls for that. Every
    /// response head passes through here.
    ///
    /// - Returns: True if the response is discarded in favor of another attempt.
    @inline(__always)
    mutating func retryOnResponse(_ traits: ResponseTraits, _ request: UnsafeMutablePointer<Request>) -> Bool {
        if request.pointee.wait.ticket != 0 { recordProbeResponse(request) }
        guard traits.status >= 500 else {
            if let backend = request.pointee.backend {
                if backend.pointee.counters.pointee.hasRecentFailure() {
                    backend.pointee.counters.pointee.recordSuccess(since: request.pointee.attempt.startedAt)
                }
                if request.pointee.upstream?.pointee.algorithm == .peakEWMA {
                    observeLatency(backend, since: request.pointee.attempt.startedAt)
                }
            }
            return false
        }
        return retryOnServerError(status: traits.status, request)
    }

    @inline(never)
    private mutating func retryOnServerError(status: UInt16, _ request: UnsafeMutablePointer<Request>) -> Bool {
        if EjectionPolicy.isFailure(status: status) { recordFailure(.status(status), of: request) }
        guard let upstream = request.pointee.upstream, upstream.pointee.retry.statuses.contains(status) else {
            return false
        }
        return tryFailover(after: .backendRefused(status), request)
    }

    /// Retries a gRPC call at another backend if the `grpc-status` in its response head is retryable. Returns true if
    /// the response is discarded.
    @inline(never)
    mutating func retryOnGRPCStatus(
        in head: ResponseHead, _ source: UnsafeRawBufferPointer, _ request: UnsafeMutablePointer<Request>
    ) -> Bool {
        guard let status = GRPCStatus(head, of: source, fields),
            request.pointee.upstream?.pointee.retry.grpcStatuses.contains(status) == true
        else { return false }
        return failOverToHedge(request)
            || request.pointee.exchange.canRetry && retryAtOtherBackend(.declinedByBackend, request)
    }

    mutating func rejectInvalidResponse(_ error: HTTPError, _ request: UnsafeMutablePointer<Request>) {
        recordFailure(.invalidResponse(error), of: request)
        if !tryFailover(after: .malformedResponse(error), request) { handleEvent(.invalidResponse(error), request) }
    }

    /// Handles the per-try timeout by failing over to another backend. If that is not possible, the attempt gets the
    /// rest of the response timeout.
    mutating func handlePerTryTimeout(_ slot: ConnectionSlot, _ connection: UnsafeMutablePointer<BackendConnection>) {
        let request = requests[connection.pointee.request]
        guard let upstream = request.pointee.upstream, let spent = upstream.pointee.retry.tryTimeout else { return }
        recordFailure(.responseTimedOut, of: request)
        if !connection.pointee.hasResponded, tryFailover(after: .responseTimeout, request) { return }
        setTimer(.responseHead, backend: slot, upstream.pointee.timeouts.response - spent)
    }

    // MARK: - Total timeout

    mutating func armTotalTimeout(_ request: UnsafeMutablePointer<Request>, after total: Nanoseconds) {
        request.pointee.deadline = now + total
        requestTimers.set(request.pointee.slot, at: request.pointee.deadline)
    }

    mutating func handleTotalTimeout(_ request: UnsafeMutablePointer<Request>) {
        request.pointee.deadline = .distantFuture
        handleEvent(.timeout(.total), request)
    }

    // MARK: - Passive health checking

    /// Records a failure of the backend in the request's current attempt, and avoids or ejects that backend if
    /// warranted.
    func recordFailure(_ failure: PassiveFailure, of request: UnsafeMutablePointer<Request>) {
        recordFailure(
            failure, of: request, at: request.pointee.attempt.backendIndex,
            since: request.pointee.attempt.startedAt)
    }

    /// Records a failure of the backend at `backendIndex` in the request's upstream, and avoids or ejects that backend
    /// if warranted.
    func recordFailure(
        _ failure: PassiveFailure, of request: UnsafeMutablePointer<Request>, at backendIndex: Int32,
        since attemptedAt: Instant
    ) {
        guard backendIndex >= 0, let upstream = request.pointee.upstream,
            let table = request.pointee.table?.pointee.table.takeUnretainedValue()
        else { return }
        let backend = upstream.pointee.backends.baseAddress! + Int(backendIndex)
        let count = backend.pointee.counters.pointee.countFailure(failure)
        let upstreamIndex = upstream.pointee.index
        logFailure(failure, of: request, at: backendIndex)
        switch failure {
        case .connectRefused, .connectTimedOut, .connectFailed, .closedBeforeResponse, .tlsFailed:
            // The backend is unreachable, so avoid it immediately, until a health check succeeds or the time is up.
            table.runtime(upstream: upstreamIndex, backend: backendIndex)
                .avoid(until: now + options.timings.avoidance, because: failure)
            // A single close may have been caused by that one request. Repeated closes suggest a port forwarder that
            // accepts connections for a server that is down.
            if failure != .closedBeforeResponse || count > 1 { recordUnreachable(backend, upstream) }
        case .responseTimedOut: observeLatency(backend, since: attemptedAt)
        // Error responses are often fast. Recording their latency would attract more requests to a failing backend.
        case .invalidResponse, .status: break
        }
        // Count only reachable backends, so that the last reachable one is never ejected.
        let otherReachable = upstream.pointee.usableCount - (backend.pointee.counters.pointee.isReachable() ? 1 : 0)
        let ejections = table.runtime(upstream: upstreamIndex).ejections(
            after: failure, of: backend.pointee.runtimeID, consecutiveFailures: count,
            among: max(0, otherReachable) + 1,
            upstream.pointee.ejection, at: now
        ) { upstream.pointee.outlierStats }
        for ejection in ejections {
            guard let index = upstream.pointee.backends.firstIndex(where: { $0.runtimeID == ejection.backend }) else {
                continue
            }
            table.runtime(upstream: upstreamIndex, backend: Int32(index)).eject(
                until: ejection.until, because: ejection.cause)
            Log.warning(
                "proxy: upstream \(table.upstreamNames[Int(upstreamIndex)]): \(upstream.pointee.backends[index].address) is ejected "
                    + "for \(Int((ejection.until - now).seconds.rounded(.up))) s: \(ejection.cause)")
        }
    }

    /// Logs a backend failure that may cause a 502, at a limited rate. Error statuses are skipped because they are the
    /// backend's own responses, and TLS handshake failures are logged elsewhere.
    func logFailure(_ failure: PassiveFailure, of request: UnsafeMutablePointer<Request>, at backendIndex: Int32) {
        guard backendIndex >= 0, failure.kind != .status, failure.kind != .tlsFailed,
            let upstream = request.pointee.upstream,
            let table = request.pointee.table?.pointee.table.takeUnretainedValue()
        else { return }
        let runtime = table.runtime(upstream: upstream.pointee.index, backend: backendIndex)
        guard let suppressedSuffix = runtime.failureLogSuffix(at: now) else { return }
        let (name, backend) = (upstreamName(of: request), upstream.pointee.backends[Int(backendIndex)].address)
        Log.warning(
            "proxy: upstream \(name): \(backend): \(failure)\(suppressedSuffix)",
            [.event("backend-failed"), .upstream(name), .address("\(backend)"), .reason("\(failure)")])
    }

    /// Feeds the time until the backend responded or timed out into its peak EWMA.
    @inline(never)
    func observeLatency(_ backend: UnsafePointer<BackendSlot>?, since attemptedAt: Instant) {
        backend?.pointee.counters.pointee.observe(now - attemptedAt, at: now)
    }

    private func runtime(
        of request: UnsafeMutablePointer<Request>, _ upstream: UnsafePointer<UpstreamTable>
    ) -> UpstreamRuntime {
        request.pointee.table!.pointee.table.takeUnretainedValue().runtime(upstream: upstream.pointee.index)
    }
}
