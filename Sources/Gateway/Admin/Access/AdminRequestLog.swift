import HTTP
import Posix
import Synchronization

/// Logs the admin API requests that change something, and those that are refused for their credentials. Queries and
/// bodies are never logged, because they can contain secrets.
final class AdminRequestLog: Sendable {
    /// Programs can write to the key-value store faster than a log is worth keeping.
    private static let maxKeyLinesPerSecond = 100

    private let refusals = Lock(LogThrottle())
    private let keyLines = Lock((secondEnd: Instant.zero, count: 0))

    func record(_ request: AdminRequest, _ operation: AdminOperation, by author: String, _ response: AdminResponse) {
        guard operation.endpoint.method != .get, response.mayReportChange, !response.isUnchanged else { return }
        if operation == .putKey || operation == .deleteKey, !admitsKeyLine(at: .now()) { return }
        let suffix = response.status == 504 ? " timed out, and may still take effect" : ""
        Log.info(
            "admin: \(request.summary) by \(author)\(suffix)",
            [.event("change-requested"), .name(operation.rawValue), .path(request.encodedPath), .author(author)])
    }

    func recordRefusal(of request: AdminRequest, _ response: AdminResponse) {
        guard response.status == 401 || response.status == 403, request.fields.authorization != nil,
            let reason = response.problem?.detail, let suffix = refusals.withLock({ $0.next(at: .now()) })
        else { return }
        Log.warning(
            "admin: refused a request from \(request.author): \(reason)\(suffix)",
            [.event("request-refused"), .author(request.author), .reason(reason)])
    }

    private func admitsKeyLine(at now: Instant) -> Bool {
        let count = keyLines.withLock { lines in
            if now >= lines.secondEnd { lines = (now + .seconds(1), 0) }
            lines.count += 1
            return lines.count
        }
        if count == Self.maxKeyLinesPerSecond + 1 {
            Log.info("admin: further changes of the key-value store in this second are not logged")
        }
        return count <= Self.maxKeyLinesPerSecond
    }
}

extension AdminRequest {
    fileprivate var encodedPath: String { "/" + path.map(PercentEncoding.encode).joined(separator: "/") }
    fileprivate var summary: String { "\("\(method)".uppercased()) \(encodedPath)" }
}

extension AdminResponse {
    fileprivate var mayReportChange: Bool { status < 300 || status == 504 }
}
