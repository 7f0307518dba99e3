import Posix

/// The sequence number of a configuration that the cluster has agreed on. The first is 1.
package struct ConfigurationRevision: Comparable, Sendable, CustomStringConvertible {
    package var number: UInt64
    package init(_ number: UInt64) { self.number = number }
    /// The revision before any configuration has been applied.
    package static let none = ConfigurationRevision(0)
    package var next: ConfigurationRevision { ConfigurationRevision(number + 1) }
    package static func < (left: ConfigurationRevision, right: ConfigurationRevision) -> Bool {
        left.number < right.number
    }
    package var description: String { String(number) }
}

/// Identifies a backend across the cluster. The same address in two upstreams counts as two backends, each with its own
/// health and mode.
package struct BackendKey: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var upstream: String
    package var address: BackendAddress

    package init(upstream: String, address: BackendAddress) {
        self.upstream = upstream.storedUpstreamName
        self.address = address
    }

    package init(upstream: String, address: SocketAddress) { self.init(upstream: upstream, address: .tcp(address)) }

    /// Orders by upstream name, then by address.
    package static func < (left: BackendKey, right: BackendKey) -> Bool {
        (left.upstream, left.address) < (right.upstream, right.address)
    }

    package var description: String { "\(upstream) \(address)" }
}

/// The administrative mode that an operator has set for a backend. The raw value is the name in the API.
package enum BackendAdminMode: String, Codable, Hashable, Sendable, CaseIterable {
    case enabled
    /// The backend gets no new requests, and in-flight requests are allowed to finish.
    case draining
    /// The backend gets no requests, and in-flight requests are not waited for.
    case disabled
}

/// The health of a backend. The raw value is the name in the API.
package enum HealthStatus: String, Hashable, Sendable, CaseIterable {
    /// The backend has no health check or has not been checked yet. It counts as usable.
    case unknown
    case up
    case down
}

/// A backend's health status and the reason for it, such as `connect refused` or `status 503`.
package struct HealthVerdict: Equatable, Sendable {
    package let status: HealthStatus
    /// The human-readable reason for the backend's health status, truncated to `GatewayLimits.reasonBytes`.
    package let reason: String
    /// Nil unless the backend is down.
    package private(set) var cause: FailureCause?

    package init(_ status: HealthStatus, after result: HealthProbeResult) {
        self.status = status
        reason = result.description.truncated(toBytes: GatewayLimits.reasonBytes)
        if status == .down { cause = result.cause }
    }

    /// Decodes a verdict from the log, a snapshot or the status document.
    package init(_ status: HealthStatus, reason: String) {
        self.status = status
        self.reason = reason.truncated(toBytes: GatewayLimits.reasonBytes)
        if status == .down { cause = HealthProbeResult.cause(describedAs: reason) }
    }

    /// Compares what is replicated, because a node proposes its verdict until the log has an equal one.
    package static func == (left: Self, right: Self) -> Bool {
        left.status == right.status && left.reason == right.reason
    }

    package static let unknown = HealthVerdict(.unknown, reason: "not checked")
    /// The verdict of a node that gets responses for its clients, while its health checks time out.
    package static let busy: HealthVerdict = HealthVerdict(.up, reason: "busy: serves clients, but checks time out")

    package var isBusy: Bool { self == .busy }
    package var isUnresponsive: Bool { cause?.isUnresponsive == true }
    package var isDeclining: Bool { cause?.isUnresponsive == false }
}

extension String {
    /// This upstream name, truncated to the length that the replicated state can store. A route that gives its backend
    /// as `host:port` creates an upstream of that name, which can be three bytes too long.
    package var storedUpstreamName: String { truncated(toBytes: GatewayLimits.nameBytes) }
}
