/// A snapshot of the requests that are queued at one node for an upstream's capacity or for a reachable backend.
package struct UpstreamQueueStatus: Equatable, Sendable {
    package var upstream: String
    /// The number of queued requests, which is at least one.
    package var waiting: Int
    /// Whether the upstream has reached `UpstreamConcurrencyLimits.requests`. If not, each backend is at its own limit or unreachable.
    package var isUpstreamFull: Bool

    package init(upstream: String, waiting: Int, isUpstreamFull: Bool) {
        self.upstream = upstream
        self.waiting = waiting
        self.isUpstreamFull = isUpstreamFull
    }

    /// Describes why the requests are queued: the limit that was reached and its value, or that no backend is
    /// reachable.
    package func reason(of limits: UpstreamConcurrencyLimits) -> String {
        if isUpstreamFull, let limit = limits.requests { return "limits.requests (\(limit)) is reached" }
        if let limit = limits.requestsPerBackend {
            return "each backend has reached limits.requestsPerBackend (\(limit)) or is unreachable"
        }
        return "no backend is reachable"
    }
}
