import Model
import Posix

/// The traffic of one node in the last second, by status, reason, consumer and backend. It complements
/// `NodeTrafficInterval`, whose format is frozen. It does not change while the node is idle, and so is not sent again.
package struct TrafficBreakdown: Equatable, Sendable {
    /// Events per second, in hundredths.
    package struct Rate: Comparable, Sendable {
        var hundredths: UInt32 = 0

        package var perSecond: Double { Double(hundredths) / 100 }

        package static func < (left: Rate, right: Rate) -> Bool { left.hundredths < right.hundredths }

        static func + (left: Rate, right: Rate) -> Rate {
            Rate(hundredths: UInt32(clamping: UInt64(left.hundredths) + UInt64(right.hundredths)))
        }
    }

    /// The requests of a node or a consumer.
    package struct Requests: Equatable, Sendable {
        package var all = Rate()
        package var clientErrors = Rate()
        package var refused = Rate()
        package var errors = Rate()

        static func + (left: Requests, right: Requests) -> Requests {
            Requests(
                all: left.all + right.all, clientErrors: left.clientErrors + right.clientErrors,
                refused: left.refused + right.refused, errors: left.errors + right.errors)
        }
    }

    package struct Reason: Equatable, Sendable {
        package var rate: Rate
        /// The route on which the reason is commonest, or an empty string.
        package var route: String
    }

    package struct Backend: Equatable, Sendable {
        package var upstream: String
        package var address: String
        package var requestRate: Rate
        package var failureRate: Rate
        package var requests: UInt64
        package var failures: UInt64
    }

    package struct Cache: Equatable, Sendable {
        package var hits = Rate()
        package var misses = Rate()
        package var bypasses = Rate()
        package var responses: UInt64 = 0
        package var bytes: UInt64 = 0
        package var capacityBytes: UInt64 = 0
    }

    /// A `FailingTraffic` in words, because a newer node may know more causes.
    package struct Failing: Equatable, Sendable {
        package var kind: String
        package var name: String
        package var reason: String
        package var failed: UInt32
        package var requests: UInt32
        package var since: WallTime
    }

    /// These keep the encoded form within the 64 KiB of a report's attribute.
    package enum Limit {
        package static let rows = 24
        package static let reasons = 48
        package static let backends = 64
        package static let failing = 16
        static let nameBytes = 200
    }

    package var responses = Requests()
    package var statuses: [UInt16: Rate] = [:]
    /// The keys are the names of `RequestFailureReason`.
    package var reasons: [String: Reason] = [:]
    package var consumers: [String: Requests] = [:]
    package var upstreamClientErrors: [String: Rate] = [:]
    package var backends: [Backend] = []
    package var cache = Cache()
    package var failing: [Failing] = []

    package init() {}
}
