import HTTP
import Posix

/// Tells clients apart without naming them: by consumer if there is one, and otherwise by IPv4 address or IPv6 /64.
package struct ClientFingerprint: Hashable, Sendable {
    package let value: UInt32

    @inline(__always)
    package init(value: UInt32) { self.value = value }

    @inline(__always)
    package init(_ address: IPAddress, consumerHash: UInt64?) {
        let identity = consumerHash ?? (address.isIPv4 ? address.low : address.high)
        value = UInt32(truncatingIfNeeded: (identity &* 0x9e37_79b9_7f4a_7c15) >> 32) | 1
    }
}

/// The requests that a route or an upstream has served on this node.
package struct ServedRequests: Sendable {
    package var count: UInt64
    /// The last two different clients that each worker has served.
    package var lastClients: [(client: ClientFingerprint, at: Instant)]

    package init(count: UInt64 = 0, lastClients: [(client: ClientFingerprint, at: Instant)] = []) {
        self.count = count
        self.lastClients = lastClients
    }
}

/// The counts of one interval whose keys are too many for fixed counters. Equal keys may occur once per worker.
package struct RequestTallies: Sendable {
    /// Requests whose `RequestOutcome` is a failure.
    package struct Failure: Sendable {
        package var route: String?
        /// Nil if the cause does not lie with an upstream.
        package var upstream: String?
        package var cause: RequestFailureCause
        /// Nil if there were too many clients to tell them apart.
        package var client: ClientFingerprint?
        package var count: Int

        package init(
            route: String?, upstream: String?, cause: RequestFailureCause, client: ClientFingerprint?, count: Int
        ) {
            self.route = route
            self.upstream = upstream
            self.cause = cause
            self.client = client
            self.count = count
        }
    }

    /// Requests to a route that got a status from 400 on or have a failure reason. No response counts as 499.
    package struct RouteError: Hashable, Sendable {
        package var route: String
        package var status: UInt16
        package var reason: RequestFailureReason?

        package init(route: String, status: UInt16, reason: RequestFailureReason?) {
            self.route = route
            self.status = status
            self.reason = reason
        }
    }

    package struct ConsumerRequests: Sendable {
        package var name: String
        /// False for an identity from a token, a session or an auth server.
        package var isStored: Bool
        /// The first digit of the status, or 0 if there was no response.
        package var statusClass: Int
        package var isRefused: Bool
        package var count: Int

        package init(name: String, isStored: Bool, statusClass: Int, isRefused: Bool, count: Int) {
            self.name = name
            self.isStored = isStored
            self.statusClass = statusClass
            self.isRefused = isRefused
            self.count = count
        }
    }

    /// The name under which consumers or routes are summed when there are too many.
    package static let otherName = "(other)"

    package var failures: [Failure] = []
    package var routeErrors: [RouteError: Int] = [:]
    package var consumers: [ConsumerRequests] = []

    package init() {}
}
