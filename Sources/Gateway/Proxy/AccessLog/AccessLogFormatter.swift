import Glibc
import HTTP
import Model
import Posix

enum AccessLogFormatter {

    /// Formats one log line into `buffer`, which must hold `maxLineBytes`, and returns the bytes of the line.
    static func write(
        _ entry: AccessLogEntry, _ record: RequestRecord, _ timestamp: AccessLogTimestamp,
        _ content: AccessLogContentSettings, into buffer: UnsafeMutableRawBufferPointer
    ) -> UnsafeRawBufferPointer {
        var output = HeadWriter(buffer)
        switch content.format {
        case .common: writeCommon(entry, record, timestamp, &output)
        case .combined, .extended:
            writeCommon(entry, record, timestamp, &output)
            output.write(" \"")
            writeText(entry, entry.referer, &output)
            output.write("\" \"")
            writeText(entry, entry.userAgent, &output)
            output.write("\"")
        case .json: writeJSON(entry, record, timestamp, content.fields, &output)
        }
        switch content.format {
        case .common, .combined, .extended:
            output.write(.space)
            if let backend = record.facts.finalAttempt?.backend {
                output.write(backend: backend)
            } else {
                output.write("-")
            }
            output.write(.space)
            writeSeconds(record.duration, &output)
            if content.format == .extended { writeNamedValues(entry, record, &output) }
        case .json: break
        }
        output.write(.lineFeed)
        guard let written = output.bytes else { preconditionFailure("an entry's strings must fit in a log line") }
        return written
    }

    private static func writeCommon(
        _ entry: AccessLogEntry, _ record: RequestRecord, _ timestamp: AccessLogTimestamp, _ output: inout HeadWriter
    ) {
        output.write(record.facts.client)
        output.write(" - ")
        writeText(entry, entry.consumer, &output)
        output.write(" [")
        timestamp.write(to: &output)
        output.write("] \"")
        writeText(entry, entry.requestLine, &output)
        output.write("\" ")
        output.write(decimal: UInt64(record.facts.status))
        output.write(.space)
        if entry.bodyBytes > 0 { output.write(decimal: entry.bodyBytes) } else { output.write("-") }
    }

    /// Writes the string at `range` of an access log entry, or a hyphen if the string is empty, as web servers do in
    /// their logs.
    private static func writeText(_ entry: AccessLogEntry, _ range: Range<Int>, _ output: inout HeadWriter) {
        if range.isEmpty { output.write("-") } else { output.write(entry.text(range)) }
    }

    private static func writeJSON(
        _ entry: AccessLogEntry, _ record: RequestRecord, _ timestamp: AccessLogTimestamp,
        _ fields: [AccessLogField], _ output: inout HeadWriter
    ) {
        var separator: StaticString = "{"
        for field in fields {
            output.write(separator)
            separator = ","
            switch field {
            case .time:
                output.write("\"time\":\"")
                timestamp.write(to: &output)
                output.write("\"")
            case .client:
                output.write("\"client\":\"")
                output.write(record.facts.client)
                output.write("\"")
            case .request: writeJSON("\"request\":\"", entry, entry.requestLine, &output)
            case .host: writeJSON("\"host\":\"", entry, entry.host, &output)
            case .status:
                output.write("\"status\":")
                output.write(decimal: UInt64(record.facts.status))
            case .bytes:
                output.write("\"bytes\":")
                output.write(decimal: entry.bodyBytes)
            case .complete: output.write(entry.isComplete ? "\"complete\":true" : "\"complete\":false")
            case .seconds:
                output.write("\"seconds\":")
                writeSeconds(record.duration, &output)
            case .backend: writeBackend(record.facts.finalAttempt?.backend, &output)
            case .hedged: output.write(record.isHedged ? "\"hedged\":true" : "\"hedged\":false")
            case .referer: writeJSON("\"referer\":\"", entry, entry.referer, &output)
            case .userAgent: writeJSON("\"userAgent\":\"", entry, entry.userAgent, &output)
            case .requestId: writeJSON("\"requestId\":\"", entry, entry.requestID, &output)
            case .traceId: writeJSON("\"traceId\":\"", entry, entry.traceID, &output)
            case .consumer: writeJSON("\"consumer\":\"", entry, entry.consumer, &output)
            case .reason: writeReason(record.facts.failure, &output)
            case .grpcStatus: writeName("\"grpcStatus\":", record.facts.grpcStatus?.name.buffer ?? .empty, &output)
            case .route: writeName("\"route\":", record.route, &output)
            case .upstream: writeName("\"upstream\":", record.upstream, &output)
            case .cache: writeName("\"cache\":", record.facts.cache?.name.buffer ?? .empty, &output)
            case .attempts: writeAttempts(record, &output)
            case .timing: writeTiming(record.timing, &output)
            }
        }
        output.write("}")
    }

    /// Writes the string at `range` of an access log entry as a JSON member. `start` holds the key, the colon and the
    /// opening quote.
    private static func writeJSON(
        _ start: StaticString, _ entry: AccessLogEntry, _ range: Range<Int>, _ output: inout HeadWriter
    ) {
        output.write(start)
        output.write(entry.text(range))
        output.write("\"")
    }

    static func writeBackend(_ backend: CompiledBackendAddress?, _ output: inout HeadWriter) {
        guard let backend else { return output.write("\"backend\":null") }
        output.write("\"backend\":\"")
        output.write(backend: backend)
        output.write("\"")
    }

    /// Writes the JSON member `reason`: null for a complete response from a backend, otherwise the failure reason,
    /// followed by the HTTP error if a message was malformed.
    private static func writeReason(_ failure: LocalResponse?, _ output: inout HeadWriter) {
        guard let failure, let reason = failure.failureReason else { return output.write("\"reason\":null") }
        output.write("\"reason\":\"")
        output.write(reason.name)
        if let httpError = failure.httpError {
            output.write(": ")
            output.write(httpError.reason)
        } else if case .streamReset(let code) = failure {
            output.write(": ")
            output.write(code.name)
        }
        output.write("\"")
    }

    /// Writes the duration in seconds with six decimal places.
    static func writeSeconds(_ duration: Nanoseconds, _ output: inout HeadWriter) {
        let microseconds = duration.count / 1000
        output.write(decimal: microseconds / 1_000_000)
        output.write(.period)
        output.write(decimal: microseconds % 1_000_000, digits: 6)
    }

    // MARK: - Fields that explain how a request was served

    /// Writes what the format `extended` adds to `combined`.
    private static func writeNamedValues(_ entry: AccessLogEntry, _ record: RequestRecord, _ output: inout HeadWriter) {
        output.write(" id=\"")
        writeText(entry, entry.requestID, &output)
        output.write("\" route=\"")
        writeEscaped(record.route, as: .extended, &output)
        output.write("\" upstream=\"")
        writeEscaped(record.upstream, as: .extended, &output)
        output.write("\" attempts=")
        output.write(decimal: UInt64(record.facts.attemptCount))
        output.write(" backendSeconds=")
        writeSeconds(record.timing.backend, &output)
        output.write(" cache=")
        output.write(record.facts.cache?.name ?? "-")
        output.write(" reason=")
        output.write(record.reason ?? "-")
    }

    /// Writes a JSON member whose value is null if `name` is empty.
    private static func writeName(_ key: StaticString, _ name: UnsafeRawBufferPointer, _ output: inout HeadWriter) {
        output.write(key)
        if name.isEmpty { return output.write("null") }
        output.write("\"")
        writeEscaped(name, as: .json, &output)
        output.write("\"")
    }

    private static func writeAttempts(_ record: RequestRecord, _ output: inout HeadWriter) {
        output.write("\"attempts\":[")
        var start: StaticString = "{\"backend\":\""
        record.forEachAttempt { attempt in
            output.write(start)
            start = ",{\"backend\":\""
            output.write(backend: attempt.backend)
            output.write("\",\"result\":\"")
            attempt.writeResult(to: &output)
            output.write("\",\"status\":")
            if attempt.status == 0 { output.write("null") } else { output.write(decimal: UInt64(attempt.status)) }
            output.write(",\"seconds\":")
            writeSeconds(attempt.endedAt - attempt.startedAt, &output)
            output.write("}")
        }
        output.write("]")
    }

    private static func writeTiming(_ timing: RequestRecord.Timing, _ output: inout HeadWriter) {
        output.write("\"timing\":{\"gateway\":")
        writeSeconds(timing.gateway, &output)
        output.write(",\"retries\":")
        writeSeconds(timing.retries, &output)
        output.write(",\"connect\":")
        writeSeconds(timing.connect, &output)
        output.write(",\"backend\":")
        writeSeconds(timing.backend, &output)
        output.write(",\"transfer\":")
        writeSeconds(timing.transfer, &output)
        output.write("}")
    }

    private static func writeEscaped(
        _ name: UnsafeRawBufferPointer, as format: AccessLogFormat, _ output: inout HeadWriter
    ) {
        if name.isEmpty { return output.write("-") }
        withUnsafeTemporaryAllocation(byteCount: 256, alignment: 1) { space in
            let count = AccessLogEscaper.write(name, as: format, into: space)
            output.write(UnsafeRawBufferPointer(rebasing: space[..<count]))
        }
    }
}
