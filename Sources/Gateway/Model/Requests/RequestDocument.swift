/// One finished request, as `gwnode requests` and the admin API show it. Durations are in seconds.
package struct RequestDocument: Codable, Equatable, Sendable {
    package struct Attempt: Codable, Equatable, Sendable {
        package var backend: String
        /// `responded`, `cancelled`, or the kind of failure.
        package var result: String
        package var status: Int?
        package var detail: String?
        package var hedged = false
        /// Whether the attempt used an idle connection.
        package var reused = false
        /// The time from the start of the request to that of the attempt.
        package var start = 0.0
        package var seconds = 0.0

        package init(backend: String, result: String) {
            self.backend = backend
            self.result = result
        }
    }

    /// The phases of a request, which add up to its duration.
    package struct Timing: Codable, Equatable, Sendable {
        /// The time before the first attempt, such as for authentication, rate limits and queues.
        package var gateway = 0.0
        /// The time lost to earlier attempts and to the pauses after failed ones.
        package var retries = 0.0
        package var connect = 0.0
        /// The time from sending the request to the head of the response.
        package var backend = 0.0
        /// The time from the head of the response to its end.
        package var transfer = 0.0
    }

    /// The time at which the request ended.
    package var time: String
    package var node: String
    package var id: String?
    package var traceId: String?
    package var client: String
    package var `protocol`: String
    package var method: String?
    package var host: String?
    package var path: String?
    package var query: String?
    package var status: Int?
    package var failed = false
    package var reason: String?
    package var detail: String?
    package var grpcStatus: String?
    package var route: String?
    package var upstream: String?
    package var consumer: String?
    package var cache: String?
    package var bytesReceived: UInt64 = 0
    package var bytesSent: UInt64 = 0
    package var seconds = 0.0
    package var timing = Timing()
    /// The number of attempts, which exceeds that of `attempts` if there were very many.
    package var attemptCount = 0
    package var attempts: [Attempt] = []

    package init(time: String, node: String, client: String, protocol: String) {
        self.time = time
        self.node = node
        self.client = client
        self.protocol = `protocol`
    }
}

/// One node's answer to a `RequestQuery`.
package struct NodeRequests: Codable, Equatable, Sendable {
    /// The requests, oldest first.
    package var requests: [RequestDocument]
    /// The sequence number after which the next query continues.
    package var last: UInt64
    /// An upper bound for the matching requests that a follower has not been shown.
    package var missed: UInt32

    package init(requests: [RequestDocument], last: UInt64, missed: UInt32 = 0) {
        self.requests = requests
        self.last = last
        self.missed = missed
    }
}
