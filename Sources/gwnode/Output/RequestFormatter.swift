import Model
import Posix

/// Formats a request for `gwnode requests`: one line for what happened, and indented lines for why.
package enum RequestFormatter {
    package static func text(_ request: RequestDocument, coloured: Bool) -> String {
        let style: Terminal.Style = !coloured ? .plain : request.failed ? .bad : .good
        let status = [request.status.map(String.init), request.grpcStatus].compactMap(\.self).joined(separator: " ")
        let target = (request.host ?? "") + (request.path ?? "") + (request.query.map { "?" + $0 } ?? "")
        let summary = [request.method ?? request.protocol, target, duration(request.seconds)].filter { !$0.isEmpty }
        var lines = [reason(request), names(request)].compactMap(\.self)
        lines += attempts(request)
        if let phases = phases(request.timing), !request.attempts.isEmpty { lines.append(phases) }
        let heading = [printable(request.time), style.applied(to: printable(status))] + summary.map(printable)
        return heading.joined(separator: " ") + "\n" + lines.map { "    \(printable($0))\n" }.joined()
    }

    private static func reason(_ request: RequestDocument) -> String? {
        let parts = [request.reason, request.detail].compactMap(\.self)
        if !parts.isEmpty { return parts.joined(separator: ": ") }
        let isFromBackend = request.attempts.contains { $0.status == request.status }
        return request.failed && isFromBackend ? "this is the backend's own response" : nil
    }

    private static func names(_ request: RequestDocument) -> String {
        let names: [(String, String?)] = [
            ("route", request.route), ("upstream", request.upstream), ("consumer", request.consumer),
            ("cache", request.cache), ("client", request.client), ("node", request.node), ("id", request.id),
            ("trace", request.traceId == request.id ? nil : request.traceId),
        ]
        return names.compactMap { name, value in value.map { "\(name) \($0)" } }.joined(separator: ", ")
    }

    /// Returns a line for each attempt, or for each series of attempts with the same result.
    private static func attempts(_ request: RequestDocument) -> [String] {
        var series: [(attempt: RequestDocument.Attempt, count: Int, seconds: Double)] = []
        for var attempt in request.attempts {
            let seconds = attempt.seconds
            (attempt.start, attempt.seconds) = (0, 0)
            if series.last?.attempt != attempt { series.append((attempt, 0, 0)) }
            series[series.count - 1].count += 1
            series[series.count - 1].seconds += seconds
        }
        let lines = series.map { attempt, count, seconds in
            let result = [attempt.result, attempt.status.map(String.init)].compactMap(\.self).joined(separator: " ")
            let connection = attempt.reused && attempt.result == "closed-without-response" ? " (idle connection)" : ""
            let detail = attempt.detail.map { ": " + $0 } ?? ""
            let kind = attempt.hedged ? "hedged attempt" : count > 1 ? "\(count) attempts" : "attempt"
            return "\(kind) at \(attempt.backend)\(connection): \(result), \(duration(seconds))\(detail)"
        }
        let unlisted = request.attemptCount - request.attempts.count
        return unlisted > 0 ? lines + ["attempts that are not listed: \(unlisted)"] : lines
    }

    private static func phases(_ timing: RequestDocument.Timing) -> String? {
        let phases: [(String, Double)] = [
            ("gateway", timing.gateway), ("retries", timing.retries), ("connect", timing.connect),
            ("backend", timing.backend), ("transfer", timing.transfer),
        ]
        let texts = phases.filter { $0.1 >= 0.000_05 }.map { "\($0.0) \(duration($0.1))" }
        return texts.isEmpty ? nil : "time: " + texts.joined(separator: ", ")
    }

    private static func duration(_ seconds: Double) -> String {
        seconds < 1 ? "\((seconds * 10_000).rounded() / 10) ms" : "\((seconds * 100).rounded() / 100) s"
    }
}
