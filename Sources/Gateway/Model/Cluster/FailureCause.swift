/// Why a backend fails its health check.
package enum FailureCause: Equatable, Sendable {
    /// The check has timed out.
    case silent
    /// The check's connection was refused, reset or closed.
    case refused
    /// The backend replies that it has too many clients, or is shutting down.
    case full, stopping
    /// The backend gives any other unexpected status, reply or exit code.
    case declined(status: Int?)
    case other

    /// Recognizes the replies of Redis, PostgreSQL, and SMTP or FTP servers.
    init(reply: String) {
        let isStopping: Bool = reply.contains("is shutting down") || reply.hasPrefix("421")
        self = reply.contains("max number of clients") ? .full : isStopping ? .stopping : .declined(status: nil)
    }

    /// Whether the check got no valid response. Otherwise the backend itself says that it wants no clients.
    package var isUnresponsive: Bool { self == .silent || self == .refused || self == .other }

    /// Whether this may be a firewall, an allow list or a queue that another node does not meet.
    package var mayConcernOneNode: Bool {
        isUnresponsive || self == .declined(status: 401) || self == .declined(status: 403)
    }
}
