import Posix
import Synchronization
import TLS

/// What all workers of this node know of one backend in common. Lives outside the immutable routing tables, so
/// that counts and ejections go on when the configuration or a health verdict changes.
package struct BackendCounters: ~Copyable, Sendable {
    /// Requests that this node has under way at the backend, tunnels included.
    package let activeRequests = Atomic<Int>(0)
    package let requests = Atomic<Int>(0)
    /// Requests that got no response, none in time, an invalid one, or one that says that the backend failed.
    package let failures = Atomic<Int>(0)
    /// Failures since the last request that did not fail.
    package let failuresInARow = Atomic<Int>(0)
    /// The same by their kinds.
    private let failureKinds = CaseCounters<PassiveFailure.Kind>()
    package let ejections = Atomic<Int>(0)
    private let avoidedUntil = Atomic<UInt64>(0)
    private let ejectedUntil = Atomic<UInt64>(0)
    /// Since when nobody gets through to it; zero while somebody does. Otherwise `failuresInARow` is not zero.
    private let unreachableSince = Atomic<UInt64>(0)
    /// When health checks or an operator let it take requests again; zero when it did from the beginning.
    private let usableSince = Atomic<UInt64>(0)
    /// A `PeakEWMA`. Workers may overwrite each other's observations; the next ones make up for that.
    private let latencyBits = Atomic<UInt64>(0)
    private let latencyAt = Atomic<UInt64>(0)

    init() {}

    borrowing func noteUsable(since instant: Instant) { usableSince.store(instant.nanoseconds, ordering: .relaxed) }

    /// When it last began to take requests, after an ejection or otherwise.
    @inline(__always)
    package borrowing func cameBack() -> Instant {
        let (usable, ejected) = (usableSince.load(ordering: .relaxed), ejectedUntil.load(ordering: .relaxed))
        return Instant(nanoseconds: max(usable, ejected))
    }

    package borrowing func latency() -> PeakEWMA {
        PeakEWMA(
            nanoseconds: Double(bitPattern: latencyBits.load(ordering: .relaxed)),
            observedAt: Instant(nanoseconds: latencyAt.load(ordering: .relaxed)))
    }

    package borrowing func observe(_ latency: Nanoseconds, at now: Instant) {
        var average = self.latency()
        average.observe(latency, at: now)
        latencyBits.store(average.nanoseconds.bitPattern, ordering: .relaxed)
        latencyAt.store(average.observedAt.nanoseconds, ordering: .relaxed)
    }

    /// Counts a failed request. Returns how many there now are in a row.
    package borrowing func countFailure(_ failure: PassiveFailure) -> Int {
        failures.add(1, ordering: .relaxed)
        failureKinds[failure.kind].pointee.add(1, ordering: .relaxed)
        return failuresInARow.add(1, ordering: .relaxed).newValue
    }

    package borrowing func count(of kind: PassiveFailure.Kind) -> UInt64 {
        failureKinds[kind].pointee.load(ordering: .relaxed)
    }

    /// Whether an answer is news. Mostly it is none, and nothing is written to memory that workers share.
    @inline(__always)
    package borrowing func hasFailed() -> Bool { failuresInARow.load(ordering: .relaxed) != 0 }

    /// A request did not fail whose attempt began at `instant`.
    package borrowing func noteSuccess(since instant: Instant) {
        noteReached(since: instant)
        failuresInARow.store(isReachable() ? 0 : 1, ordering: .relaxed)
    }

    /// Nobody gets through to it, whatever the upstream has besides.
    package borrowing func noteUnreachable(at now: Instant) {
        if failuresInARow.load(ordering: .relaxed) == 0 { failuresInARow.store(1, ordering: .relaxed) }
        _ = unreachableSince.compareExchange(expected: 0, desired: now.nanoseconds, ordering: .relaxed)
    }

    /// An attempt that began at `instant` was answered. One that began before the outage shows nothing.
    package borrowing func noteReached(since instant: Instant) {
        if instant.nanoseconds >= unreachableSince.load(ordering: .relaxed) {
            unreachableSince.store(0, ordering: .relaxed)
        }
    }

    package borrowing func isReachable() -> Bool { unreachableSince.load(ordering: .relaxed) == 0 }

    /// Zero while it can be reached.
    package borrowing func outageBegin() -> Instant { Instant(nanoseconds: unreachableSince.load(ordering: .relaxed)) }

    /// Keeps new requests away from a backend that can not be reached until `instant`, as long as its upstream has
    /// another one.
    package borrowing func avoid(until instant: Instant) {
        avoidedUntil.store(instant.nanoseconds, ordering: .relaxed)
    }

    /// An active check has seen the backend answer: it can be reached. That it answers requests well is not shown.
    package borrowing func readmit() { avoidedUntil.store(0, ordering: .relaxed) }

    /// The same for a backend that answers badly, whatever the active checks say.
    package borrowing func eject(until instant: Instant) {
        ejectedUntil.store(instant.nanoseconds, ordering: .relaxed)
        failuresInARow.store(isReachable() ? 0 : 1, ordering: .relaxed)
        ejections.add(1, ordering: .relaxed)
    }

    @inline(__always)
    package borrowing func isPassedOver(at now: Instant) -> Bool {
        avoidedUntil.load(ordering: .relaxed) > now.nanoseconds
            || ejectedUntil.load(ordering: .relaxed) > now.nanoseconds
    }

    /// When an ejection ends or ended.
    package borrowing func ejectionEnd() -> Instant { Instant(nanoseconds: ejectedUntil.load(ordering: .relaxed)) }
}
