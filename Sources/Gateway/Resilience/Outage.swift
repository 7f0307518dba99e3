import Posix

/// Who tries, who waits and who fails while no backend of an upstream can be reached.
///
/// Requests are the probe. One at a time tries, and the first that gets through ends the outage. Those who waited are let
/// go as answers come, so that a backend which has just started is not met by all of them at once.
package struct Outage: Sendable {
    package enum Turn: Equatable, Sendable {
        case tries, waits, fails
    }

    /// Requests wait only in its beginning: what lasts longer is no restart, and their clients are better off with an
    /// answer.
    package static let beginning = Nanoseconds.seconds(5)
    /// From one try to the next while requests wait, and later.
    package static let interval = Nanoseconds.milliseconds(50)
    package static let laterInterval = Nanoseconds.milliseconds(100)
    /// Of those who waited, for each answer.
    package static let calledByAnswer = 2
    private static let largestGroup = 256

    private var nextTry = Instant.zero
    /// How many were called at the last look, and may still try.
    private var group = 0
    private var permits = 0
    /// The last that was heard of a try is good. It may take long to be answered.
    private var isConnected = false

    package init() {}

    /// What a request does that finds every backend unreachable, the last one since `began`. `isFirst`: nobody waits
    /// before it.
    package mutating func turn(since began: Instant, isFirst: Bool, at now: Instant) -> Turn {
        let isBeginning = now - began < Outage.beginning
        if isFirst, permits > 0 {
            permits -= 1
            return .tries
        }
        if isFirst, nextTry <= now {
            nextTry = now + (isBeginning ? Outage.interval : Outage.laterInterval)
            return .tries
        }
        return isBeginning || isConnected ? .waits : .fails
    }

    /// How many of those who wait are to be called now. While a connection stands, its request may merely take long:
    /// each time twice as many follow it.
    package mutating func look(at now: Instant) -> Int {
        guard nextTry <= now else { return 0 }
        nextTry = now + Outage.interval
        group = isConnected ? min(max(1, group) * 2, Outage.largestGroup) : 1
        permits = group
        return group
    }

    package mutating func connected() { isConnected = true }

    /// Nobody got through, or was thrown out.
    package mutating func failed(at now: Instant) {
        isConnected = false
        permits = 0
        nextTry = max(nextTry, now + Outage.interval)
    }

    /// When a request gives up that begins to wait now. There is a try after its time is over and before that.
    package static func end(of wait: Nanoseconds, from now: Instant) -> Instant { now + wait + interval * 2 }

    /// Whether one that waits since its `end` less `wait` gives up. Nobody is sent away while a backend comes back, unless
    /// it takes as long again.
    package func isOver(_ end: Instant, of wait: Nanoseconds, at now: Instant) -> Bool {
        now >= (isConnected ? end + wait : end)
    }
}
