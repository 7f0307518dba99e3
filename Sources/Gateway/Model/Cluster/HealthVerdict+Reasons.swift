import Glibc

extension HealthVerdict {
    /// Whether the backend responds to its health checks, but declines traffic. Nodes replicate only the description of
    /// a probe's result, so this depends on its wording.
    package var isDeclining: Bool {
        let prefixes = [
            HealthProbeResult.statusPrefix, HealthProbeResult.unexpectedReplyPrefix, HealthProbeResult.notServing,
            HealthProbeResult.exitStatusPrefix,
        ]
        return status == .down && prefixes.contains(where: reason.hasPrefix)
    }

    package var isUnresponsive: Bool { status == .down && !isDeclining }

    /// Whether the cause may be a firewall, an allow list or a queue that another node does not meet.
    package var mayConcernOneNode: Bool {
        isUnresponsive || [401, 403].contains { reason.hasPrefix("\(HealthProbeResult.statusPrefix)\($0)") }
    }

    /// Whether the server is full or stopping, and may go on with the sessions that it has.
    package var refusesOnlyNewSessions: Bool {
        let refusals: [HealthProbeResult] = [.failed(ECONNREFUSED), .failed(ECONNRESET), .closedWithoutResponse]
        // These are the replies of Redis, PostgreSQL, and SMTP or FTP servers.
        let replies: [String] = ["max number of clients", "is shutting down", "\"421"]
        return refusals.contains { reason.hasPrefix($0.description) }
            || reason.hasPrefix(HealthProbeResult.unexpectedReplyPrefix) && replies.contains { reason.contains($0) }
    }

    package var isTimeout: Bool { status == .down && reason.hasPrefix(HealthProbeResult.timeoutPrefix) }
}
