import Posix

/// The settings of an active health check: how a backend is probed, and how many results change its status.
package struct HealthCheck: Hashable, Sendable {
    package enum Probe: Hashable, Sendable {
        /// The check passes if the backend accepts a TCP connection.
        case tcp
        /// The check passes if the backend responds to a GET with an expected status.
        case http(HTTPProbe)
        /// The check passes if the backend's gRPC health service reports `SERVING`.
        case grpc(GRPCProbe)
    }

    package struct HTTPProbe: Hashable, Sendable {
        /// The path and query of the health check request, starting with `/`.
        package var path: String
        /// The `Host` header of the health check request. If nil, the backend's DNS name is sent, or its address if it
        /// has no name.
        package var host: String?
        /// The HTTP statuses with which a health check passes, within 100…599.
        package var statuses: ClosedRange<Int>

        package init(path: String = "/", host: String? = nil, statuses: ClosedRange<Int> = 200...399) {
            self.path = path
            self.host = host
            self.statuses = statuses
        }
    }

    package struct GRPCProbe: Hashable, Sendable {
        /// The gRPC service to check. An empty name checks the server as a whole.
        package var service: String
        /// The `:authority` of the gRPC call. If nil, the backend's DNS name or address is sent.
        package var host: String?

        package init(service: String = "", host: String? = nil) {
            self.service = service
            self.host = host
        }
    }

    package var probe: Probe
    /// The time from the start of one probe to the start of the next.
    package var interval: Nanoseconds
    /// The time after which a probe without a result fails. It never exceeds `interval`.
    package var timeout: Nanoseconds
    /// The number of consecutive successes that mark a backend up again, 1…100.
    package var rise: Int
    /// The number of consecutive failures that mark a backend down, 1…100.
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

    /// The health check for an upstream that does not configure one.
    package static let standard = HealthCheck()
}
