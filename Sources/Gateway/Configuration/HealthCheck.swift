import Posix

/// How a backend is checked, and how many results it takes to change one's mind.
package struct HealthCheck: Hashable, Sendable {
    package enum Probe: Hashable, Sendable {
        /// The backend accepts a TCP connection.
        case tcp
        /// The backend answers a GET with an expected status.
        case http(HTTPProbe)
        /// The backend's gRPC health service says that it serves.
        case grpc(GRPCProbe)
    }

    package struct HTTPProbe: Hashable, Sendable {
        /// Path and query of the request, beginning with `/`.
        package var path: String
        /// The `Host` field; nil sends the backend's name, or its address where it has none.
        package var host: String?
        /// The statuses that count as success, within 100…599.
        package var statuses: ClosedRange<Int>

        package init(path: String = "/", host: String? = nil, statuses: ClosedRange<Int> = 200...399) {
            self.path = path
            self.host = host
            self.statuses = statuses
        }
    }

    package struct GRPCProbe: Hashable, Sendable {
        /// Empty: the server as a whole.
        package var service: String
        /// The authority of the call; nil: the backend's name or address.
        package var host: String?

        package init(service: String = "", host: String? = nil) {
            self.service = service
            self.host = host
        }
    }

    package var probe: Probe
    /// From the start of one probe to the start of the next.
    package var interval: Nanoseconds
    /// A probe without a result after this time has failed. Never longer than `interval`.
    package var timeout: Nanoseconds
    /// Successes in a row after which a backend that was down is up, 1…100.
    package var rise: Int
    /// Failures in a row after which a backend that was up is down, 1…100.
    package var fall: Int

    package init(
        probe: Probe = .tcp, interval: Nanoseconds = .seconds(1), timeout: Nanoseconds = .milliseconds(500),
        rise: Int = 2, fall: Int = 2
    ) {
        self.probe = probe
        self.interval = interval
        self.timeout = timeout
        self.rise = rise
        self.fall = fall
    }

    /// The check of an upstream that says nothing about health.
    package static let standard = HealthCheck()
}
