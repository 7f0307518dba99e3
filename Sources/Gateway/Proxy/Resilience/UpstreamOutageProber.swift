import Posix

/// Decides which requests probe a backend, wait or fail while no backend of an upstream is reachable.
///
/// Requests themselves are the probes. One tries at a time, and the first that gets through ends the outage. Queued
/// requests are then released as responses arrive, so that a backend that has just started is not hit by all of them at
/// once.
package struct UpstreamOutageProber: Sendable {
    package enum Decision: Equatable, Sendable {
        case probe, wait, fail
    }

    /// Requests wait for a backend only during this first part of an upstream outage. A longer outage is not a restart,
    /// and clients are better off with an immediate error.
    package static let waitWindow = Nanoseconds.seconds(5)
    /// The time between requests that probe an unreachable upstream during the first `waitWindow` of its outage. After
    /// that, `slowProbeInterval` applies.
    package static let probeInterval = Nanoseconds.milliseconds(50)
    package static let slowProbeInterval = Nanoseconds.milliseconds(100)
    /// The number of queued requests that each response wakes while a backend recovers.
    package static let wakeupsPerResponse = 2
    private static let maxGroupSize = 256

    private var nextProbeAt = Instant.zero
    /// The number of queued requests that the last `poll` woke to probe an unreachable upstream. `probesAllowed` counts
    /// those that have not probed yet.
    private var groupSize = 0
    private var probesAllowed = 0
    /// Whether the latest request that probed the unreachable upstream has connected to a backend. Its response may
    /// still take a long time.
    private var isConnected = false

    package init() {}

    /// Decides what a request does when it finds every backend unreachable.
    ///
    /// - Parameters:
    ///   - outageStart: The time at which the last backend became unreachable.
    ///   - isFirst: Whether no other request is queued ahead of this one.
    package mutating func decide(since outageStart: Instant, isFirst: Bool, at now: Instant) -> Decision {
        let isInWaitWindow = now - outageStart < UpstreamOutageProber.waitWindow
        if isFirst, probesAllowed > 0 {
            probesAllowed -= 1
            return .probe
        }
        if isFirst, nextProbeAt <= now {
            nextProbeAt =
                now + (isInWaitWindow ? UpstreamOutageProber.probeInterval : UpstreamOutageProber.slowProbeInterval)
            return .probe
        }
        return isInWaitWindow || isConnected ? .wait : .fail
    }

    /// Returns the number of queued requests to wake now, so that they probe the unreachable upstream. While an earlier
    /// probe is connected, its response may merely be slow, so the number doubles each time.
    package mutating func poll(at now: Instant) -> Int {
        guard nextProbeAt <= now else { return 0 }
        nextProbeAt = now + UpstreamOutageProber.probeInterval
        groupSize = isConnected ? min(max(1, groupSize) * 2, UpstreamOutageProber.maxGroupSize) : 1
        probesAllowed = groupSize
        return groupSize
    }

    package mutating func recordConnected() { isConnected = true }

    /// Records that a request could not connect to a backend or was disconnected, which postpones the next probe of the
    /// upstream's outage.
    package mutating func recordFailure(at now: Instant) {
        isConnected = false
        probesAllowed = 0
        nextProbeAt = max(nextProbeAt, now + UpstreamOutageProber.probeInterval)
    }

    /// Returns the deadline of a request that starts waiting for a reachable backend at `now`. It has some slack, so
    /// that the backends are probed once more after `wait` has elapsed.
    package static func deadline(of wait: Nanoseconds, from now: Instant) -> Instant { now + wait + probeInterval * 2 }

    /// Whether a request that is queued during an upstream outage must give up. While a backend appears to be
    /// recovering, its deadline is extended by another `wait`.
    package func hasExpired(_ deadline: Instant, of wait: Nanoseconds, at now: Instant) -> Bool {
        now >= (isConnected ? deadline + wait : deadline)
    }
}
