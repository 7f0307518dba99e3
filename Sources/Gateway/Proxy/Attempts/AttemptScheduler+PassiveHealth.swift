import Model
import Posix

/// Passive health checking: avoids or ejects backends because of how real attempts fare.
extension AttemptScheduler {
    /// Records that the backend of the current attempt has responded normally.
    @inline(__always)
    func recordSuccess(_ attempts: Attempts, at now: Instant) {
        guard let backend = attempts.backend else { return }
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
        // A full backlog fails the connect at once, where TCP would wait. The backend is only busy, so the request is
        // retried, and the backend stays in use.
        if failure == .unixConnectFailed(.backlogFull) {
            return logFailure(failure, of: attempt, in: attempts, at: now)
        }
        let backend = upstream.pointee.backends.baseAddress! + Int(attempt.backendIndex)
        let count = backend.pointee.counters.pointee.countFailure(failure)
        let upstreamIndex = upstream.pointee.index
        logFailure(failure, of: attempt, in: attempts, at: now)
        switch failure {
        case .connectRefused, .connectTimedOut, .connectFailed, .unixConnectFailed, .closedBeforeResponse, .tlsFailed:
            // The backend is unreachable, so steer requests away from it immediately, until a health check succeeds or
            // the `avoidance` period ends.
            table.runtime(upstream: upstreamIndex, backend: attempt.backendIndex)
                .avoid(until: now + avoidance, because: failure)
            // One connection that closes before a response may have been caused by that request. Only repeated closes
            // mark the backend as unreachable, because they suggest a port forwarder that accepts connections for a
            // server that is down.
            if failure != .closedBeforeResponse || count > 1 {
                backend.pointee.counters.pointee.recordUnreachable(at: now)
                upstream.pointee.gate.pointee.withOutage { $0.recordFailure(at: now) }
            }
        case .responseTimedOut: backend.pointee.counters.pointee.observe(now - attempt.startedAt, at: now)
        // Error responses are often fast. Recording their latency would attract more requests to a failing backend.
        case .invalidResponse, .status, .streamReset: break
        }
        // Count only reachable backends, so that the last reachable one is never ejected.
        let otherReachable = upstream.pointee.usableCount - (backend.pointee.counters.pointee.isReachable() ? 1 : 0)
        let ejections = table.runtime(upstream: upstreamIndex).recordFailure(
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
                "proxy: upstream \(attempts.upstreamName): \(upstream.pointee.backends[index].address) is ejected "
                    + "for \(Int((ejection.until - now).seconds.rounded(.up))) s: \(ejection.cause)")
        }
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
