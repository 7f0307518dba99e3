import HTTP
import Model
import Posix
import Synchronization

/// Avoids or ejects a backend after a failed attempt. It does no I/O apart from logging an ejection.
package struct FailedAttempt {
    /// The likely cause of a failure.
    private enum Blame {
        /// The failure does not count.
        case load
        /// The failure counts towards the backend's failure rate, but not as one in a row.
        case slowPage
        case backend
    }

    static var shortAvoidance: Nanoseconds { .seconds(1) }

    private let attempt: BackendAttempt
    private let failure: PassiveHealthFailure
    private let upstream: CompiledUpstream
    private let table: RoutingTable
    private let now: Instant

    package init(
        _ attempt: BackendAttempt, _ failure: PassiveHealthFailure, at upstream: CompiledUpstream,
        in table: RoutingTable, now: Instant
    ) {
        (self.attempt, self.failure, self.upstream, self.table, self.now) = (attempt, failure, upstream, table, now)
    }

    private var counters: BackendCountersReference { upstream.backends[Int(attempt.backendIndex)].counters }

    /// Returns the effect of a failure on its backend. `serving` leaves the backend's state as it is.
    private static func effect(
        of failure: PassiveHealthFailure, isLoaded: Bool, isSlowPage: Bool, isUnreadAgain: Bool, waitsIfBusy: Bool
    ) -> (Blame, isAvoided: Bool, PassiveState) {
        switch failure {
        case .unixConnectFailed(.backlogFull): (.load, true, .serving)
        case _ where failure.isUnacceptedConnection && isLoaded: (.load, true, .serving)
        case _ where failure.isUnacceptedConnection: (.backend, true, waitsIfBusy ? .busy : .silent)
        case .connectRefused, .connectTimedOut, .connectFailed, .unixConnectFailed, .tlsFailed:
            (.backend, true, .refusing)
        // A port forwarder for a server that is down leaves one request after another unread.
        case .closedBeforeResponse: (.backend, true, isUnreadAgain ? .refusing : .serving)
        // Requests for one slow page that start together also time out in a row.
        case .responseTimedOut: (isSlowPage ? .slowPage : .backend, false, .serving)
        case .invalidResponse, .status, .streamReset, .unacknowledged: (.backend, false, .serving)
        }
    }

    /// - Parameter avoidance: How long requests avoid a backend that could not be reached, unless a health check passes.
    package func record(avoidance: Nanoseconds) {
        // Responses from the first half of the attempt may have been in flight when the backend died.
        let servesOthers: Bool = counters.pointee.lastResponse() > attempt.midpoint(until: now)
        let isAlive: Bool = servesOthers || counters.pointee.lastHeldRequest() > attempt.startedAt
        let hasFailedBefore: Bool = counters.pointee.consecutiveFailures.load(ordering: .relaxed) > 0
        let (blame, isAvoided, state) = Self.effect(
            of: failure, isLoaded: isAlive && counters.pointee.mayHaveFullBacklog(at: now),
            isSlowPage: servesOthers && !upstream.ejection.countsAsDown,
            isUnreadAgain: hasFailedBefore && !attempt.wasClosedAfterReading,
            waitsIfBusy: upstream.retry.waitsForBusyBackends)
        if isAvoided {
            table.runtime(upstream: upstream.index, backend: attempt.backendIndex)
                .avoid(until: now + (blame == .load ? Self.shortAvoidance : avoidance), because: failure)
        }
        if blame == .load { return }
        let count: Int = counters.pointee.countFailure(failure)
        if state != .serving {
            counters.pointee.recordUnreachable(as: state, at: now)
            upstream.gate.pointee.withOutage { $0.recordFailure(at: now) }
        }
        // Error responses are often fast. Recording their latency would attract more requests to a failing backend.
        if failure == .responseTimedOut { counters.pointee.observe(now - attempt.startedAt, at: now) }
        ejectOutliers(inARow: blame == .slowPage ? 0 : count)
        // This comes last, because the ejections of the outlier detector last longer.
        if blame == .backend, !upstream.checksResponses { ejectIfSilent() }
    }

    private func ejectOutliers(inARow count: Int) {
        // An ejection would outlast a pause, and take capacity away when the backends need it most.
        let mayBePaused: Bool = failure.isUnacceptedConnection && counters.pointee.mayBeBusy(at: now)
        guard upstream.ejectsOutliers, !mayBePaused || upstream.ejection.countsAsDown else { return }
        let substitutes = upstream.substitutes(for: attempt.backendIndex, at: now)
        // A broken page gives its status on every backend, and fewer backends would not mend it.
        let isShared = (failure.kind == .status || failure == .streamReset(.internalError)) && !substitutes.isAnyBetter
        if isShared, count >= upstream.ejection.consecutiveFailures { endEjectionsIfNoneServes() }
        let ejections: [OutlierDetector.Ejection] = table.runtime(upstream: upstream.index).outliers.withLock {
            let consecutive: OutlierDetector.Ejection? = $0.recordFailure(
                upstream.backends[Int(attempt.backendIndex)].runtimeID, inARow: isShared ? 0 : count, last: failure,
                among: substitutes.count + 1, upstream.ejection, at: now)
            let compared =
                $0.isComparisonDue(at: now) ? $0.compare(upstream.outlierStats, upstream.ejection, at: now) : []
            return (consecutive.map { [$0] } ?? []) + compared
        }
        for ejection in ejections {
            guard let index = upstream.backends.firstIndex(where: { $0.runtimeID == ejection.backend }) else {
                continue
            }
            eject(Int32(index), until: ejection.until, because: ejection.cause)
        }
    }

    /// In a rolling deployment, the backend that was ejected first has recovered by the time the next one fails.
    private func endEjectionsIfNoneServes() {
        guard counters.pointee.ejectionEnd() <= now else { return }
        let outage: Nanoseconds = now - counters.pointee.lastResponse()
        for other in upstream.backends
        where other.counters.pointee.ejectionEnd() > now && other.counters.pointee.isReachable() {
            let lastSuccess: Instant = other.counters.pointee.lastResponse()
            let hasEnded: Bool = table.runtime(upstream: upstream.index).outliers.withLock {
                $0.endEjection(of: other.runtimeID, lastSuccess: lastSuccess, afterOutage: outage, at: now)
            }
            guard hasEnded else { continue }
            // It must serve a request before it counts as better, and gets another backend ejected.
            other.counters.pointee.consecutiveFailures.store(1, ordering: .relaxed)
            other.counters.pointee.endEjection(at: now)
        }
    }

    /// Takes a backend out of service that accepts connections but answers no request.
    private func ejectIfSilent() {
        guard failure == .responseTimedOut || failure == .closedBeforeResponse else {
            return counters.pointee.unanswered.store(0, ordering: .relaxed)
        }
        // A retry hides a backend that closes connections from such a request, and crawlers repeat one that crashes.
        if failure == .closedBeforeResponse, attempt.isIdempotent { return }
        let (count, policy) = (counters.pointee.unanswered.add(1, ordering: .relaxed).newValue, upstream.ejection)
        // One user can submit a crashing form several times before another request succeeds.
        let threshold: Int = policy.consecutiveFailures * (failure == .responseTimedOut ? 1 : 2)
        let usable: Int = upstream.backends.count { $0.isUsable }
        let otherLost: Int = usable - upstream.usableCount - (counters.pointee.isReachable() ? 0 : 1)
        guard threshold > 0, count >= threshold, !policy.countsAsDown, otherLost < policy.maxEjected(of: usable) else {
            return
        }
        counters.pointee.recordUnreachable(as: .silent, at: now)
        guard counters.pointee.ejectionEnd() <= now else { return }
        eject(attempt.backendIndex, until: now + policy.time, because: .consecutiveFailures(count, last: failure))
    }

    private func eject(_ index: Int32, until end: Instant, because cause: EjectionCause) {
        table.runtime(upstream: upstream.index, backend: index).eject(until: end, because: cause)
        Log.warning(
            "proxy: upstream \(table.upstreamNames[Int(upstream.index)]): \(upstream.backends[Int(index)].address) is "
                + "ejected for \(Int((end - now).seconds.rounded(.up))) s: \(cause)")
    }
}
