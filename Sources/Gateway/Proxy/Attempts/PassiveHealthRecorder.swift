import HTTP
import Model
import Posix

/// Records the outcomes of attempts in their backends' counters, and logs failures.
struct PassiveHealthRecorder {
    let worker: Int
    /// How long the load balancer steers requests away from a backend that could not be reached.
    let avoidance: Nanoseconds
    private static var maxRefusalBytes: UInt64 { 256 }

    /// Records that the backend of the current attempt has responded normally.
    @inline(__always)
    func recordSuccess(_ attempts: Attempts, at now: Instant) {
        guard let backend = attempts.backend, let upstream = attempts.upstream else { return }
        UpstreamCounters(upstream.pointee.counters, worker: worker).countSuccess()
        backend.pointee.counters.pointee.recordResponse(after: now - attempts.current.startedAt, at: now)
        if backend.pointee.counters.pointee.hasRecentFailure() {
            backend.pointee.counters.pointee.recordSuccess(since: attempts.current.startedAt)
        }
        recordLatency(attempts, at: now)
    }

    /// Feeds the time since the current attempt started into its backend's latency average, if the upstream balances
    /// load by latency (peak EWMA).
    @inline(__always)
    func recordLatency(_ attempts: Attempts, at now: Instant) {
        guard attempts.upstream?.pointee.algorithm == .peakEWMA else { return }
        attempts.backend?.pointee.counters.pointee.observe(now - attempts.current.startedAt, at: now)
    }

    /// Records a failure of the backend of `attempt`, and avoids or ejects that backend if warranted.
    func recordFailure(
        _ failure: PassiveHealthFailure, of attempt: BackendAttempt, in attempts: Attempts, at now: Instant
    ) {
        guard attempt.backendIndex >= 0, let upstream = attempts.upstream, let table = attempts.routingTable else {
            return
        }
        // A request that kills its worker does so again in each retry, and counts once.
        let mayBeRequestsFault: Bool = failure == .closedBeforeResponse && attempt.wasClosedAfterReading
        if mayBeRequestsFault, attempts.hasFailed(at: attempt.backendIndex) { return }
        logFailure(failure, of: attempt, in: attempts, at: now)
        FailedAttempt(attempt, failure, at: upstream.pointee, in: table, now: now).record(avoidance: avoidance)
    }

    /// Notices a TCP connection that ends at once after at most a refusal, as with a full server, or a port forwarder for
    /// one that is down.
    func recordPromptClose(_ actions: ExchangeActions, of request: UnsafeMutablePointer<Request>, at now: Instant) {
        let isByBackend: Bool =
            actions.contains(.halfCloseClient) || request.pointee.exchange.tunnelEndReason == .backendReset
        guard isByBackend || actions.contains(.halfCloseBackend), request.pointee.sentBytes <= Self.maxRefusalBytes,
            now - request.pointee.attempts.current.startedAt < .seconds(1)
        else { return }
        request.pointee.backend?.pointee.counters.pointee.countPromptClose()
        guard isByBackend, request.pointee.sentBytes == 0 else { return }
        logFailure(.closedBeforeResponse, of: request.pointee.attempts.current, in: request.pointee.attempts, at: now)
    }

    /// Records that the backend does not acknowledge a request on a pooled connection. New connections will show whether
    /// it is dead.
    func recordLostConnection(_ attempts: Attempts, at now: Instant) {
        guard let upstream = attempts.upstream, let backend = attempts.backend else { return }
        backend.pointee.counters.pointee.invalidateConnections(idleAt: now)
        logFailure(.unacknowledged, of: attempts.current, in: attempts, at: now)
        if backend.pointee.counters.pointee.isAvoided(at: now) { return }
        attempts.routingTable?.runtime(upstream: upstream.pointee.index, backend: attempts.current.backendIndex)
            .avoid(until: now + FailedAttempt.shortAvoidance, because: .unacknowledged)
    }

    /// Logs a backend failure that may cause a 502, at a limited rate. Error statuses are skipped because they are the
    /// backend's own responses, and TLS handshake failures are logged elsewhere.
    func logFailure(_ failure: PassiveHealthFailure, of attempt: BackendAttempt, in attempts: Attempts, at now: Instant)
    {
        guard attempt.backendIndex >= 0, failure.kind != .status, failure.kind != .tlsFailed,
            let upstream = attempts.upstream,
            let runtime = attempts.routingTable?.runtime(
                upstream: upstream.pointee.index, backend: attempt.backendIndex),
            let suppressedSuffix = runtime.failureLogSuffix(at: now)
        else { return }
        let (name, backend) = (attempts.upstreamName, upstream.pointee.backends[Int(attempt.backendIndex)].address)
        Log.warning(
            "proxy: upstream \(name): \(backend): \(failure)\(suppressedSuffix)",
            [.event("backend-failed"), .upstream(name), .address("\(backend)"), .reason("\(failure)")])
    }
}
