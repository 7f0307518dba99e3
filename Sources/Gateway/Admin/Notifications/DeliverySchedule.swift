import Posix

/// Why a receiver has not accepted a notification. The reason never contains the URL's path.
package struct DeliveryFailure: Equatable, Sendable {
    package var reason: String
    package var retryAfter: Nanoseconds?
    /// Whether the receiver refuses this very message, so that repeating it would only block later ones.
    package private(set) var isFinal: Bool = false

    package init(_ reason: String, retryAfter: Nanoseconds? = nil) {
        self.reason = reason
        self.retryAfter = retryAfter
    }

    /// Other statuses, such as 403 and 404, concern the receiver or the sending node, which may recover.
    package init(status: Int, retryAfter: Nanoseconds?, hasMessage: Bool) {
        self.init("the server responded with status \(status)", retryAfter: retryAfter)
        isFinal = hasMessage && [400, 413, 422].contains(status)
    }
}

/// Decides when one receiver may get its next request. It does no I/O and gets the time as an argument.
package struct DeliverySchedule: Sendable {
    private static let firstBackoff: Nanoseconds = .seconds(2)
    private static let maxBackoff: Nanoseconds = .seconds(60)

    private let interval: Nanoseconds
    private var nextAttempt: Instant = .zero
    private var backoff: Nanoseconds = .zero
    /// The reason for the last failure, once a retry has failed too or a message has been dropped.
    package private(set) var lastingFailure: String?
    /// The number of messages that have been dropped since the last success.
    package private(set) var droppedMessages: Int = 0

    /// - Parameter interval: The least time between a success and the next request.
    package init(interval: Nanoseconds) { self.interval = interval }

    /// Returns whether a request may start. If so, no other may until `finish`.
    package mutating func start(at now: Instant) -> Bool {
        guard now >= nextAttempt else { return false }
        nextAttempt = .distantFuture
        return true
    }

    package mutating func finish(_ failure: DeliveryFailure?, at now: Instant) {
        guard let failure else {
            (nextAttempt, backoff, lastingFailure, droppedMessages) = (now + interval, .zero, nil, 0)
            return
        }
        if failure.isFinal { droppedMessages += 1 }
        if backoff > .zero || failure.isFinal { lastingFailure = failure.reason }
        backoff = min(max(backoff * 2, Self.firstBackoff), Self.maxBackoff)
        nextAttempt = now + max(backoff, failure.retryAfter ?? .zero)
    }
}
