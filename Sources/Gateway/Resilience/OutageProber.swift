import Posix

/// Decides which requests probe a backend, wait or fail while no backend of an upstream is reachable.
///
/// Requests themselves are the probes. One tries at a time, and the first that gets through ends the outage. Queued
/// requests are then released as responses arrive, so that a backend that has just started is not hit by all of them at
/// once.
package struct OutageProber: Sendable {
    package enum Decision: Equatable, Sendable {
        case tries, waits, fails
    }

    /// Requests wait only during this first part of an outage. A longer outage is not a restart, and clients are better
    /// off with an immediate error.
    package static let beginning = Nanoseconds.seconds(5)
    /// The time between probes during `waitWindow`. After that, `slowProbeInterval` applies.
    package static let interval = Nanoseconds.milliseconds(50)
    package static let laterInterval = Nanoseconds.milliseconds(100)
    /// The number of queued requests that each response wakes while a backend recovers.
    package static let calledByAnswer = 2
    private static let largestGroup = 256

    private var nextTry = Instant.zero
    /// The number of requests that the last `poll` woke. `probesAllowed` counts those that have not probed yet.
    private var group = 0
    private var permits = 0
    /// Whether the latest probe has connected. Its response may still take a long time.
    private var isConnected = false

    package init() {}

    /// Decides what a request does when it finds every backend unreachable.
    ///
    /// - Parameters:
    ///   - outageStart: The time at which the last backend became unreachable.
    ///   - isFirst: Whether no other request is queued ahead of this one.
    package mutating func turn(since began: Instant, isFirst: Bool, at now: Instant) -> Decision {
        let isBeginning = now - began < OutageProber.beginning
        if isFirst, permits > 0 {
            permits -= 1
            return .tries
        }
        if isFirst, nextTry <= now {
            nextTry = now + (isBeginning ? OutageProber.interval : OutageProber.laterInterval)
            return .tries
        }
        return isBeginning || isConnected ? .waits : .fails
    }

    /// Returns the number of queued requests to wake now. While a probe is connected, its response may merely be slow,
    /// so the number doubles each time.
    package mutating func look(at now: Instant) -> Int {
        guard nextTry <= now else { return 0 }
        nextTry = now + OutageProber.interval
        group = isConnected ? min(max(1, group) * 2, OutageProber.largestGroup) : 1
        permits = group
        return group
    }

    package mutating func connected() { isConnected = true }

    /// Records that a probe could not connect or was disconnected.
    package mutating func failed(at now: Instant) {
        isConnected = false
        permits = 0
        nextTry = max(nextTry, now + OutageProber.interval)
    }

    /// Returns the deadline of a request that starts waiting at `now`. It has some slack, so that one more probe
    /// happens after `wait` has elapsed.
    package static func end(of wait: Nanoseconds, from now: Instant) -> Instant { now + wait + interval * 2 }

    /// Whether a queued request must give up. While a backend appears to be recovering, its deadline is extended by
    /// another `wait`.
    package func isOver(_ end: Instant, of wait: Nanoseconds, at now: Instant) -> Bool {
        now >= (isConnected ? end + wait : end)
    }
}
