import HTTP
import Model
import Posix

/// The fields of the access log that explain how a request was served.
extension AccessLogFormatter {
    /// Writes what the format `extended` adds to `combined`.
    static func writeNamedValues(_ entry: AccessLogEntry, _ record: RequestRecord, _ output: inout HeadWriter) {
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
    static func writeName(_ key: StaticString, _ name: UnsafeRawBufferPointer, _ output: inout HeadWriter) {
        output.write(key)
        if name.isEmpty { return output.write("null") }
        output.write("\"")
        writeEscaped(name, as: .json, &output)
        output.write("\"")
    }

    static func writeAttempts(_ record: RequestRecord, _ output: inout HeadWriter) {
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

    static func writeTiming(_ timing: RequestRecord.Timing, _ output: inout HeadWriter) {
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
