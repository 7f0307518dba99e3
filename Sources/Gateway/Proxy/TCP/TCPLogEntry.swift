import HTTP
import Model
import Posix

/// The access log line of a connection to a listener with `forwardTo`. Listener and server names have no characters
/// that need escaping.
struct TCPLogEntry {
    let client: IPAddress
    let listener: UnsafeRawBufferPointer
    let serverName: UnsafeRawBufferPointer
    let reason: TunnelEndReason
    let duration: Nanoseconds
    var backend: CompiledBackendAddress?
    var bytesReceived: UInt64 = 0
    var bytesSent: UInt64 = 0

    func write(_ timestamp: AccessLogTimestamp, _ content: AccessLogContentSettings, to output: inout HeadWriter) {
        switch content.format {
        case .common, .combined, .extended: writeText(timestamp, isCombined: content.format != .common, &output)
        case .json: writeJSON(timestamp, content.fields, &output)
        }
        output.write(.lineFeed)
    }

    /// Writes the columns of a request's line, so that the same tools read it, and two more after them.
    private func writeText(_ timestamp: AccessLogTimestamp, isCombined: Bool, _ output: inout HeadWriter) {
        output.write(client)
        output.write(" - - [")
        timestamp.write(to: &output)
        output.write("] \"TCP ")
        output.write(listener)
        output.write(.space)
        if serverName.isEmpty { output.write("-") } else { output.write(serverName) }
        output.write("\" ")
        output.write(decimal: UInt64(reason.status))
        output.write(.space)
        output.write(decimal: bytesSent)
        output.write(isCombined ? " \"-\" \"-\" " : " ")
        if let backend { output.write(backend: backend) } else { output.write("-") }
        output.write(.space)
        AccessLogFormatter.writeSeconds(duration, &output)
        output.write(.space)
        output.write(decimal: bytesReceived)
        output.write(.space)
        output.write(reason.name)
    }

    /// Writes those of the configured fields that a TCP connection has, after the ones that only it has.
    private func writeJSON(_ timestamp: AccessLogTimestamp, _ fields: [AccessLogField], _ output: inout HeadWriter) {
        output.write("{\"protocol\":\"TCP\",\"listener\":\"")
        output.write(listener)
        output.write("\",\"bytesReceived\":")
        output.write(decimal: bytesReceived)
        for field in fields {
            switch field {
            case .time:
                output.write(",\"time\":\"")
                timestamp.write(to: &output)
                output.write("\"")
            case .client:
                output.write(",\"client\":\"")
                output.write(client)
                output.write("\"")
            case .host:
                output.write(",\"host\":\"")
                if !serverName.isEmpty { output.write(serverName) }
                output.write("\"")
            case .status:
                output.write(",\"status\":")
                output.write(decimal: UInt64(reason.status))
            case .bytes:
                output.write(",\"bytes\":")
                output.write(decimal: bytesSent)
            case .complete: output.write(reason == .closed ? ",\"complete\":true" : ",\"complete\":false")
            case .seconds:
                output.write(",\"seconds\":")
                AccessLogFormatter.writeSeconds(duration, &output)
            case .backend:
                output.write(",")
                AccessLogFormatter.writeBackend(backend, &output)
            case .reason where reason == .closed: output.write(",\"reason\":null")
            case .reason:
                output.write(",\"reason\":\"")
                output.write(reason.name)
                output.write("\"")
            default: break
            }
        }
        output.write("}")
    }
}
