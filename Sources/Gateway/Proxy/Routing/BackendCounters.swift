import Model
import Posix
import Synchronization
import TLS

/// The counters and passive health state of one backend, shared by all workers of a node. They live outside the
/// immutable routing tables, so that counts and ejections survive changes of configuration and health.
package struct BackendCounters: ~Copyable, Sendable {
    /// The number of requests that this node has in flight at the backend, including tunnels.
    package let activeRequests = Atomic<Int>(0)
    package let requests = Atomic<Int>(0)
    /// Every request writes the fields above and only reads those below, so this fills the first cache line.
    private let padding: (Int, Int, Int, Int, Int, Int) = (0, 0, 0, 0, 0, 0)
    /// The number of requests that got no response, a late or invalid one, or one whose status indicates a backend
    /// failure.
    package let failures = Atomic<Int>(0)
    package let consecutiveFailures = Atomic<Int>(0)
    /// The number of requests since the last response that the backend has accepted and not answered.
    let unanswered = Atomic<Int>(0)
    private let failuresByKind = EnumCounters<PassiveHealthFailure.Kind>()
    package let ejections = Atomic<Int>(0)
    private let avoidedUntil = Atomic<UInt64>(0)
    /// This rises while the backend closes more than half of its connections at once, and falls otherwise.
    private let promptCloseScore: Atomic<Int> = Atomic(0)
    private let ejectedUntil = Atomic<UInt64>(0)
    /// The start of an outage, with the `PassiveState` in the two bits below it, so that both change without a lock. It is
    /// zero while the backend serves. Otherwise `consecutiveFailures` is nonzero, so that a success need not read this.
    private let stateBits: Atomic<UInt64> = Atomic(0)
    /// The time at which health checks or an operator put the backend back into service, or zero if it has been usable
    /// from the start.
    private let usableSince = Atomic<UInt64>(0)
    /// The bit pattern of the backend's average latency (`PeakEWMA`). Workers may overwrite each other's samples; later
    /// samples make up for the loss.
    private let latencyBits = Atomic<UInt64>(0)
    private let latencyObservedAt = Atomic<UInt64>(0)
    /// Tunnels that started before these times must be closed.
    private let tcpCutoff = Atomic<UInt64>(0)
    private let webSocketCutoff = Atomic<UInt64>(0)
    let sparesLiveTunnels = Atomic<Bool>(false)
    private let connectionsInvalidatedAt = Atomic<UInt64>(0)
    /// The last time at which the backend's kernel showed that it holds a request without a response.
    private let heldRequestAt = Atomic<UInt64>(0)
    private let nextLivenessProbeAt = Atomic<UInt64>(0)
    private let acceptedAt = Atomic<UInt64>(0)
    private let respondedAt = Atomic<UInt64>(0)
    private let respondedSlowlyAt = Atomic<UInt64>(0)

    /// A backend that is silent for longer than this is dead rather than busy.
    static var maximumSilence: Nanoseconds { .seconds(15) }
    /// The times of responses are this coarse, so that workers rarely write them.
    private static var responseResolution: Nanoseconds { .milliseconds(20) }

    init() {}

    @inline(__always)
    borrowing func state() -> (PassiveState, since: Instant) {
        let bits: UInt64 = stateBits.load(ordering: .relaxed)
        return (PassiveState(rawValue: bits & 3) ?? .serving, Instant(nanoseconds: bits >> 2))
    }

    @inline(__always)
    package borrowing func recordResponse(after latency: Nanoseconds, at now: Instant) {
        if now > lastResponse() + Self.responseResolution { respondedAt.store(now.nanoseconds, ordering: .relaxed) }
        if latency >= HealthCheck.lateness { respondedSlowlyAt.store(now.nanoseconds, ordering: .relaxed) }
    }

    @inline(__always)
    package borrowing func lastResponse() -> Instant { Instant(nanoseconds: respondedAt.load(ordering: .relaxed)) }

    package borrowing func lastSlowResponse() -> Instant {
        Instant(nanoseconds: respondedSlowlyAt.load(ordering: .relaxed))
    }

    /// Returns true for one slow request in each half second, because a few probes say as much as thousands.
    borrowing func admitsLivenessProbe(at now: Instant) -> Bool {
        guard now.nanoseconds >= nextLivenessProbeAt.load(ordering: .relaxed) else { return false }
        nextLivenessProbeAt.store((now + .milliseconds(500)).nanoseconds, ordering: .relaxed)
        return true
    }

    borrowing func recordHeldRequest(at instant: Instant) { heldRequestAt.max(instant.nanoseconds, ordering: .relaxed) }

    package borrowing func lastHeldRequest() -> Instant { Instant(nanoseconds: heldRequestAt.load(ordering: .relaxed)) }

    package borrowing func recordAccepted(at now: Instant) {
        let last = Instant(nanoseconds: acceptedAt.load(ordering: .relaxed))
        if now > last + Self.responseResolution { acceptedAt.store(now.nanoseconds, ordering: .relaxed) }
    }

    /// The last time at which the backend accepted a connection for a client, or responded to one.
    package borrowing func lastServed() -> Instant {
        max(lastResponse(), Instant(nanoseconds: acceptedAt.load(ordering: .relaxed)))
    }

    /// A backlog lets a connection through now and then, whereas a firewall may spare only the open ones.
    package borrowing func mayHaveFullBacklog(at now: Instant) -> Bool {
        now < Instant(nanoseconds: acceptedAt.load(ordering: .relaxed)) + .seconds(10)
    }

    /// Keeps all workers from reusing the connections that are idle now.
    borrowing func invalidateConnections(idleAt now: Instant) {
        connectionsInvalidatedAt.store(now.nanoseconds, ordering: .relaxed)
    }

    @inline(__always)
    borrowing func isConnectionValid(idleSince instant: Instant) -> Bool {
        instant.nanoseconds > connectionsInvalidatedAt.load(ordering: .relaxed)
    }

    borrowing func countPromptClose() {
        if promptCloseScore.load(ordering: .relaxed) < 8 { promptCloseScore.add(2, ordering: .relaxed) }
    }

    borrowing func forgetPromptCloses() { promptCloseScore.store(0, ordering: .relaxed) }

    @inline(__always)
    borrowing func countPickByLoad() {
        if promptCloseScore.load(ordering: .relaxed) > 0 { promptCloseScore.subtract(1, ordering: .relaxed) }
    }

    /// A backend that closes its connections at once has few of them, which must not attract more.
    @inline(__always)
    borrowing func isLoadDistrusted() -> Bool { promptCloseScore.load(ordering: .relaxed) > 2 }

    /// Whether a full listen backlog or a pause could explain why the backend accepts no connections.
    borrowing func mayBeBusy(at now: Instant) -> Bool {
        switch state() {
        case (.serving, _): true
        case (.busy, let start), (.silent, let start): now < max(start, lastResponse()) + Self.maximumSilence
        case (.refusing, _): false
        }
    }

    borrowing func recordUsable(since instant: Instant) { usableSince.store(instant.nanoseconds, ordering: .relaxed) }

    /// Returns the time at which the backend last returned to service, after an ejection or otherwise. Slow start is
    /// measured from it.
    @inline(__always)
    package borrowing func availableSince() -> Instant {
        let (usable, ejected) = (usableSince.load(ordering: .relaxed), ejectedUntil.load(ordering: .relaxed))
        return Instant(nanoseconds: max(usable, ejected))
    }

    package borrowing func closeTunnels(
        startedBefore cutoff: Instant, includingWebSockets: Bool, sparingLiveOnes: Bool = false
    ) {
        sparesLiveTunnels.store(sparingLiveOnes, ordering: .sequentiallyConsistent)
        tcpCutoff.store(cutoff.nanoseconds, ordering: .sequentiallyConsistent)
        webSocketCutoff.store(includingWebSockets ? cutoff.nanoseconds : 0, ordering: .sequentiallyConsistent)
    }

    borrowing func mustCloseTunnel(isTCP: Bool, startedAt start: Instant) -> Bool {
        let cutoff =
            isTCP
            ? tcpCutoff.load(ordering: .sequentiallyConsistent)
            : webSocketCutoff.load(ordering: .sequentiallyConsistent)
        return start.nanoseconds < cutoff
    }

    package borrowing func latency() -> PeakEWMA {
        PeakEWMA(
            nanoseconds: Double(bitPattern: latencyBits.load(ordering: .relaxed)),
            observedAt: Instant(nanoseconds: latencyObservedAt.load(ordering: .relaxed)))
    }

    package borrowing func observe(_ latency: Nanoseconds, at now: Instant) {
        var average = self.latency()
        average.observe(latency, at: now)
        latencyBits.store(average.nanoseconds.bitPattern, ordering: .relaxed)
        latencyObservedAt.store(average.observedAt.nanoseconds, ordering: .relaxed)
    }

    /// Counts a failed request and returns the new number of consecutive failures.
    package borrowing func countFailure(_ failure: PassiveHealthFailure) -> Int {
        failures.add(1, ordering: .relaxed)
        failuresByKind[failure.kind].pointee.add(1, ordering: .relaxed)
        return consecutiveFailures.add(1, ordering: .relaxed).newValue
    }

    package borrowing func count(of kind: PassiveHealthFailure.Kind) -> UInt64 {
        failuresByKind[kind].pointee.load(ordering: .relaxed)
    }

    /// Whether a success would change the backend's state. Usually it would not, so the caller can skip writing to
    /// shared memory.
    @inline(__always)
    package borrowing func hasRecentFailure() -> Bool {
        consecutiveFailures.load(ordering: .relaxed) | unanswered.load(ordering: .relaxed) != 0
    }

    /// Records a successful request whose attempt started at `instant`.
    package borrowing func recordSuccess(since instant: Instant) {
        recordReached(since: instant)
        unanswered.store(0, ordering: .relaxed)
        consecutiveFailures.store(isReachable() ? 0 : 1, ordering: .relaxed)
    }

    /// Marks the backend as unreachable, even if its upstream has no other backend. An outage keeps its start, and only a
    /// refusal changes its state.
    package borrowing func recordUnreachable(as state: PassiveState = .silent, at now: Instant) {
        if consecutiveFailures.load(ordering: .relaxed) == 0 { consecutiveFailures.store(1, ordering: .relaxed) }
        let (isNew, bits) = stateBits.compareExchange(
            expected: 0, desired: now.nanoseconds << 2 | state.rawValue, ordering: .relaxed)
        if isNew || state != .refusing { return }
        _ = stateBits.compareExchange(expected: bits, desired: bits & ~3 | state.rawValue, ordering: .relaxed)
    }

    /// Ends the backend's outage because an attempt that started at `instant` got a response. An attempt from before
    /// the outage proves nothing and is ignored.
    package borrowing func recordReached(since instant: Instant) {
        if instant >= state().since { stateBits.store(0, ordering: .relaxed) }
    }

    package borrowing func isReachable() -> Bool { stateBits.load(ordering: .relaxed) == 0 }

    /// Steers new requests away from an unreachable backend until `instant`, provided that its upstream has another
    /// backend.
    package borrowing func avoid(until instant: Instant) {
        avoidedUntil.store(instant.nanoseconds, ordering: .relaxed)
    }

    /// Lets the load balancer choose a backend again that it was avoiding after a failure, because a health check or a
    /// request has reached it. An outlier ejection stays in force, because being reachable does not show that requests
    /// succeed.
    package borrowing func stopAvoiding() { avoidedUntil.store(0, ordering: .relaxed) }

    /// Ejects a backend that fails requests until `instant`, regardless of what the active health checks report.
    package borrowing func eject(until instant: Instant) {
        ejectedUntil.store(instant.nanoseconds, ordering: .relaxed)
        consecutiveFailures.store(isReachable() ? 0 : 1, ordering: .relaxed)
        ejections.add(1, ordering: .relaxed)
    }

    @inline(__always)
    package borrowing func isAvoided(at now: Instant) -> Bool {
        avoidedUntil.load(ordering: .relaxed) > now.nanoseconds
            || ejectedUntil.load(ordering: .relaxed) > now.nanoseconds
    }

    /// Whether the backend has just refused a connection, or is ejected because it answers nothing.
    @inline(__always)
    borrowing func isPresumedDead(at now: Instant) -> Bool {
        switch state() {
        case (.serving, _): false
        // Clients with affinity try once more at the start of what may be a blip of the network.
        case (.busy, let start) where now < start + .seconds(1): false
        case _ where unanswered.load(ordering: .relaxed) > 0: isAvoided(at: now)
        default: avoidedUntil.load(ordering: .relaxed) > now.nanoseconds
        }
    }

    package borrowing func ejectionEnd() -> Instant { Instant(nanoseconds: ejectedUntil.load(ordering: .relaxed)) }

    borrowing func endEjection(at now: Instant) { ejectedUntil.store(now.nanoseconds, ordering: .relaxed) }
}
