/// Requests that wait at one node for room at an upstream, or for a backend that can be reached.
package struct UpstreamQueue: Equatable, Sendable {
    package var upstream: String
    /// At least one.
    package var waiting: Int
    /// Because as many are under way as `LoadLimits.requests` says; else because each backend has as many as it may.
    package var isUpstreamFull: Bool

    package init(upstream: String, waiting: Int, isUpstreamFull: Bool) {
        self.upstream = upstream
        self.waiting = waiting
        self.isUpstreamFull = isUpstreamFull
    }

    /// What they wait for: the option with its value, or the backends.
    func reason(of limits: LoadLimits) -> String {
        if isUpstreamFull, let limit = limits.requests { return "limits.requests (\(limit)) is reached" }
        if let limit = limits.requestsPerBackend {
            return "each backend has reached limits.requestsPerBackend (\(limit)) or is unreachable"
        }
        return "no backend is reachable"
    }
}

extension RuntimeRegistry {
    /// Nil while nothing waits.
    package func queue(of upstream: Upstream) -> UpstreamQueue? {
        guard let gate = gate(of: upstream.name), gate.pointee.waiting > 0 else { return nil }
        return UpstreamQueue(
            upstream: upstream.name, waiting: gate.pointee.waiting,
            isUpstreamFull: !gate.pointee.hasRoom(upstream.limits))
    }
}
